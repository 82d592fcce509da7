package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Difference lists the traffic that a change opens and closes. It omits traffic
// within a tier that no security group filters before or after the change.
type Difference struct {
	Opens    []ReachChange      `json:"opens" doc:"Traffic that is allowed only after the change."`
	Closes   []ReachChange      `json:"closes" doc:"Traffic that is allowed only before the change."`
	Replies  []ReachChange      `json:"replies" doc:"Traffic that stays allowed, but whose replies are treated differently."`
	Exposure ExposureDifference `json:"exposure,omitzero" doc:"Change in the traffic that external networks can send to guests."`
	Notes    []string           `json:"notes,omitempty" doc:"Remarks on the result. They summarize the entries with newGuestsOnly, and name the Routes with tiers that restrict opened traffic."`
}

// Empty reports whether reachability and exposure are unchanged.
func (d *Difference) Empty() bool {
	return len(d.Opens)+len(d.Closes)+len(d.Replies) == 0 && d.Exposure.Empty()
}

// Locate sets the file positions of all decisions. find may return nil.
func (d *Difference) Locate(vpc string, find func(model.ID) *model.Resource) {
	for _, e := range slices.Concat(d.Exposure.Opens, d.Exposure.Closes) {
		e.Locate(find)
	}
	for _, c := range slices.Concat(d.Opens, d.Closes, d.Replies) {
		for i := range c.By {
			c.By[i].Locate(find(c.By[i].ID(vpc)))
		}
	}
}

// Uncovered returns the new exposure and opened traffic that the allowed openings do not cover.
func (d *Difference) Uncovered(allowed []Opening) []ReachChange {
	var exposed, out []ReachChange
	for _, e := range d.Exposure.Opens {
		exposed = append(exposed, e.AsChange())
	}
	for _, c := range append(exposed, d.Opens...) {
		set := c.Packets.Traffic
		possible := c.Possible
		var err error
		if set.Empty() { // decoded from JSON
			set, err = traffic.Parse(c.Traffic)
			possible = traffic.All()
		}
		rest := set
		for _, o := range allowed {
			if o.From.Contains(c.FromEndpoint) && o.To.Contains(c.ToEndpoint) {
				rest = rest.Minus(o.Traffic)
			}
		}
		if err == nil && rest.Empty() {
			continue
		}
		if !rest.Equal(set) {
			c.Packets.Traffic = rest
			c.Traffic = rest.Describe(possible)
			c.Protocols.Set = c.Protocols.Intersect(rest)
		}
		out = append(out, c)
	}
	return out
}

// ReachChange is traffic that is treated differently after a change.
type ReachChange struct {
	FromEndpoint  Endpoint   `json:"from" doc:"Source of the traffic."`
	ToEndpoint    Endpoint   `json:"to" doc:"Destination of the traffic."`
	Traffic       string     `json:"traffic" doc:"Protocols and ports, such as 'tcp 80, 443; icmp echo'."`
	Protocols     Protocols  `json:"protocols" doc:"The same traffic as lists of protocols and port ranges."`
	From          *Addresses `json:"fromAddresses,omitempty" doc:"Source addresses. Absent for all addresses of the endpoint."`
	To            *Addresses `json:"toAddresses,omitempty" doc:"Destination addresses. Absent for all addresses of the endpoint."`
	Via           string     `json:"via,omitempty" doc:"The destination NAT that the traffic passes, the gateway whose routes or NAT change, or the VPC's resolver if that forwards the queries of all guests of the tier."`
	Outside       bool       `json:"outside,omitempty" doc:"True if one endpoint is outside the VPC."`
	By            []Decision `json:"by,omitempty" doc:"Rules that match after the change, on the sides that blocked the traffic before or block it now. Absent if an endpoint is deleted."`
	Replies       string     `json:"replies,omitempty" doc:"Absent if replies are allowed. Otherwise dropped, or the source ports that get replies, as in 'to ports 1024-65535'."`
	ForgedBy      string     `json:"forgedBy,omitempty" doc:"Up to five attachments of the source that have no port security, as in 'web-1, web-2'. Set for opened traffic, if all of it needs a forged IP or MAC address."`
	NewGuestsOnly bool       `json:"newGuestsOnly,omitempty" doc:"True if this concerns no existing guest. Either an endpoint is a tier without groups, and all guests of that tier have security groups, or the traffic closes for an address that was free."`
	Packets       PacketSet  `json:"-"`
	// Possible is all traffic of the address families that both endpoints have.
	Possible traffic.Set `json:"-"`
}

// Summary returns a text such as "app -> db tcp 3306".
func (c ReachChange) Summary() string {
	return fmt.Sprintf("%s -> %s %s", c.FromEndpoint, c.ToEndpoint, c.DescribeTraffic())
}

// DescribeTraffic returns the summary without the endpoints, such as "tcp 22 from 10.1.0.0/25".
func (c ReachChange) DescribeTraffic() string {
	return formatTraffic(c.Traffic, c.From, c.To, c.Via, joinRanges)
}

// String returns the summary, followed by the rules and the treatment of replies.
// For forged traffic, it has ForgedBy in place of the source and its addresses.
func (c ReachChange) String() string {
	text := c.Summary()
	if c.ForgedBy != "" {
		subject := c.ForgedBy
		if strings.Contains(subject, ",") {
			subject = "these guests"
		}
		text = fmt.Sprintf("%s -> %s %s (%s can forge any address: port security is off)",
			c.ForgedBy, c.ToEndpoint, formatTraffic(c.Traffic, nil, c.To, c.Via, joinRanges), subject)
	}
	if len(c.By) > 0 {
		text += "   by " + JoinDecisions(c.By)
	}
	if c.Replies != "" {
		text += ", replies " + c.Replies
	}
	return text
}

// Opening is traffic that a change may open, between all addresses of two endpoints.
type Opening struct {
	From, To Endpoint
	Traffic  traffic.Set
}

// ParseOpening parses FROM -> TO TRAFFIC, such as "app -> db tcp 3306" or
// "outside -> web tcp 80, 443; icmp echo".
func ParseOpening(text string) (Opening, error) {
	var o Opening
	from, rest, hasArrow := strings.Cut(text, "->")
	to, trafficText, hasTraffic := strings.Cut(strings.TrimSpace(rest), " ")
	if !hasArrow || !hasTraffic {
		return o, fmt.Errorf("invalid opening %q: must be FROM -> TO TRAFFIC, such as 'app -> db tcp 3306'", text)
	}
	var err error
	if o.From, err = parseOpeningEndpoint(strings.TrimSpace(from)); err != nil {
		return o, err
	}
	if o.To, err = parseOpeningEndpoint(to); err != nil {
		return o, err
	}
	o.Traffic, err = traffic.Parse(trafficText)
	return o, err
}

func parseOpeningEndpoint(text string) (Endpoint, error) {
	e, err := ParseEndpoint(text)
	switch {
	case err != nil:
		return e, err
	case e.Kind == EndpointAttachment || e.Kind == EndpointAddress:
		return e, fmt.Errorf("invalid endpoint %q: must be a tier, a peer or outside", text)
	case e.Kind == "":
		e.Kind = EndpointTier
	}
	return e, nil
}

// String returns the text that ParseOpening parses to o.
func (o Opening) String() string { return fmt.Sprintf("%s -> %s %s", o.From, o.To, o.Traffic) }
