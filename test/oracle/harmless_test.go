package oracle_test

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// listRefusedHarmlessEdits makes edits that docs/reference/connections.md promises to accept, and describes those that a gate refuses.
func (f *fixture) listRefusedHarmlessEdits(judge gate, seen coverage) (refused []string) {
	_, recorded := f.record(f.drawPackets(100))
	for name, e := range f.listHarmlessEdits(recorded) {
		v := judge(e, recorded)
		if seen.violates(demandAccepted, v.refusals == "" && len(v.denied) == 0) {
			refused = append(refused, fmt.Sprintf("%s: %s %v", name, v.refusals, v.denied))
		}
	}
	return refused
}

func (f *fixture) listHarmlessEdits(recorded *api.ConnectionList) map[string]*edit {
	// The generator gives no guest this host address, and no prefix sets it aside.
	tier := oracle.Pick(f.rand, f.actual.Tiers...)
	free := tier.Prefixes[0].Addr().AsSlice()
	free[len(free)-1] = 12
	address, _ := netip.AddrFromSlice(free)

	edits := map[string]*edit{
		"a new guest":       f.addResource(model.KindAttachment, &model.AttachmentSpec{Tier: tier.Name, Addresses: []netip.Addr{address}}),
		"an unused ACL":     f.addResource(model.KindACL, &model.ACLSpec{Defaults: model.ACLDefaults{Ingress: model.Deny, Egress: model.Deny}}),
		"a new expectation": f.addResource(model.KindExpectation, &model.ExpectationSpec{From: "outside", To: "outside", Traffic: traffic.All()}),
		"each ACL loses its rules that deny": f.editACLs(func(acl *model.ACLSpec) {
			acl.Rules = slices.DeleteFunc(acl.Rules, func(r model.Rule) bool { return r.Action != model.Allow })
		}),
		"each ACL allows by default": f.editACLs(func(acl *model.ACLSpec) {
			acl.Defaults = model.ACLDefaults{Ingress: model.Allow, Egress: model.Allow}
		}),
	}

	// No service translates SCTP, so an SCTP port without a recorded connection is unused.
	port := uint16(1)
	for slices.ContainsFunc(recorded.Items, func(c api.Connection) bool { return c.Port == port }) {
		port++
	}
	edits["each stateful ACL closes an unused port"] = f.editACLs(func(acl *model.ACLSpec) {
		deny := model.Rule{Action: model.Deny, Direction: model.Ingress, Protocol: model.ProtoSCTP}
		deny.Ports = []model.PortRange{{First: port, Last: port}}
		if !acl.Stateless {
			acl.Rules = slices.Insert(acl.Rules, 0, deny)
		}
	})

	if !f.actual.HasRoutedGaps() {
		blackhole := &model.RouteSpec{Destination: netip.MustParsePrefix("192.88.99.128/30"), Blackhole: true}
		edits["a route for unused addresses"] = f.addResource(model.KindRoute, blackhole)
	}
	return edits
}

func (f *fixture) addResource(kind model.Kind, spec model.Spec) *edit {
	graph := f.graph.Clone()
	graph.Put(model.Placeholder(model.ID{Kind: kind, VPC: f.actual.Name, Name: "new"}).WithSpec(spec))
	return newEdit("harmless", f, newFixture(f.t, f.scenario, graph, f.actual.Name))
}

// editResources replaces the spec of each resource in the VPC.
func (f *fixture) editResources(replace func(*model.Resource) model.Spec) *edit {
	graph := f.graph.Clone()
	for _, r := range f.graph.All() {
		if r.Scope() == f.actual.Name {
			graph.Put(r.WithSpec(replace(r)))
		}
	}
	return newEdit("harmless", f, newFixture(f.t, f.scenario, graph, f.actual.Name))
}

func (f *fixture) editACLs(change func(*model.ACLSpec)) *edit {
	return f.editResources(func(r *model.Resource) model.Spec {
		acl, ok := r.Spec.(*model.ACLSpec)
		if !ok {
			return r.Spec
		}

		changed := *acl
		changed.Rules = slices.Clone(acl.Rules)
		change(&changed)
		return &changed
	})
}
