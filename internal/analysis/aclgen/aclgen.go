// Package aclgen generates ACLs that allow the recorded connections of a VPC, and deny all other traffic
// between its tiers and with the outside. It performs no I/O. The steps are:
//
//  1. Set aside failed attempts and scans, and rate the evidence for each other connection (evidence.go).
//  2. List the permissions that these connections need from the ACL of each tier (need.go).
//  3. Combine the needs of each tier into few rules (rules.go).
//  4. Print the ACLs and tiers as YAML, with comments for the reviewer (format.go).
package aclgen

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// nameSuffix follows the tier's name in the name of its ACL.
	nameSuffix = "-observed"
	// maxNameLength is the length of a DNS label.
	maxNameLength = 63
)

// Input is what the ACLs are generated from.
type Input struct {
	VPC string
	// Stored has the VPC's resources, with its external networks.
	Stored []*model.Resource
	// List has the connections. It must not be filtered, except by their age.
	List *api.ConnectionList
	// Start is the time before which connections were left out of List. It is zero if none were.
	Start time.Time
}

// Result has the generated resources.
type Result struct {
	// YAML has an ACL and the Tier for each stateful tier.
	YAML []byte
	// Reviews is the number of comments that ask for a review.
	Reviews int
}

// generator holds the state of one call of Generate.
type generator struct {
	Input
	graph *model.Graph
	tiers []*model.Resource
	vpc   *model.VPCSpec
}

// tierACL is the ACL for one stateful tier.
type tierACL struct {
	tier  *model.Resource
	name  string
	rules []rule
}

// Generate returns the ACLs for the connections of a VPC. It returns an *api.NotFoundError if in.Stored lacks the VPC.
func Generate(in Input) (*Result, error) {
	g := &generator{Input: in, graph: model.NewGraph(in.Stored...)}
	vpc := g.graph.Get(model.VPCID(in.VPC))
	if vpc == nil {
		return nil, &api.NotFoundError{ID: model.VPCID(in.VPC)}
	}
	g.vpc = vpc.Spec.(*model.VPCSpec)
	g.tiers = model.List(g.graph, in.VPC, model.KindTier)

	rated := rateConnections(in.List.Items)
	needs := g.listNeeds(rated.used)
	var acls []tierACL
	for _, tier := range g.tiers {
		if !g.isStateless(tier) {
			acls = append(acls, tierACL{tier: tier, name: g.chooseName(tier, acls), rules: g.buildRules(tier, needs[tier.Metadata.Name])})
		}
	}
	return g.format(acls, rated)
}

func aclNameOf(tier *model.Resource) string { return tier.Spec.(*model.TierSpec).ACL }

func (g *generator) aclID(name string) model.ID {
	return model.ID{Kind: model.KindACL, VPC: g.VPC, Name: name}
}

func (g *generator) isStateless(tier *model.Resource) bool {
	acl := model.ACLOf(g.graph, tier)
	return acl != nil && acl.Stateless
}

// isOnlyUser reports whether a stored ACL can be replaced without an effect on any other tier.
func (g *generator) isOnlyUser(tier *model.Resource, acl string) bool {
	return aclNameOf(tier) == acl && !model.IsBuiltinACL(acl) && g.graph.Count(g.aclID(acl), model.IndexOf(model.KindTier)) == 1
}

// chooseName returns TIER-observed. If that name belongs to an ACL that is not the tier's own, it returns
// TIER-observed-2, and so on. A second run therefore replaces the ACL of the first.
func (g *generator) chooseName(tier *model.Resource, earlier []tierACL) string {
	suffix := nameSuffix
	for n := 2; ; n++ {
		stem := tier.Metadata.Name
		stem = stem[:min(len(stem), maxNameLength-len(suffix))]
		name := strings.TrimRight(stem, "-") + suffix
		isFree := g.graph.Get(g.aclID(name)) == nil && !slices.ContainsFunc(earlier, func(acl tierACL) bool { return acl.name == name })
		if isFree || g.isOnlyUser(tier, name) {
			return name
		}
		suffix = fmt.Sprintf("%s-%d", nameSuffix, n)
	}
}

// buildResources returns an ACL, and its tier with that ACL. An ACL that replaces another keeps the metadata.
func (g *generator) buildResources(acl tierACL) (aclResource, tier *model.Resource) {
	spec := &model.ACLSpec{Rules: []model.Rule{}, Defaults: model.ACLDefaults{Ingress: model.Deny, Egress: model.Deny}}
	for _, r := range acl.rules {
		spec.Rules = append(spec.Rules, r.Rule)
	}

	base := g.graph.Get(g.aclID(acl.name))
	if base == nil {
		base = model.Placeholder(g.aclID(acl.name))
	}
	return base.WithSpec(spec), model.WithACL(acl.tier, acl.name)
}
