package dns

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// newPort returns a port of a resource. Every VPC but "plain" has DNS enabled.
func newPort(vpc string, kind model.Kind, name string, addresses ...string) sbdb.Port {
	id := model.ID{Kind: kind, VPC: vpc, Name: name}
	labels := map[string]string{translate.KeyOwner: "me", translate.KeyVPC: vpc, translate.KeyResource: id.String()}
	if kind == model.KindAttachment && vpc != "plain" {
		labels[translate.KeyNeedsResolver] = "true"
	}
	return sbdb.Port{Name: vpc + "/" + name, Addresses: addresses, ExternalIDs: labels}
}

func newResolverPort(vpc string) sbdb.Port {
	labels := map[string]string{translate.KeyOwner: "me", translate.KeyVPC: vpc, translate.KeyDNS: "{}"}
	return sbdb.Port{Name: translate.ResolverPortName(vpc), ExternalIDs: labels}
}

func makeLocal(port sbdb.Port) sbdb.Port {
	port.IsLocal = true
	return port
}

func TestSelectorLoadsOnlyLocalVPCsWithResolver(t *testing.T) {
	gateway := makeLocal(newPort("edge", model.KindGateway, "internet"))
	foreign := makeLocal(newPort("shop", model.KindAttachment, "foreign", "0a:00:00:00:00:03 10.0.0.3"))
	foreign.ExternalIDs[translate.KeyOwner] = "other"
	ports := []sbdb.Port{
		newResolverPort("shop"),
		makeLocal(newPort("shop", model.KindAttachment, "web", "0a:00:00:00:00:01 10.0.0.1 fd00::1", "unknown")),
		newPort("shop", model.KindVirtualIP, "db", "0a:00:00:00:00:02 10.0.0.2"),
		makeLocal(newPort("plain", model.KindAttachment, "web")),
		newResolverPort("edge"),
		gateway,
		foreign,
	}
	s := &zoneSelector{owner: "me", now: time.Now, leftAt: map[string]time.Time{}}

	require.Equal(t, sbdb.PortSelection{{translate.KeyOwner: "me", translate.KeyVPC: "shop"}}, s.selectPorts(ports, true))
	addresses := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")}
	require.Equal(t, map[string]zoneData{"shop": {config: "{}", attachments: map[string][]netip.Addr{"web": addresses}}}, s.buildZones(ports))
}

func TestSelectorKeepsVPCForAWhileAndWithoutChassis(t *testing.T) {
	now := time.Now()
	s := &zoneSelector{owner: "me", now: func() time.Time { return now }, leftAt: map[string]time.Time{}}
	for i, step := range []struct {
		after                           time.Duration
		isRegistered, isLocal, isServed bool
	}{
		{isRegistered: true},
		{isRegistered: true, isLocal: true, isServed: true},
		{isRegistered: true, isServed: true},
		{after: time.Hour, isServed: true},
		{after: time.Hour, isRegistered: true, isServed: true},
		{after: lingerTime - time.Second, isRegistered: true, isServed: true},
		{after: time.Second, isRegistered: true},
	} {
		now = now.Add(step.after)
		guest := newPort("shop", model.KindAttachment, "web")
		guest.IsLocal = step.isLocal
		ports := []sbdb.Port{newResolverPort("shop"), guest}
		s.selectPorts(ports, step.isRegistered)
		_, isServed := s.buildZones(ports)["shop"]
		require.Equal(t, step.isServed, isServed, "step %d", i)
	}
}
