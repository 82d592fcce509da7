// Package lint warns about resources that are valid but probably mistaken, such as shadowed
// rules or nearly exhausted address pools. It compares the exact sets of traffic that rules match,
// so the warnings do not depend on how a rule is written.
//
// Start with findWarnings, which calls all checks. Those of ACLs are in this file, shadow.go and remote.go.
// The other files each check one subject: security groups, services, virtual IPs and DNS servers.
// The remote addresses of a rule are the sources for ingress, and the destinations for egress.
package lint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// UnusedACL is the problem of an ACL that no tier has.
const UnusedACL = "ACL is not used by any tier"

// UsageFunc returns the number of allocated addresses of a family in a tier.
type UsageFunc func(tier string, f traffic.Family) uint64

// CountAddresses returns the address usage of a VPC's attachments and virtual IPs. A resource that
// has no address yet counts once in each family.
func CountAddresses(vpc string, resources []*model.Resource) UsageFunc {
	type key struct {
		tier   string
		family traffic.Family
	}
	count := map[key]uint64{}
	add := func(tier string, addresses []netip.Addr) {
		for _, a := range addresses {
			count[key{tier, iputil.FamilyOf(a)}]++
		}
		if len(addresses) == 0 {
			for _, f := range traffic.Families() {
				count[key{tier, f}]++
			}
		}
	}

	for _, r := range model.ByVPC(resources)[vpc] {
		switch spec := r.Spec.(type) {
		case *model.AttachmentSpec:
			add(spec.Tier, spec.Addresses)
		case *model.VirtualIPSpec:
			add(spec.Tier, spec.Addresses)
		}
	}
	return func(tier string, f traffic.Family) uint64 { return count[key{tier, f}] }
}

// Check returns warnings about a VPC, sorted by file position. The resources must be complete and
// must have passed validation. If usage is nil, Check does not warn about address exhaustion.
// It ignores the resources of other VPCs, so the warnings reveal nothing about a peer.
// The external networks are optional. If the context ends, Check soon returns its error.
func Check(ctx context.Context, vpc string, resources []*model.Resource, usage UsageFunc) (diag.Diagnostics, error) {
	warnings, err := findWarnings(worklimit.UntilDone(ctx), vpc, resources, usage)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return warnings, err
}

// findWarnings does the work of Check. If the context ends, it and its helpers skip the remaining work, so the result is invalid.
func findWarnings(ctx context.Context, vpc string, resources []*model.Resource, usage UsageFunc) (diag.Diagnostics, error) {
	networks := slices.DeleteFunc(slices.Clone(resources), func(r *model.Resource) bool { return r.Kind != model.KindExternalNetwork })
	resources = model.ByVPC(resources)[vpc]

	p, err := reach.NewWithPeers(ctx, vpc, resources, reach.Peers{})
	var tooComplex *reach.TooComplexError
	if errors.As(err, &tooComplex) {
		cause := cmp.Or(model.NewGraph(resources...).Get(tooComplex.ID), model.Placeholder(tooComplex.ID))
		problem := tooComplex.Problem() + "; skipped linting this VPC"
		return diag.Diagnostics{cause.FieldWarning(tooComplex.Field(), problem, tooComplex.Fix())}, nil
	}
	if err != nil {
		return nil, err
	}

	l := newLinter(vpc, resources, p)
	byKind := map[model.Kind][]*model.Resource{}
	for _, r := range resources {
		byKind[r.Kind] = append(byKind[r.Kind], r)
	}

	if usage != nil {
		for _, r := range byKind[model.KindTier] {
			l.checkFreeAddresses(r, r.Spec.(*model.TierSpec), usage)
		}
	}
	for _, r := range byKind[model.KindSecurityGroup] {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		l.checkRedundantRules(ctx, r)
	}
	for _, r := range byKind[model.KindVirtualIP] {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		l.checkVRRP(r)
	}
	l.checkOpenEgress(byKind[model.KindAttachment])

	// Services must precede ACLs, because checkService fills backendTiers for checkRemotes.
	for _, s := range model.Services(l.view, vpc) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		l.checkService(ctx, s)
	}
	for _, r := range byKind[model.KindACL] {
		if err := l.checkACL(ctx, r, r.Spec.(*model.ACLSpec)); err != nil {
			return nil, fmt.Errorf("checking %s: %w", r.ID(), err)
		}
	}

	withNetworks := l.view.Clone()
	for _, network := range networks {
		withNetworks.Put(network)
	}
	dnsWarnings, err := CheckDNSServers(ctx, withNetworks, vpc)
	if err != nil {
		return nil, err
	}

	l.warnings = append(l.warnings, dnsWarnings...)
	l.warnings.Sort()
	return l.warnings, nil
}

// linter collects the warnings for one VPC.
type linter struct {
	vpc    string
	view   *model.Graph
	policy *reach.Policy

	vpcCIDRs      []netip.Prefix
	tiers         map[string]*model.TierSpec
	attachments   map[string]*model.AttachmentSpec
	addressGroups map[string][]netip.Prefix
	groupRules    map[string][]groupRule // by security group
	tiersByACL    map[string][]string
	extraPrefixes []netip.Prefix  // allowedAddresses and destinations of routes with next hops
	backendTiers  map[string]bool // tiers with a backend of a load balancer or port forward

	admitted map[admissionKey]traffic.Set   // results of findAdmitted
	finders  map[bool]reach.AdmissionFinder // by admissionKey.public

	warnings diag.Diagnostics
}

// newLinter indexes the resources of one VPC.
func newLinter(vpc string, resources []*model.Resource, policy *reach.Policy) *linter {
	l := &linter{
		vpc:           vpc,
		view:          policy.CloneResources(),
		policy:        policy,
		tiers:         map[string]*model.TierSpec{},
		attachments:   map[string]*model.AttachmentSpec{},
		addressGroups: map[string][]netip.Prefix{},
		groupRules:    map[string][]groupRule{},
		tiersByACL:    map[string][]string{},
		backendTiers:  map[string]bool{},
		admitted:      map[admissionKey]traffic.Set{},
		finders:       map[bool]reach.AdmissionFinder{},
	}

	for _, r := range resources {
		name := r.Metadata.Name
		switch spec := r.Spec.(type) {
		case *model.VPCSpec:
			l.vpcCIDRs = spec.CIDRs
		case *model.TierSpec:
			l.tiers[name] = spec
			l.tiersByACL[spec.ACL] = append(l.tiersByACL[spec.ACL], name)
		case *model.AddressGroupSpec:
			l.addressGroups[name] = spec.CIDRs
		case *model.SecurityGroupSpec:
			l.groupRules[name] = l.compileGroup(spec)
		case *model.AttachmentSpec:
			l.attachments[name] = spec
			l.extraPrefixes = append(l.extraPrefixes, spec.AllowedPrefixes()...)
		case *model.RouteSpec:
			if !spec.Blackhole && !spec.IsTierRoute() {
				l.extraPrefixes = append(l.extraPrefixes, spec.Destination)
			}
		}
	}
	return l
}

func (l *linter) addWarning(r *model.Resource, field, problem, fix string) {
	l.warnings = append(l.warnings, r.FieldWarning(field, problem, fix))
}

// checkFreeAddresses warns if at most a tenth of a tier's addresses are free.
func (l *linter) checkFreeAddresses(r *model.Resource, spec *model.TierSpec, usage UsageFunc) {
	for _, f := range traffic.Families() {
		var size uint64
		for _, p := range spec.CIDRs {
			if iputil.FamilyOf(p.Addr()) != f {
				continue
			}
			size += spec.Pool(p).Size()
		}

		taken := usage(r.Metadata.Name, f)
		free := size - min(taken, size)
		if size > 0 && free <= size/10 {
			problem := fmt.Sprintf("running out of %s addresses: %d of %d are free", familyName(f), free, size)
			l.addWarning(r, "spec.cidrs", problem, "add a CIDR to the tier")
		}
	}
}

// analyzedACL is an ACL with the match conditions of its rules.
type analyzedACL struct {
	resource *model.Resource
	spec     *model.ACLSpec
	traffic  []traffic.Set   // by rule index
	remotes  []*netipx.IPSet // by rule index; nil matches any address
	// classes divides the remote addresses into sets that the rules treat alike.
	classes map[model.Direction][]reach.RemoteClass
}

func (l *linter) checkACL(ctx context.Context, r *model.Resource, spec *model.ACLSpec) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	tiers := l.tiersByACL[r.Metadata.Name]
	if len(tiers) == 0 {
		l.addWarning(r, "metadata.name", UnusedACL, "set it as spec.acl of a tier, or delete it")
	}

	acl := &analyzedACL{resource: r, spec: spec, classes: map[model.Direction][]reach.RemoteClass{}}
	for _, rule := range spec.Rules {
		acl.traffic = append(acl.traffic, reach.RuleTraffic(rule))
		acl.remotes = append(acl.remotes, l.resolveRemotes(rule))
	}
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		acl.classes[d] = l.policy.ClassifyRemotes(ctx, r.Metadata.Name, d)
	}

	usage := acl.computeUsage(ctx)
	for i := range spec.Rules {
		if err := ctx.Err(); err != nil {
			return err
		}
		switch usage[i] {
		case usedNever:
			l.reportUnusedRule(ctx, acl, i)
		case usedByFragments:
			l.checkShadowedDeny(ctx, acl, i)
		default:
			l.checkLateException(ctx, acl, i)
			l.checkIPv4OnlyDeny(ctx, acl, i, tiers)
		}
	}

	if err := l.checkRemotes(ctx, acl, tiers, usage); err != nil {
		return err
	}
	l.checkAllowOnly(r, spec, model.Ingress, spec.Defaults.Ingress)
	l.checkAllowOnly(r, spec, model.Egress, spec.Defaults.Egress)
	if len(tiers) > 0 {
		l.checkStatelessReplies(ctx, acl, tiers)
	}
	return nil
}

// resolveRemotes returns the remote addresses of an ACL's rule, or nil for any address.
func (l *linter) resolveRemotes(rule model.Rule) *netipx.IPSet {
	if !rule.HasRemote() {
		return nil
	}

	prefixes := slices.Clone(rule.CIDRs)
	for _, name := range rule.Tiers {
		prefixes = append(prefixes, l.tierPrefixes(name)...)
	}
	for _, name := range rule.AddressGroups {
		prefixes = append(prefixes, l.addressGroups[name]...)
	}
	return iputil.SetOf(prefixes)
}

// checkAllowOnly warns about a direction that has only allow rules and allows
// by default. The author probably expects all other traffic to be denied, as it
// is in CloudStack and AWS. Rules that log have an effect and are not reported.
func (l *linter) checkAllowOnly(r *model.Resource, spec *model.ACLSpec, direction model.Direction, byDefault model.Action) {
	denies := slices.ContainsFunc(spec.Rules, func(rule model.Rule) bool {
		return rule.Direction == direction && rule.Action != model.Allow
	})
	first := slices.IndexFunc(spec.Rules, func(rule model.Rule) bool { return rule.Direction == direction && rule.Log == "" })
	if byDefault != model.Allow || denies || first < 0 {
		return
	}

	l.addWarning(r, ruleField(first),
		fmt.Sprintf("%[1]s allow rules have no effect: the %[1]s default is allow and no rule denies", direction),
		fmt.Sprintf("set spec.defaults.%s to deny to allow only this traffic", direction))
}

func (l *linter) tierPrefixes(tier string) []netip.Prefix {
	if spec := l.tiers[tier]; spec != nil {
		return spec.CIDRs
	}
	return nil
}

// checkIPv4OnlyDeny warns if a rule blocks only IPv4 prefixes while a dual-stack tier allows the
// same traffic over IPv6.
func (l *linter) checkIPv4OnlyDeny(ctx context.Context, acl *analyzedACL, i int, tiers []string) {
	rule := acl.spec.Rules[i]
	namesPrefixes := len(rule.CIDRs)+len(rule.AddressGroups) > 0
	if rule.Action == model.Allow || !namesPrefixes || slices.ContainsFunc(acl.remotes[i].Prefixes(), isIPv6) {
		return
	}

	dualStack := slices.IndexFunc(tiers, func(tier string) bool {
		return slices.ContainsFunc(l.tierPrefixes(tier), isIPv6) && slices.ContainsFunc(l.tierPrefixes(tier), isIPv4)
	})
	ipv6 := acl.traffic[i].Only(traffic.IPv6)
	if dualStack < 0 || ipv6.Empty() || acl.hasIPv6Deny(i, ipv6) {
		return
	}

	// Find the part of the rule's traffic that is allowed for some IPv6 address.
	var open traffic.Set
	for _, class := range acl.classes[rule.Direction] {
		if ctx.Err() != nil {
			return
		}
		if class.Family == traffic.IPv6 {
			allowed := class.Rules.Spans(func(k int) bool { return acl.actionOf(k, rule.Direction) == model.Allow })
			open = open.Union(traffic.FromSpans(traffic.IPv6, allowed).Intersect(ipv6))
		}
	}

	if !open.Empty() {
		problem := fmt.Sprintf("rule blocks only IPv4: dual-stack tier %s still allows %s over IPv6",
			tiers[dualStack], open.Describe(traffic.All().Only(traffic.IPv6)))
		field := ".cidrs"
		if len(rule.CIDRs) == 0 {
			field = ".addressGroups"
		}
		l.addWarning(acl.resource, ruleField(i)+field, problem, "add IPv6 prefixes, such as ::/0")
	}
}

// hasIPv6Deny reports whether a rule other than i blocks the given traffic for IPv6 prefixes.
func (acl *analyzedACL) hasIPv6Deny(i int, ipv6 traffic.Set) bool {
	for k, other := range acl.spec.Rules {
		isOtherDeny := k != i && other.Direction == acl.spec.Rules[i].Direction && other.Action != model.Allow
		if !isOtherDeny || acl.remotes[k] == nil {
			continue
		}
		if slices.ContainsFunc(acl.remotes[k].Prefixes(), isIPv6) && ipv6.Minus(acl.traffic[k]).Empty() {
			return true
		}
	}
	return false
}

func (acl *analyzedACL) actionOf(rule int, d model.Direction) model.Action {
	switch {
	case rule != reach.DefaultRule:
		return acl.spec.Rules[rule].Action
	case d == model.Egress:
		return acl.spec.Defaults.Egress
	}
	return acl.spec.Defaults.Ingress
}

// checkStatelessReplies warns if a stateless ACL allows requests but drops their replies.
func (l *linter) checkStatelessReplies(ctx context.Context, acl *analyzedACL, tiers []string) {
	var possible traffic.Set // all traffic of the tiers' address families
	for _, tier := range tiers {
		for _, p := range l.tierPrefixes(tier) {
			possible = possible.Union(traffic.All().Only(iputil.FamilyOf(p.Addr())))
		}
	}

	reverse := map[model.Direction]model.Direction{model.Ingress: model.Egress, model.Egress: model.Ingress}
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		splits := l.policy.SplitByReplies(ctx, acl.resource.Metadata.Name, d, acl.classes[d])
		for i := reach.DefaultRule; i < len(acl.spec.Rules); i++ {
			if ctx.Err() != nil {
				return
			}
			dropped := splits[i].Dropped.Intersect(possible)
			if dropped.Empty() {
				continue
			}

			qualifier := ""
			if !dropped.Intersect(splits[i].Allowed).Empty() {
				qualifier = " for some addresses"
			}
			path := "spec.defaults." + string(d)
			if i != reach.DefaultRule {
				path = ruleField(i)
			}
			requests := dropped.Describe(possible.Intersect(reach.TrafficWithReplies()))
			l.addWarning(acl.resource, path, fmt.Sprintf("stateless ACL allows %s but drops the replies%s", requests, qualifier),
				fmt.Sprintf("add an %s rule for the replies, or make the ACL stateful", reverse[d]))
		}
	}
}

func isIPv4(p netip.Prefix) bool { return p.Addr().Is4() }
func isIPv6(p netip.Prefix) bool { return p.Addr().Is6() }

func sameFamily(p, q netip.Prefix) bool { return isIPv4(p) == isIPv4(q) }

func familyName(f traffic.Family) string {
	if f == traffic.IPv4 {
		return "IPv4"
	}
	return "IPv6"
}

// joinWords joins two or more words as in "a, b and c". It abbreviates long lists.
func joinWords(words []string) string {
	const limit = 5
	if len(words) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(words[:limit], ", "), len(words)-limit)
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

func ruleField(rule int) string { return fmt.Sprintf("spec.rules[%d]", rule) }
