package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// addBandwidthLimits adds a QoS row for each limited direction of an attachment. Ports cannot share
// a row, because they would share its meter. Without a burst size, Open vSwitch allows one second of traffic.
func (b *builder) addBandwidthLimits(spec *model.AttachmentSpec) {
	addLimit := func(direction model.Direction, port match.Field, rate model.Rate) {
		if rate == "" {
			return
		}

		sw := SwitchUUID(b.owner, b.resource.Scope(), spec.Tier)
		row := b.addQoSRow("bandwidth/"+string(direction), ovnDirection(direction), prioBandwidth, match.Port(port, spec.InterfaceID), sw)
		row.Bandwidth = map[string]int{"rate": rate.Kbps()}
	}

	addLimit(model.Ingress, match.Outport, spec.Bandwidth.Ingress)
	addLimit(model.Egress, match.Inport, spec.Bandwidth.Egress)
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
