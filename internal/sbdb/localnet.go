package sbdb

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The agent never reads the northbound database. It learns about an external network from the external_ids of
// the network's localnet port, which package translate writes and ovn-northd copies to the Port_Binding.

// Localnet is a logical port that connects a switch to a physical network.
type Localnet struct {
	PhysicalNetwork string // as in ovn-bridge-mappings
	VLAN            int    // 0 if the network is untagged
	// ExternalIDs is copied from the northbound port. It must not be modified.
	ExternalIDs map[string]string
}

func newLocalnet(options map[string]string, tag *int, externalIDs map[string]string) Localnet {
	return Localnet{PhysicalNetwork: options["network_name"], VLAN: valueOrZero(tag), ExternalIDs: externalIDs}
}

// ExternalNetwork is an external network, as described by its localnet port.
type ExternalNetwork struct {
	Name            string
	Owner           string
	PhysicalNetwork string
	VLAN            int      // 0 if the network is untagged
	Chassis         []string // the gateway chassis
	IsDistributed   bool     // whether every hypervisor can carry floating IPs
	IsRouted        bool

	// Routers is only set for a bridged network.
	Routers []netip.Addr

	// These fields are only set for a routed network.
	MTU             int // in bytes
	CIDRs           []netip.Prefix
	BlockedPrefixes []netip.Prefix
}

// ParseNetwork returns false if the port does not belong to an ExternalNetwork of any installation.
func (l Localnet) ParseNetwork() (ExternalNetwork, bool) {
	id, ok := model.ParseID(l.ExternalIDs[translate.KeyResource])
	mtu, _ := strconv.Atoi(l.ExternalIDs[translate.KeyMTU]) // absent on a bridged network
	return ExternalNetwork{
		Name:            id.Name,
		Owner:           l.ExternalIDs[translate.KeyOwner],
		PhysicalNetwork: l.PhysicalNetwork,
		VLAN:            l.VLAN,
		Chassis:         strings.FieldsFunc(l.ExternalIDs[translate.KeyChassis], func(r rune) bool { return r == ',' }),
		IsDistributed:   l.ExternalIDs[translate.KeyDistributed] == "true",
		IsRouted:        l.ExternalIDs[translate.KeyMode] == string(model.NetworkRouted),
		Routers:         parseList(l.ExternalIDs[translate.KeyRouters], netip.ParseAddr),
		MTU:             mtu,
		CIDRs:           parseList(l.ExternalIDs[translate.KeyPrefixes], netip.ParsePrefix),
		BlockedPrefixes: parseList(l.ExternalIDs[translate.KeyBlocked], netip.ParsePrefix),
	}, ok && id.Kind == model.KindExternalNetwork
}

// parseList returns the valid elements of a comma-separated list.
func parseList[T any](list string, parse func(string) (T, error)) (values []T) {
	for text := range strings.SplitSeq(list, ",") {
		if value, err := parse(text); err == nil {
			values = append(values, value)
		}
	}
	return values
}

// ReadExternalNetworks returns the external networks of all installations, sorted by name.
func (s Southbound) ReadExternalNetworks(ctx context.Context) (networks []ExternalNetwork, err error) {
	state, err := nbdb.Read(ctx, s, nbdb.Query{Model: &externalPortRow{}, Where: map[string]any{"type": "localnet"}})
	if err != nil {
		return nil, err
	}

	for _, row := range nbdb.All[*externalPortRow](state) {
		if network, ok := newLocalnet(row.Options, row.Tag, row.ExternalIDs).ParseNetwork(); ok {
			networks = append(networks, network)
		}
	}
	slices.SortFunc(networks, func(a, b ExternalNetwork) int { return strings.Compare(a.Name, b.Name) })
	return networks, nil
}

// GatewayPort is a port with which another tool's OVN router can be connected to a physical network.
type GatewayPort struct {
	MAC       model.MAC
	Addresses []netip.Addr
}

// WatchExternalPorts calls changed with all localnet ports and all unmanaged gateway ports, at the start and after each
// change. The server sends it no ports of guests. It returns an error when ctx ends or the monitor cannot resume.
func (s Southbound) WatchExternalPorts(ctx context.Context, changed func([]Localnet, []GatewayPort)) error {
	var queries []nbdb.Query
	for _, portType := range []string{"localnet", "chassisredirect", "l3gateway"} {
		queries = append(queries, nbdb.Query{Model: &externalPortRow{}, Where: map[string]any{"type": portType}})
	}
	return s.Monitor(ctx, &externalPortHandler{rows: nbdb.NewState(), changed: changed}, queries...)
}

type externalPortHandler struct {
	rows    *nbdb.State
	changed func([]Localnet, []GatewayPort)
}

// Update implements nbdb.Handler.
func (h *externalPortHandler) Update(changes []nbdb.Change) {
	applyChanges(h.rows, changes)

	var localnets []Localnet
	var gateways []GatewayPort
	for _, row := range nbdb.All[*externalPortRow](h.rows) {
		if row.Type == "localnet" {
			localnets = append(localnets, newLocalnet(row.Options, row.Tag, row.ExternalIDs))
		} else if port, ok := parseGatewayPort(row); ok {
			gateways = append(gateways, port)
		}
	}
	h.changed(localnets, gateways)
}

// parseGatewayPort returns false for a port of ovn-vpc, and for a port without a MAC.
func parseGatewayPort(row *externalPortRow) (GatewayPort, bool) {
	if row.ExternalIDs[translate.KeyOwner] != "" || len(row.MAC) == 0 {
		return GatewayPort{}, false
	}

	// A router port has one entry, such as "02:00:00:00:00:01 192.0.2.1/24".
	macText, networks, _ := strings.Cut(row.MAC[0], " ")
	mac, err := model.ParseMAC(macText)
	return GatewayPort{MAC: mac, Addresses: nbdb.ParseIPs(networks)}, err == nil
}

// Ready implements nbdb.Handler.
func (*externalPortHandler) Ready(func(context.Context) error) {}
