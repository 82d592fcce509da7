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
		b.addQoS(SwitchUUID(b.owner, b.resource.Scope(), spec.Tier), "bandwidth/"+string(direction), &nbdb.QoS{
			Direction: ovnDirection(direction),
			Match:     match.Render(match.Port(port, spec.InterfaceID)),
			Bandwidth: map[string]int{"rate": rate.Kbps()},
		})
	}
	addLimit(model.Ingress, match.Outport, spec.Bandwidth.Ingress)
	addLimit(model.Egress, match.Inport, spec.Bandwidth.Egress)
}

// addQoS labels a QoS row and adds it to a switch.
func (b *builder) addQoS(switchUUID, purpose string, row *nbdb.QoS) {
	key := b.rowKey(purpose)
	row.UUID, row.Priority, row.ExternalIDs = b.rowUUID(nbdb.QoSTable, key), prioQoS, b.ownerLabels(key)
	b.addRow(row)
	b.addEdge(nbdb.LogicalSwitchTable, switchUUID, "qos_rules", row.UUID)
}
