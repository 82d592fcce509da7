package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// prioQoS is the priority of all QoS rows. Their matches are disjoint.
const prioQoS = 1000

// addBandwidthLimits adds a QoS row for each limited direction of an attachment. Ports cannot share
// a row, because they would share its meter. Without a burst size, Open vSwitch allows one second of traffic.
func (b *builder) addBandwidthLimits(spec *model.AttachmentSpec) {
	addLimit := func(direction model.Direction, port match.Field, rate model.Rate) {
		if rate == "" {
			return
		}

		key := b.rowKey("bandwidth/" + string(direction))
		row := &nbdb.QoS{
			UUID:        b.rowUUID(nbdb.QoSTable, key),
			Priority:    prioQoS,
			Direction:   ovnDirection(direction),
			Match:       match.Render(match.Port(port, spec.InterfaceID)),
			Bandwidth:   map[string]int{"rate": rate.Kbps()},
			ExternalIDs: b.ownerLabels(key),
		}
		b.addRow(row)
		b.addEdge(nbdb.LogicalSwitchTable, SwitchUUID(b.owner, b.resource.Scope(), spec.Tier), "qos_rules", row.UUID)
	}

	addLimit(model.Ingress, match.Outport, spec.Bandwidth.Ingress)
	addLimit(model.Egress, match.Inport, spec.Bandwidth.Egress)
}
