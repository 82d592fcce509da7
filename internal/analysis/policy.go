package analysis

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file builds the reach.Policy that queries and gates analyze: the compiled rules, routes and NAT of one VPC.

// modeledKinds lists the kinds whose effect on traffic package reach accounts for.
var modeledKinds = [...]model.Kind{
	model.KindTier, model.KindACL, model.KindAttachment, model.KindRoute,
	model.KindGateway, model.KindFloatingIP, model.KindPortForward, model.KindLoadBalancer,
	model.KindAddressGroup, model.KindSecurityGroup, model.KindVirtualIP, model.KindPeering,
}

// isUnmodeled reports whether a kind affects traffic in a way that the analysis
// would overlook.
func isUnmodeled(kind model.Kind) bool {
	info, known := kind.Info()
	if !known {
		return true
	}
	return info.AffectsTraffic && !slices.Contains(modeledKinds[:], kind)
}

// readPolicyInputs returns the resources that determine a VPC's expectations and
// its traffic between tiers. It does not list attachments, because a gate would
// then conflict with every concurrent attachment change.
func readPolicyInputs(v model.View, vpc string, extra []*model.Resource) []*model.Resource {
	return expandBackendGroups(v, readNamedInputs(v, vpc, extra))
}

// readNamedInputs is readPolicyInputs without the members of backend groups. Its policy is wrong about calls to their load balancers.
func readNamedInputs(v model.View, vpc string, extra []*model.Resource) []*model.Resource {
	// Start with the VPC's tiers, ACLs and so on, and the attachments that can send from addresses besides their own.
	resources := slices.Concat(model.Structure(v, vpc), v.Referrers(model.VPCID(vpc), model.IndexExtraSources), extra)

	// A resource of an unmodeled kind is included so that compilePolicy refuses to analyze the VPC.
	for _, kind := range model.Kinds() {
		if isUnmodeled(kind) {
			resources = append(resources, model.List(v, vpc, kind)...)
		}
	}

	// Add the attachments and networks that these resources name, such as backends and next hops.
	for _, r := range resources {
		for _, ref := range r.Refs() {
			if ref.To.Kind != model.KindAttachment && ref.To.Kind != model.KindExternalNetwork {
				continue
			}
			if target := v.Get(ref.To); target != nil {
				resources = append(resources, target)
			}
		}
	}

	for _, link := range model.PeerLinks(v, vpc) {
		if peer := model.WithoutPreconditions(v).Get(model.VPCID(link.Remote.VPC)); peer != nil { // only for the prefixes that it offers
			resources = append(resources, peer, link.Remote.Peering)
		}
	}

	return model.SortUnique(resources)
}

// listMembers returns the attachments of a VPC that have security groups.
func listMembers(v model.View, vpc string) (members []*model.Resource) {
	for _, tier := range model.List(v, vpc, model.KindTier) {
		members = append(members, v.Referrers(tier.ID(), model.IndexMembers)...)
	}
	return members
}

// buildPolicy builds a VPC's policy from readPolicyInputs, its floating IPs and members, and the extra resources.
// It returns nil if the VPC does not exist. canView is Analyzer.CanView.
func buildPolicy(ctx context.Context, v model.View, vpc string, canView func(string) bool,
	extra ...*model.Resource) (*reach.Policy, error) {
	extra = slices.Concat(model.List(v, vpc, model.KindFloatingIP), listMembers(v, vpc), extra)
	return compilePolicy(ctx, v, vpc, canView, readPolicyInputs(v, vpc, extra))
}

// compilePolicy is like buildPolicy, but knows only the given resources of the VPC. The policy reads
// a peer from the view when a query first needs it.
func compilePolicy(ctx context.Context, v model.View, vpc string, canView func(string) bool,
	resources []*model.Resource) (*reach.Policy, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	// Refuse to answer, rather than overlook some traffic.
	for _, r := range resources {
		if isUnmodeled(r.Kind) {
			return nil, reject.Resource(r.ID(), "", fmt.Sprintf("cannot verify the effect of kind %s on traffic", r.Kind), "")
		}
		switch r.Spec.(type) {
		case *model.GatewaySpec, *model.FloatingIPSpec, *model.PortForwardSpec, *model.LoadBalancerSpec:
			if id, missing := r.MissingRef(v); missing { // reach.New would omit the path
				return nil, reject.Missing(r.ID(), id)
			}
		}
	}
	if v.Get(model.VPCID(vpc)) == nil {
		return nil, nil
	}

	// A peer may change its policy right after a commit, without any check of this VPC's expectations.
	// A precondition on that policy would thus guarantee nothing, but let the peer starve this VPC's writers.
	load := func(peer string) (*reach.Policy, error) {
		return buildPolicy(ctx, model.WithoutPreconditions(v), peer, canView)
	}
	policy, err := reach.NewWithPeers(ctx, vpc, resources, reach.Peers{Load: load, CanView: canView})
	if e, ok := errors.AsType[*reach.TooComplexError](err); ok {
		return nil, reject.Resource(e.ID, e.Field(), e.Problem(), e.Fix())
	}
	if e, ok := errors.AsType[*reach.MissingError](err); ok {
		return nil, reject.Missing(e.Referrer, e.ID)
	}
	if errors.Is(err, worklimit.ErrExceeded) {
		return nil, err
	}
	if err != nil {
		return nil, &api.CorruptError{VPC: vpc, Err: err}
	}
	return policy, nil
}

// describeError splits an error of buildPolicy for use in another message.
func describeError(err error) (problem, fix string) {
	if e, ok := errors.AsType[*api.InvalidError](err); ok {
		d := e.Diagnostics[0]
		return d.Resource + ": " + d.Problem, d.Fix
	}
	return err.Error(), ""
}
