package translate

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// All ACL rows of a VPC share two meters, so that more ACLs or rules cannot raise the rate of its log
// messages; see model.LogRate. A meter does not affect forwarding.

func allowedMeterName(vpc string) string { return PortGroupName(vpc, "_allowed") + ".log" }

func denialMeterName(vpc string) string { return PortGroupName(vpc, "_denied") + ".log" }

// addLogMeters adds those meters of a VPC that its ACL rows use.
func (b *builder) addLogMeters() {
	vpc := b.resource.Scope()
	logging := model.LoggingOf(b.view, b.resource)
	if logging.Allowed {
		b.addMeter(allowedMeterName(vpc), VPCKey(vpc)+"/allowed-meter", model.LogRate)
	}
	if logging.Denied {
		b.addMeter(denialMeterName(vpc), VPCKey(vpc)+"/denial-meter", model.LogRate)
	}
}

func (b *builder) addMeter(name, key string, rate int) {
	bandKey := key + "/band"
	meter := &nbdb.Meter{
		UUID:        b.rowUUID(nbdb.MeterTable, key),
		Name:        name,
		Unit:        "pktps",
		ExternalIDs: b.ownerLabels(key),
	}
	band := &nbdb.MeterBand{
		UUID:        b.rowUUID(nbdb.MeterBandTable, bandKey),
		Action:      "drop",
		Rate:        rate,
		ExternalIDs: b.ownerLabels(bandKey),
	}

	b.addRow(meter)
	b.addRow(band)
	b.addEdge(nbdb.MeterTable, meter.UUID, "bands", band.UUID)
}

// applyLogging makes the rows of an ACL's rule log their packets, if the rule asks for that.
func (b *builder) applyLogging(rows []*nbdb.ACL, acl string, rule model.ResolvedRule) {
	if rule.Log == "" {
		return
	}

	vpc := b.resource.Scope()
	meter := denialMeterName(vpc)
	if rule.Action == model.Allow {
		meter = allowedMeterName(vpc)
	}

	for _, row := range rows {
		row.Name = new(ACLName(aclRuleKey(vpc, acl, rule)))
		row.Log = true
		row.Severity = new(string(rule.Log))
		row.Meter = new(meter)
		if row.Action == actionTracked {
			row.Label = ACLLabel(row.UUID)
		}
	}
}

// applyLogDenied makes all of the fragment's ACL rows that deny log their packets, if the VPC asks for
// that. It omits the guards of gateways, which see the traffic of a network that all tenants share.
func (b *builder) applyLogDenied() {
	for _, row := range b.fragment.Rows {
		acl, isACL := row.(*nbdb.ACL)
		if !isACL || strings.HasPrefix(purposeOf(acl.ExternalIDs[KeyKey]), "guard/") {
			continue
		}

		denies := acl.Action == actionDrop || acl.Action == actionReject
		if denies && !acl.Log && b.vpcSpec().LogDenied {
			acl.Log = true
			acl.Severity = new(nbdb.ACLSeverityInfo)
			acl.Meter = new(denialMeterName(b.resource.Scope()))
		}
	}
}
