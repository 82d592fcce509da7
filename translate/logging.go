package translate

import (
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// LogRate limits the log messages of one meter on one hypervisor, per second. A meter does not affect forwarding.
//
// An ACL has one meter for its allow rules and one for its other rules. OVN logs every packet of an allowed
// connection, so a single busy rule would otherwise hide the denials. A VPC has a third for spec.logDenied.
const LogRate = 100

// meterSuffix distinguishes the two meters of an ACL in names and keys.
func meterSuffix(action model.Action) string {
	if action == model.Allow {
		return ""
	}
	return ".denied"
}

func aclMeterName(vpc, acl string, action model.Action) string {
	return PortGroupName(vpc, acl) + ".log" + meterSuffix(action)
}

func denialMeterName(vpc string) string { return PortGroupName(vpc, "_denied") + ".log" }

// addACLMeters adds those meters of an ACL that its rules use.
func (b *builder) addACLMeters(name string, spec *model.ACLSpec) {
	vpc := b.resource.Scope()
	for _, action := range []model.Action{model.Allow, model.Deny} {
		suffix := meterSuffix(action)
		if slices.ContainsFunc(spec.Rules, func(r model.Rule) bool { return r.Log != "" && meterSuffix(r.Action) == suffix }) {
			path := vpc + "/" + name + suffix
			b.addMeter(aclMeterName(vpc, name, action), "acl-meter/"+path, "acl-meter-band/"+path, LogRate)
		}
	}
}

// addDenialMeter adds the meter for applyLogDenied.
func (b *builder) addDenialMeter() {
	vpc := b.resource.Scope()
	b.addMeter(denialMeterName(vpc), VPCKey(vpc)+"/denial-meter", VPCKey(vpc)+"/denial-meter/band", LogRate)
}

func (b *builder) addMeter(name, key, bandKey string, rate int) {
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
	for _, row := range rows {
		row.Name = new(ACLName(aclRuleKey(vpc, acl, rule)))
		row.Log = true
		row.Severity = new(string(rule.Log))
		row.Meter = new(aclMeterName(vpc, acl, rule.Action))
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
