package api

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Opening is traffic that a change may open, from all addresses of each source to all addresses of each destination.
// A user lists openings in ChangeOptions, so that a change which opens anything else fails.
type Opening struct {
	From, To []Endpoint
	Traffic  traffic.Set
}

// destinationsAndTraffic splits a text such as "web, db[no groups] tcp 80, 443". The destinations end
// at the first space that neither follows a comma nor is in brackets.
var destinationsAndTraffic = regexp.MustCompile(`^((?:[^\s,\[]|,\s*|\[[^\]]*\])+)\s+(.+)$`)

// ParseOpening parses FROM -> TO TRAFFIC, such as "group/app -> db tcp 3306" or
// "outside -> web, mail tcp 80, 443; icmp echo". FROM and TO are the names of a ChangeLine.
func ParseOpening(text string) (Opening, error) {
	from, rest, _ := strings.Cut(text, "->")
	match := destinationsAndTraffic.FindStringSubmatch(strings.TrimSpace(rest))
	if match == nil {
		return Opening{}, fmt.Errorf("invalid opening %q: must be FROM -> TO TRAFFIC, such as 'app -> db tcp 3306'", text)
	}

	var o Opening
	var err error
	if o.From, err = parseOpeningEndpoints(from); err != nil {
		return o, err
	}
	if o.To, err = parseOpeningEndpoints(match[1]); err != nil {
		return o, err
	}
	o.Traffic, err = traffic.Parse(match[2])
	return o, err
}

func parseOpeningEndpoints(list string) (endpoints []Endpoint, err error) {
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		e, err := ParseEndpoint(text)
		if err != nil || e.Kind == EndpointAttachment || e.Kind == EndpointAddress {
			return nil, fmt.Errorf("invalid endpoint %q: must be a tier, TIER[GROUPS], group/NAME, peer/VPC or outside", text)
		}
		if e.Kind == "" {
			e.Kind = EndpointTier
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

// String returns the text that ParseOpening parses to o.
func (o Opening) String() string {
	join := func(endpoints []Endpoint) string {
		var names []string
		for _, e := range endpoints {
			names = append(names, e.String())
		}
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s -> %s %s", join(o.From), join(o.To), o.Traffic)
}

// containsEnds reports whether the opening includes the source and the destination of a change.
func (o Opening) containsEnds(c ReachChange) bool {
	containsSource := func(e Endpoint) bool {
		// In a result, "app" usually means only the guests without groups. But the resolver forwards for the
		// whole tier, so an opening for "app[no groups]" is not enough.
		if c.Via == ViaResolver {
			return e == c.FromEndpoint
		}
		return e.Contains(c.FromEndpoint)
	}
	containsDestination := func(e Endpoint) bool { return e.Contains(c.ToEndpoint) }
	return slices.ContainsFunc(o.From, containsSource) && slices.ContainsFunc(o.To, containsDestination)
}
