package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// addBandwidthLimits adds QoS rows for each limited direction of an attachment. Ports cannot share
// a row, because they would share its meter. Without a burst size, Open vSwitch allows one second of traffic.
func (b *builder) addBandwidthLimits(spec *model.AttachmentSpec) {
	sw := SwitchUUID(b.owner, b.resource.Scope(), spec.Tier)
	addLimit := func(purpose, direction string, priority int, m match.Expr, rate model.Rate) *nbdb.QoS {
		row := b.addQoSRow(purpose, direction, priority, m, sw)
		row.Bandwidth = map[string]int{"rate": rate.Kbps()}
		return row
	}

	if spec.Bandwidth.Ingress != "" {
		addLimit("bandwidth/ingress", toLport, prioBandwidth, match.Port(match.Outport, spec.InterfaceID), spec.Bandwidth.Ingress)
	}
	if spec.Bandwidth.Egress == "" {
		return
	}

	fromGuest := match.Port(match.Inport, spec.InterfaceID)
	limit := addLimit("bandwidth/egress", fromLport, prioBandwidth, fromGuest, spec.Bandwidth.Egress)
	if !b.canMark() {
		return
	}

	// Only one QoS row applies to a packet, so the limit hides the rows of opening.go, and must do their work.
	// The row that marks has a meter of its own. It therefore matches no packet that leaves the VPC.
	limit.Action = map[string]int{"mark": 0}
	opening := match.And(fromGuest, matchSource(iputil.HostPrefixes(spec.Addresses)...), b.matchNewRouted(b.resource.Scope()))
	marker := addLimit("mark/set", fromLport, prioLimitedSetMark, opening, spec.Bandwidth.Egress)
	marker.Action = map[string]int{"mark": openingMark}
}

// addQoSRow adds a QoS row to at least one switch. The caller sets the row's bandwidth or action.
func (b *builder) addQoSRow(purpose, direction string, priority int, m match.Expr, switches ...string) *nbdb.QoS {
	key := b.rowKey(purpose)
	row := &nbdb.QoS{
		UUID:        b.rowUUID(nbdb.QoSTable, key),
		Priority:    priority,
		Direction:   direction,
		Match:       match.Render(m),
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(row)
	for _, uuid := range switches {
		b.addEdge(nbdb.LogicalSwitchTable, uuid, "qos_rules", row.UUID)
	}
	return row
}
