package api

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// EndpointKind is the type of an Endpoint.
type EndpointKind string

// The kinds of endpoints.
const (
	EndpointTier       EndpointKind = "tier"
	EndpointAttachment EndpointKind = "attachment"
	EndpointOutside    EndpointKind = "outside" // all addresses that are in no tier
	EndpointAddress    EndpointKind = "address" // the name is an IP address
)

// Endpoint is a source or destination of traffic.
type Endpoint struct {
	Kind EndpointKind `json:"kind"`
	Name string       `json:"name,omitempty"` // empty for outside
}

// ParseEndpoint parses outside, an IP address, tier/NAME, attachment/NAME or NAME. The last form
// leaves Kind empty.
func ParseEndpoint(text string) (Endpoint, error) {
	const forms = "NAME, tier/NAME, attachment/NAME, an IP address or outside"
	if addr, err := netip.ParseAddr(text); err == nil {
		return Endpoint{EndpointAddress, addr.WithZone("").Unmap().String()}, nil
	}
	kind, name, ok := model.SplitEndpoint(text)
	if !ok {
		return Endpoint{}, fmt.Errorf("invalid endpoint %q: must be %s", text, forms)
	}
	return Endpoint{EndpointKind(kind), name}, nil
}

// String returns the endpoint's name. It includes the kind only for a resource
// that is named "outside".
func (e Endpoint) String() string {
	if e.Kind == EndpointOutside || e.Name == string(EndpointOutside) {
		return e.Reference()
	}
	return e.Name
}

// Reference returns the text that ParseEndpoint parses to e.
func (e Endpoint) Reference() string {
	switch e.Kind {
	case EndpointOutside:
		return string(EndpointOutside)
	case "", EndpointAddress:
		return e.Name
	}
	return string(e.Kind) + "/" + e.Name
}

// Addresses is the set of addresses that are in In and not in Except.
type Addresses struct {
	In     []netip.Prefix `json:"in"`
	Except []netip.Prefix `json:"except,omitempty"`
}

// String returns a text such as "10.1.0.0/24, 10.2.0.0/24 (except 10.1.0.7)".
func (a Addresses) String() string {
	text := joinPrefixes(a.In)
	if len(a.Except) > 0 {
		text += " (except " + joinPrefixes(a.Except) + ")"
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

// formatTraffic appends the source and destination addresses and the NAT, if any, to text.
func formatTraffic(text string, from, to *Addresses, via string) string {
	if from != nil {
		text += " from " + from.String()
	}
	if to != nil {
		text += " to " + to.String()
	}
	if via != "" {
		text += " via " + via
	}
	return text
}
