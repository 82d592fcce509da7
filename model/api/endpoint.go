package api

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// EndpointKind is the type of an Endpoint.
type EndpointKind string

// The kinds of endpoints.
const (
	EndpointTier       EndpointKind = "tier"
	EndpointAttachment EndpointKind = "attachment"
	EndpointOutside    EndpointKind = "outside" // all addresses that are in no tier, except the unused ones of the VPC
	EndpointAddress    EndpointKind = "address" // the name is an IP address
	EndpointPeer       EndpointKind = "peer"    // the name is a VPC, which stands for the prefixes that it offers
	EndpointGroup      EndpointKind = "group"   // all members of a security group; only in a query or an Opening
)

// GroupSeparator separates the names in Endpoint.Groups.
const GroupSeparator = "+"

// NoGroups is the value of Endpoint.Groups with which a query or an Opening selects only the addresses
// of a tier that no security group filters.
const NoGroups = "no groups"

// Endpoint is a source or destination of traffic.
type Endpoint struct {
	Kind EndpointKind `json:"kind" doc:"Type of the endpoint."`
	Name string       `json:"name,omitempty" doc:"Name of the tier, attachment or peer VPC, or an IP address. Absent for outside."`
	// Groups selects the attachments with exactly these security groups, such as "admin+web". The names are sorted.
	// If it is empty, a tier includes the members of security groups in a query, and excludes them in a result.
	Groups string `json:"groups,omitempty" doc:"Selects the attachments with exactly these security groups, such as admin+web. In a result, a tier without groups excludes the members of security groups."`
}

// ListGroups returns the names in Groups, for an endpoint of a result.
func (e Endpoint) ListGroups() []string {
	if e.Groups == "" {
		return nil
	}
	return strings.Split(e.Groups, GroupSeparator)
}

// Contains reports whether an endpoint of a query includes an endpoint of a result.
func (e Endpoint) Contains(other Endpoint) bool {
	switch {
	case e.Kind == EndpointGroup:
		return other.Kind == EndpointTier && slices.Contains(other.ListGroups(), e.Name)
	case e.Kind != other.Kind || e.Name != other.Name:
		return false
	case e.Groups == NoGroups:
		return other.Groups == ""
	}
	return e.Groups == "" || e.Groups == other.Groups
}

// Class is a part of a tier: the attachments that have exactly the same security groups, or else all other addresses.
type Class struct {
	Endpoint Endpoint `json:"endpoint" doc:"The tier and the security groups."`
	Members  int      `json:"members,omitempty" doc:"The number of enabled attachments. Absent for the class without security groups."`
}

// ParseEndpoint parses outside, an IP address, tier/NAME, TIER[GROUP+GROUP], attachment/NAME, group/NAME,
// peer/VPC or NAME. The last form leaves Kind empty.
func ParseEndpoint(text string) (Endpoint, error) {
	const forms = "NAME, tier/NAME, TIER[GROUPS], attachment/NAME, group/NAME, peer/VPC, an IP address or outside"
	if addr, err := netip.ParseAddr(text); err == nil {
		return Endpoint{Kind: EndpointAddress, Name: addr.WithZone("").Unmap().String()}, nil
	}

	for _, kind := range []EndpointKind{EndpointPeer, EndpointGroup} {
		name, hasKind := strings.CutPrefix(text, string(kind)+"/")
		if hasKind && name != "" && !strings.ContainsAny(name, "/, [") {
			return Endpoint{Kind: kind, Name: name}, nil
		}
	}

	base, groups, hasGroups := strings.Cut(text, "[")
	kind, name, ok := model.SplitEndpoint(base)
	e := Endpoint{Kind: EndpointKind(kind), Name: name}
	if hasGroups {
		groups, closed := strings.CutSuffix(groups, "]")
		canBeTier := e.Kind == "" || e.Kind == EndpointTier
		ok = ok && closed && groups != "" && canBeTier
		e.Kind = EndpointTier
		e.Groups = strings.Join(slices.Sorted(strings.SplitSeq(groups, GroupSeparator)), GroupSeparator)
	}
	if !ok {
		return Endpoint{}, fmt.Errorf("invalid endpoint %q: must be %s", text, forms)
	}
	return e, nil
}

// String returns the endpoint's name and groups. It includes the kind only for a peer, a security
// group, and a resource that is named "outside".
func (e Endpoint) String() string {
	if e.Kind == EndpointOutside || e.Kind == EndpointPeer || e.Kind == EndpointGroup || e.Name == string(EndpointOutside) {
		return e.Reference()
	}
	return appendGroups(e.Name, e.Groups)
}

// Reference returns the text that ParseEndpoint parses to e.
func (e Endpoint) Reference() string {
	switch e.Kind {
	case EndpointOutside:
		return string(EndpointOutside)
	case "", EndpointAddress:
		return e.Name
	}
	return string(e.Kind) + "/" + appendGroups(e.Name, e.Groups)
}

func appendGroups(name, groups string) string {
	if groups == "" {
		return name
	}
	return name + "[" + groups + "]"
}

// Addresses is the set of addresses that are in In and not in Except.
type Addresses struct {
	In     []netip.Prefix `json:"in" doc:"The included prefixes."`
	Except []netip.Prefix `json:"except,omitempty" doc:"Prefixes that are excluded from them."`
}

// String returns a text such as "10.1.0.0/24, 10.2.0.0/24 (except 10.1.0.7)".
func (a Addresses) String() string { return a.format(joinPrefixes) }

func (a Addresses) format(join func([]netip.Prefix) string) string {
	text := join(a.In)
	if len(a.Except) > 0 {
		text += " (except " + join(a.Except) + ")"
	}
	return text
}

func joinPrefixes(prefixes []netip.Prefix) string {
	texts := make([]string, len(prefixes))
	for i, p := range prefixes {
		texts[i] = p.String()
		if p.IsSingleIP() {
			texts[i] = p.Addr().String()
		}
	}
	return strings.Join(texts, ", ")
}

// minRangePrefixes is the number of adjacent prefixes from which a range is easier to read.
const minRangePrefixes = 4

// joinRanges is like joinPrefixes, but writes many adjacent prefixes as a range, such as "10.1.0.2-10.1.0.254".
func joinRanges(prefixes []netip.Prefix) string {
	var texts []string
	for len(prefixes) > 0 {
		// Count the leading prefixes that follow each other without a gap.
		n := 1
		for n < len(prefixes) && netipx.PrefixLastIP(prefixes[n-1]).Next() == prefixes[n].Addr() {
			n++
		}

		if n < minRangePrefixes {
			texts = append(texts, joinPrefixes(prefixes[:n]))
		} else {
			texts = append(texts, fmt.Sprintf("%s-%s", prefixes[0].Addr(), netipx.PrefixLastIP(prefixes[n-1])))
		}
		prefixes = prefixes[n:]
	}
	return strings.Join(texts, ", ")
}

// formatTraffic appends the source and destination addresses and the NAT, if any, to text.
func formatTraffic(text string, from, to *Addresses, via string, join func([]netip.Prefix) string) string {
	if from != nil {
		text += " from " + from.format(join)
	}
	if to != nil {
		text += " to " + to.format(join)
	}
	if via != "" {
		text += " via " + via
	}
	return text
}
