package auth

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// CanViewResource reports whether the principal may view a resource. An external network is visible
// if it admits a VPC that the principal could view, whether or not that VPC exists. A closed network is visible
// only to an admin of all VPCs. r has no Spec if its record is corrupt.
func (p Principal) CanViewResource(r *model.Resource) bool {
	if network, ok := r.Spec.(*model.ExternalNetworkSpec); ok && network.IsClosed() {
		return p.HasGlobalRole(Admin)
	}
	if r.Kind == model.KindExternalNetwork && !p.HasGlobalRole(Viewer) {
		spec, ok := r.Spec.(*model.ExternalNetworkSpec)
		if !ok {
			return false
		}
		admitsAllVPCs := spec.VPCs == nil
		if !admitsAllVPCs && len(p.narrowPatterns(spec.VPCs)) == 0 {
			return false
		}
	}
	return p.CanView(r.Scope())
}

// redactedPlugError replaces a plug error, which can name the routes of a host and the attachments of other VPCs.
const redactedPlugError = "the agent reports an error or does not answer; ask an operator for the details"

// Redact converts an object to a document that omits the VPCs and hosts that the principal may not view. It
// does not check access to the object itself.
func (p Principal) Redact(o *api.Object) model.Document {
	r := o.Resource
	if network := specOf[model.ExternalNetworkSpec](r); network.VPCs != nil && !p.HasGlobalRole(Viewer) {
		network.VPCs = p.narrowPatterns(network.VPCs)
		// The document's version is a hash, which must cover only the narrowed list too. Otherwise a tenant
		// could guess a hidden name, and compare the hashes.
		r = r.WithSpec(&network)
	}

	d := model.NewStoredDocument(r, o.Status)
	if offering, ok := o.Status.(*model.OfferingStatus); ok {
		visible := slices.DeleteFunc(slices.Clone(offering.UsedBy), func(vpc string) bool { return !p.CanView(vpc) })
		d.Status = &model.OfferingStatus{UsedBy: visible}
	}
	if network, ok := o.Status.(*model.ExternalNetworkStatus); ok && !p.HasGlobalRole(Viewer) {
		withoutHosts := *network
		withoutHosts.Uplinks = nil
		d.Status = &withoutHosts
	}
	if attachment, ok := o.Status.(*model.AttachmentStatus); ok && attachment.PlugError != "" && !p.HasGlobalRole(Viewer) {
		withoutDetails := *attachment
		withoutDetails.PlugError = redactedPlugError
		d.Status = &withoutDetails
	}
	return d
}

// narrowPatterns returns the part of an external network's spec.vpcs that concerns the principal. For example,
// of ["shop-*", "bank"], a principal with the VPC "shop-1" sees ["shop-1"], and one with the pattern "s*" sees
// ["shop-*"]. The result is never nil, which would mean all VPCs.
func (p Principal) narrowPatterns(patterns []string) []string {
	visible := []string{}
	for _, own := range p.VPCs {
		for _, pattern := range patterns {
			switch literal := isResourceName(own); {
			case literal && matchesPattern(pattern, own):
				visible = append(visible, own)
			case !literal && patternsOverlap(own, pattern):
				visible = append(visible, pattern)
			}
		}
	}

	slices.Sort(visible)
	return slices.Compact(visible)
}

func matchesPattern(pattern, name string) bool {
	matches, _ := path.Match(pattern, name) // an invalid pattern matches nothing
	return matches
}

// patternTerm matches a character class or one other character of a path.Match pattern.
var patternTerm = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\[[^]]*]|.`) })

// patternsOverlap reports whether some name matches both patterns. For example, "shop-*" and "*-dev" both
// match "shop-dev".
func patternsOverlap(first, second string) bool {
	const nameCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-"

	// Split each pattern into its terms. An empty term marks the end.
	a := append(patternTerm().FindAllString(first, -1), "")
	b := append(patternTerm().FindAllString(second, -1), "")

	// overlapFrom reports whether some text matches both a[i:] and b[j:]. A pair that was visited before has
	// failed, because a success ends the search.
	visited := map[[2]int]bool{}
	var overlapFrom func(i, j int) bool
	overlapFrom = func(i, j int) bool {
		if i == len(a) || j == len(b) || visited[[2]int{i, j}] {
			return false
		}
		visited[[2]int{i, j}] = true

		if a[i] == "*" || b[j] == "*" { // the star ends here, or covers the other pattern's term
			return overlapFrom(i+1, j) || overlapFrom(i, j+1)
		}
		if a[i] == "" && b[j] == "" {
			return true
		}
		inBoth := func(c rune) bool { return matchesPattern(a[i], string(c)) && matchesPattern(b[j], string(c)) }
		return strings.ContainsFunc(nameCharacters, inBoth) && overlapFrom(i+1, j+1)
	}
	return overlapFrom(0, 0)
}
