package translate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// logRate limits the log messages of one meter on one hypervisor, per second. A meter does not affect forwarding.
//
// The allow rules of an ACL share a meter, and the denials of a VPC share another. OVN logs every
// packet of an allowed connection, so a single busy rule would otherwise hide the denials.
const logRate = 100

func allowMeterName(vpc, acl string) string { return PortGroupName(vpc, acl) + ".log" }

func denialMeterName(vpc string) string { return PortGroupName(vpc, "_denied") + ".log" }

// addAllowMeter adds the meter of an ACL, if it logs allowed packets.
func (b *builder) addAllowMeter(name string, spec *model.ACLSpec) {
	if slices.ContainsFunc(spec.Rules, func(r model.Rule) bool { return r.Log != "" && r.Action == model.Allow }) {
		vpc := b.resource.Scope()
		b.addMeter(allowMeterName(vpc, name), "acl-meter/"+vpc+"/"+name, "acl-meter-band/"+vpc+"/"+name)
	}
}

// addDenialMeter adds the meter of a VPC, if it or one of its ACLs logs denied packets.
func (b *builder) addDenialMeter(spec *model.VPCSpec) {
	vpc := b.resource.Scope()
	logsDenials := func(acl *model.Resource) bool {
		return slices.ContainsFunc(acl.Spec.(*model.ACLSpec).Rules, func(r model.Rule) bool { return r.Log != "" && r.Action != model.Allow })
	}
	if spec.LogDenied || slices.ContainsFunc(model.List(b.view, vpc, model.KindACL), logsDenials) {
		b.addMeter(denialMeterName(vpc), VPCKey(vpc)+"/denial-meter", VPCKey(vpc)+"/denial-meter/band")
	}
}

func (b *builder) addMeter(name, key, bandKey string) {
	meter := &nbdb.Meter{
		UUID:        b.rowUUID(nbdb.MeterTable, key),
		Name:        name,
		Unit:        "pktps",
		ExternalIDs: b.ownerLabels(key),
	}
	band := &nbdb.MeterBand{
		UUID:        b.rowUUID(nbdb.MeterBandTable, bandKey),
		Action:      "drop",
		Rate:        logRate,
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
		meter = allowMeterName(vpc, acl)
	}
	for _, row := range rows {
		row.Name = new(ACLName(aclRuleKey(vpc, acl, rule)))
		row.Log = true
		row.Severity = new(string(rule.Log))
		row.Meter = &meter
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
		if denies && b.vpcSpec().LogDenied {
			acl.Log = true
			acl.Severity = cmp.Or(acl.Severity, new(nbdb.ACLSeverityInfo))
			acl.Meter = new(denialMeterName(b.resource.Scope()))
		}
	}
}
