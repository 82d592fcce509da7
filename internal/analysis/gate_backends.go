package analysis

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// A guest that joins the backend group of a load balancer changes that service, although the load balancer is not among
// the changed resources. gate_group.go checks the guest's own traffic, and this file the traffic through the service.

// expandBackendGroups returns resources in which each load balancer lists the members that its group has in the view,
// and adds those members.
//
// A policy often has other members than the view. For example, the old policy of a plan gets a copy of a new
// member; see gate_guests.go. If that copy were a backend, the plan would not show that the guest becomes public.
func expandBackendGroups(v model.View, resources []*model.Resource) []*model.Resource {
	var expanded []*model.Resource
	for _, r := range resources {
		if !model.HasBackendGroup(r) {
			expanded = append(expanded, r)
			continue
		}
		balancer, backends := model.ExpandBackendGroup(v, r)
		expanded = append(expanded, balancer)
		expanded = append(expanded, backends...)
	}
	return model.SortUnique(expanded)
}

// listCalls returns the expectations whose destination is the address of a load balancer with a backend
// group. It ignores the resources of other kinds.
func listCalls(expectations, resources []*model.Resource) []*model.Resource {
	isBalanced := map[netip.Addr]bool{}
	for _, r := range resources {
		if model.HasBackendGroup(r) {
			isBalanced[r.Spec.(*model.LoadBalancerSpec).Address] = true
		}
	}

	return slices.DeleteFunc(slices.Clone(expectations), func(r *model.Resource) bool {
		to, err := netip.ParseAddr(r.Spec.(*model.ExpectationSpec).To)
		return err != nil || !isBalanced[to]
	})
}

// backendsMayViolate reports whether changing some members may make an expectation fail for traffic through the load
// balancers of their groups. If it returns true, the caller must verify the whole VPC.
//
// Backends decide only two kinds of expectations: one about a call to the load balancer's address, and a deny
// from an address, which also covers the ways through services. A policy with the backends and the clients
// suffices for both, and one client of each profile stands for the others.
func (c Change) backendsMayViolate(ctx context.Context, ids []model.ID, expectations []*model.Resource) bool {
	balancers := model.ListGroupBalancers(c.After, slices.Concat(getExisting(c.Before, ids), getExisting(c.After, ids))...)
	if len(balancers) == 0 {
		return false
	}

	affected := listCalls(expectations, balancers)
	for _, r := range expectations {
		spec := r.Spec.(*model.ExpectationSpec)
		if _, err := netip.ParseAddr(spec.From); err == nil && spec.Expect == model.Deny {
			affected = append(affected, r)
		}
	}
	if len(affected) == 0 {
		return false
	}

	resources := readExpectationInputs(c.After, c.VPC, model.List(c.After, c.VPC, model.KindFloatingIP))
	policy, err := compileExpectationPolicy(ctx, c.After, c.VPC, c.CanView, resources)
	if err != nil || policy == nil {
		return true
	}

	var clients []model.ID
	for _, r := range affected {
		clients = append(clients, policy.FindClients(r)...)
	}
	c.addCounterpartPreconditions(clients)
	return !c.holdWithCounterparts(ctx, resources, model.SortUnique(affected), c.listAddresses(ids), clients)
}
