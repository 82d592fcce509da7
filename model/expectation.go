package model

import (
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ExpectationSpec is the spec of an Expectation: an assertion that the VPC allows or denies some
// traffic. It does not affect forwarding.
type ExpectationSpec struct {
	From    string      `json:"from" doc:"Source of the traffic: tier/NAME, attachment/NAME, NAME (a tier, or else an attachment), group/NAME (each present and future member of a security group), an IP address, or outside. Required."`
	To      string      `json:"to" doc:"Destination of the traffic, in the same format as from. Required."`
	Traffic traffic.Set `json:"traffic,omitzero" output:"always" absent:"all traffic" doc:"Protocols and ports, such as 'tcp/5432' or 'tcp 8080, 8443; icmp echo'. Default: all."`
	Expect  Action      `json:"expect" enum:"allow,deny" doc:"Either allow (all of the traffic must pass between all addresses of the endpoints) or deny (none of it may pass). Ingress rules are enough to satisfy deny. The verdict then names the exceptions for two guests that both send. Required."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate

// The kinds of endpoints.
const (
	endpointOutside    = "outside"
	endpointTier       = "tier"
	endpointAttachment = "attachment"
	endpointGroup      = "group"
)

func (s *ExpectationSpec) setDefaults() { s.Traffic = traffic.All() }

func (s *ExpectationSpec) normalize(*Resource) {
	for _, endpoint := range []*string{&s.From, &s.To} {
		if addr, err := netip.ParseAddr(*endpoint); err == nil {
			*endpoint = addr.String()
		}
	}
}

func (s *ExpectationSpec) checkFields(c *checker) {
	c.checkRequired("spec.from", s.From, checkEndpoint)
	c.checkRequired("spec.to", s.To, checkEndpoint)

	if s.From == s.To && s.From != "" && !mayHaveSeveralGuests(s.From) {
		c.reject("spec.to", "must differ from spec.from", "use two different endpoints")
	}

	if s.Traffic.Empty() {
		c.reject("spec.traffic", "matches no traffic", "use a value such as tcp/443, or remove the field to match all traffic")
	}
	c.checkSize("spec.traffic", len(s.Traffic.String()), MaxTrafficBytes, "bytes")

	switch s.Expect {
	case Allow, Deny:
	case "":
		c.reject("spec.expect", "is required", "use allow or deny")
	default:
		c.reject("spec.expect", "unsupported value "+diag.Quote(string(s.Expect)), "use allow or deny")
	}
}

// ExpectationsRef returns the reference whose index lists the expectations of a VPC.
func ExpectationsRef(vpc string) Ref { return Ref{To: VPCID(vpc), Index: IndexOf(KindExpectation)} }

// ListExpectedAddresses returns the endpoints of an Expectation that are IP addresses. Only those can
// be in a peer. r may be nil or of another kind.
func ListExpectedAddresses(r *Resource) (addresses []netip.Addr) {
	if r == nil || r.Kind != KindExpectation {
		return nil
	}
	spec := r.Spec.(*ExpectationSpec)
	for _, endpoint := range []string{spec.From, spec.To} {
		if addr, err := netip.ParseAddr(endpoint); err == nil {
			addresses = append(addresses, addr)
		}
	}
	return addresses
}

// NamesGroup reports whether the source or the destination is a security group.
func (s *ExpectationSpec) NamesGroup() bool {
	_, isFromGroup := CutGroupEndpoint(s.From)
	_, isToGroup := CutGroupEndpoint(s.To)
	return isFromGroup || isToGroup
}

// CutGroupEndpoint returns the name in "group/NAME", and whether the endpoint has that form.
// Only an expectation can name a security group.
func CutGroupEndpoint(text string) (name string, isGroup bool) {
	return strings.CutPrefix(text, endpointGroup+"/")
}

// mayHaveSeveralGuests reports whether the endpoint can refer to a tier or a security group. Only
// those can be both source and destination.
func mayHaveSeveralGuests(endpoint string) bool {
	if _, isGroup := CutGroupEndpoint(endpoint); isGroup {
		return true
	}
	kind, _, ok := SplitEndpoint(endpoint)
	_, err := netip.ParseAddr(endpoint)
	isName := ok && err != nil
	mayBeTier := kind == endpointTier || kind == ""
	return isName && mayBeTier
}

func checkEndpoint(text string) error {
	if addr, err := netip.ParseAddr(text); err == nil {
		if addr.Zone() != "" || addr.Is4In6() {
			return diag.NewError("invalid endpoint address "+diag.Quote(text), "use an address that has no zone and is not IPv4-mapped")
		}
		if iputil.ContainsAddr(UnroutablePrefixes(), addr) {
			return diag.NewError(diag.Quote(text)+" is not a routable address", "use the unicast address of a host")
		}
		return nil
	}

	if name, isGroup := CutGroupEndpoint(text); isGroup {
		return syntax.DNSLabel(name)
	}

	kind, name, ok := SplitEndpoint(text)
	if !ok || strings.Contains(name, "[") { // reports have the form TIER[GROUPS]
		return diag.NewError("invalid endpoint "+diag.Quote(text), "use NAME, tier/NAME, attachment/NAME, group/NAME, an IP address, or outside")
	}
	if kind == endpointOutside {
		return nil
	}
	return syntax.DNSLabel(name)
}

// SplitEndpoint parses "outside", "tier/NAME", "attachment/NAME" or "NAME". The kind is empty for a
// bare name. Callers must check for an IP address first, because it is parsed as a bare name.
func SplitEndpoint(text string) (kind, name string, ok bool) {
	kind, name, hasKind := strings.Cut(text, "/")
	switch {
	case text == endpointOutside:
		return endpointOutside, "", true
	case !hasKind:
		kind = ""
		name = text
	case kind != endpointTier && kind != endpointAttachment:
		return "", "", false
	}
	return kind, name, name != "" && !strings.ContainsAny(name, "/, ")
}

// refs resolves a bare name to the tier if that exists, and otherwise to the attachment.
func (s *ExpectationSpec) refs(r *Resource) (refs []Ref) {
	for _, endpoint := range []struct{ field, text string }{{"spec.from", s.From}, {"spec.to", s.To}} {
		if name, isGroup := CutGroupEndpoint(endpoint.text); isGroup {
			refs = append(refs, Ref{To: r.siblingID(KindSecurityGroup, name), Field: endpoint.field})
			continue
		}

		kind, name, ok := SplitEndpoint(endpoint.text)
		if _, err := netip.ParseAddr(endpoint.text); err == nil || !ok {
			continue
		}

		tier := Ref{To: r.siblingID(KindTier, name), Field: endpoint.field}
		attachment := Ref{To: r.siblingID(KindAttachment, name), Field: endpoint.field}
		switch kind {
		case endpointTier:
			refs = append(refs, tier)
		case endpointAttachment:
			refs = append(refs, attachment)
		case "":
			tier.Optional = true
			attachment.ShadowedBy = tier.To
			refs = append(refs, tier, attachment)
		}
	}
	return refs
}

func (s *ExpectationSpec) validateRelations(*Validator, *Resource) {}
