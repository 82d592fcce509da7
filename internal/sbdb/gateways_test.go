package sbdb

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestWatchGatewaysLoadsOnlyLocalGuestsOfTheOwner(t *testing.T) {
	client, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	key := 10
	addPort := func(name, owner string, kind model.Kind, vpc, datapath, addresses, columns string) string {
		key++
		return ovsdbtest.InsertRow("Port_Binding", name, fmt.Sprintf(`"logical_port":%q,"tunnel_key":%d,"datapath":["named-uuid",%q],
			"mac":"02:00:00:00:00:01 %s","external_ids":["map",[["ovn-vpc:owner",%q],["ovn-vpc:resource",%q]]],%s`,
			name, key, datapath, addresses, owner, model.ID{Kind: kind, VPC: vpc, Name: name}, columns))
	}
	const onH1, onH2 = `"chassis":["named-uuid","h1"]`, `"chassis":["named-uuid","h2"]`
	transact(southboundRows,
		ovsdbtest.InsertRow("Datapath_Binding", "router", `"tunnel_key":2,"external_ids":["map",[["name","shop"]]]`),
		addPort("tier", "me", model.KindTier, "shop", "router", "10.0.1.1/24", `"type":"patch"`),
		addPort("gateway", "me", model.KindGateway, "shop", "router", "203.0.113.10/24", `"type":"chassisredirect",`+onH2),
		addPort("local", "me", model.KindAttachment, "shop", "dp", "10.0.1.11", onH1),
		addPort("remote", "me", model.KindAttachment, "shop", "dp", "10.0.1.12", onH2),
		addPort("foreign", "other", model.KindAttachment, "shop", "dp", "10.0.1.13", onH1),
		addPort("isolated", "me", model.KindAttachment, "bank", "dp", "10.0.1.14", onH1))

	states := make(chan GatewayState, 100)
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	defer cancel()
	go func() {
		defer close(states)
		_ = Southbound{Client: client}.WatchGateways(ctx, "me", "h1", func(state GatewayState) { states <- state })
	}()

	mac := []byte{2, 0, 0, 0, 0, 1}
	state := <-states
	require.Equal(t, map[string]LocalVPC{"shop": {
		Guests:  []Guest{{Port: "local", MAC: mac, Addresses: []netip.Addr{netip.MustParseAddr("10.0.1.11")}}},
		Subnets: []Subnet{{Prefix: netip.MustParsePrefix("10.0.1.0/24"), RouterMAC: mac}},
	}}, state.VPCs)
	require.Len(t, state.Gateways, 1)
	require.Equal(t, []netip.Addr{netip.MustParseAddr("203.0.113.10")}, state.Gateways[0].Addresses)
	require.NotEmpty(t, state.Gateways[0].Chassis)

	transact(`{"op":"update","table":"Port_Binding","where":[["logical_port","==","gateway"]],"row":{"chassis":["set",[]]}}`)
	for state := range states {
		if state.Gateways[0].Chassis == "" {
			return
		}
	}
	t.Fatal("the watch has missed the change")
}

func TestServicesAreSelectedByVPC(t *testing.T) {
	client, _, transact := ovsdbtest.StartServer(t, nbdb.Southbound, "ovn/ovn-sb.ovsschema")
	const vips = `"vips":["map",[["203.0.113.10:2222","10.0.1.11:22"]]]`
	transact(ovsdbtest.InsertRow("Load_Balancer", "a", `"name":"portforward/shop/ssh/tcp","protocol":"tcp",`+vips),
		ovsdbtest.InsertRow("Load_Balancer", "c", `"name":"portforward/shop/vpn/udp","protocol":"udp",`+vips),
		ovsdbtest.InsertRow("Load_Balancer", "b", `"name":"portforward/bank/shop/tcp","protocol":"tcp",`+vips))

	sb := Southbound{Client: client}
	require.Equal(t, map[string]Services{"shop": {
		Addresses:    []netip.Addr{netip.MustParseAddr("203.0.113.10"), netip.MustParseAddr("203.0.113.10")},
		TCPListeners: []netip.AddrPort{netip.MustParseAddrPort("203.0.113.10:2222")},
		TCPBackends:  []netip.AddrPort{netip.MustParseAddrPort("10.0.1.11:22")},
	}}, ovsdbtest.Must(sb.ReadServices(t.Context(), []string{"shop"})))
	require.Empty(t, ovsdbtest.Must(sb.ReadServices(t.Context(), []string{"none"})))
}
