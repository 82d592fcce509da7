package model

import (
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ExpectationSpec is the spec of an Expectation: what the lists of its VPC are
// meant to let pass, or to stop. It changes no packet's way.
type ExpectationSpec struct {
	From        string      `json:"from" doc:"where the traffic comes from: a tier or an attachment (NAME, tier/NAME, attachment/NAME), an address, or outside"`
	To          string      `json:"to" doc:"where it goes, in the same form"`
	Traffic     traffic.Set `json:"traffic" doc:"what it is, such as tcp/5432 or \"tcp 8080, 8443; icmp echo\"; default all"`
	Expect      Action      `json:"expect" doc:"allow: all of the traffic passes between all addresses of the ends; deny: none of it"`
	Description string      `json:"description,omitempty" doc:"one line of text"`
}

// The words for ends of traffic.
const (
	endOutside    = "outside"
	endTier       = "tier"
	endAttachment = "attachment"
)

func (s *ExpectationSpec) setDefaults() { s.Traffic = traffic.All() }

func (s *ExpectationSpec) complete(*Resource) {
	for _, end := range []*string{&s.From, &s.To} {
		if addr, err := netip.ParseAddr(*end); err == nil {
			*end = addr.String()
		}
	}
}

func (s *ExpectationSpec) check(c *checker) {
	c.required("spec.from", s.From, endSyntax)
	c.required("spec.to", s.To, endSyntax)
	if s.From == s.To && s.From != "" && !isTier(s.From) {
		c.fault("spec.to", quote(s.To)+" is where the traffic comes from", "name two ends")
	}
	if s.Traffic.Empty() {
		c.fault("spec.traffic", "is no traffic", "give some, such as tcp/443, or remove it for all")
	}
	c.checkSize("spec.traffic", len(s.Traffic.String()), MaxTrafficBytes, "bytes")
	switch s.Expect {
	case Allow, Deny:
	case "":
		c.fault("spec.expect", "is missing", "allow or deny")
	default:
		c.fault("spec.expect", quote(string(s.Expect))+" is no expectation", "allow or deny")
	}
	c.optional("spec.description", s.Description, sentence)
}

// isTier tells whether an end may be a tier, within which there is traffic.
func isTier(end string) bool {
	kind, _, ok := SplitEnd(end)
	_, err := netip.ParseAddr(end)
	return ok && err != nil && (kind == endTier || kind == "")
}

func endSyntax(text string) *fault {
	if addr, err := netip.ParseAddr(text); err == nil {
		if addr.Zone() != "" || addr.Is4In6() {
			return &fault{quote(text) + " is not an address of a guest", "write an IPv4 or IPv6 address without a zone"}
		}
		if prefixOf(Unrouted(), addr) >= 0 {
			return &fault{quote(text) + " is an address that no router forwards", "write the address of a host"}
		}
		return nil
	}
	kind, name, ok := SplitEnd(text)
	if !ok {
		return &fault{quote(text) + " is no end of traffic", "one of NAME, tier/NAME, attachment/NAME, an address, outside"}
	}
	if kind == endOutside {
		return nil
	}
	return dnsLabel(name)
}

// SplitEnd reads what names one end of traffic: outside, tier/NAME,
// attachment/NAME, or NAME alone, which leaves the kind open.
func SplitEnd(text string) (kind, name string, ok bool) {
	kind, name, named := strings.Cut(text, "/")
	switch {
	case text == endOutside:
		return endOutside, "", true
	case !named:
		kind, name = "", text
	case kind != endTier && kind != endAttachment:
		return "", "", false
	}
	return kind, name, name != "" && !strings.ContainsAny(name, "/, ")
}

// refs resolves a bare name to the tier if that exists, and otherwise to the attachment.
func (s *ExpectationSpec) refs(r *Resource) (refs []Ref) {
	for _, endpoint := range []struct{ field, text string }{{"spec.from", s.From}, {"spec.to", s.To}} {
		kind, name, ok := SplitEnd(endpoint.text)
		if _, err := netip.ParseAddr(endpoint.text); err == nil || !ok {
			continue
		}
		tier := Ref{To: r.sibling(KindTier, name), Field: endpoint.field}
		attachment := Ref{To: r.sibling(KindAttachment, name), Field: endpoint.field}
		switch kind {
		case endTier:
			refs = append(refs, tier)
		case endAttachment:
			refs = append(refs, attachment)
		case "":
			tier.Optional, attachment.ShadowedBy = true, tier.To
			refs = append(refs, tier, attachment)
		}
	}
	return refs
}

func (s *ExpectationSpec) validate(*Validator, *Resource) {}
