package api

import (
	"fmt"
	"slices"

	"go4.org/netipx"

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
	Lines    []ChangeLine       `json:"lines,omitempty" doc:"opens, closes and replies for people to read: merged, with the most dangerous first, and without the entries that have newGuestsOnly. Not covered by the compatibility promise: it can change in any release."`
	Notes    []string           `json:"notes,omitempty" doc:"Remarks on the result. For example, they name the Routes with tiers that restrict opened traffic."`

	// ClosingClasses and OpeningClasses are the input for merging Closes and Opens into Lines. For example, a line
	// may say "app" instead of "app[web]" only if it is true for each class of that tier in the list.
	// A server does not send them.
	ClosingClasses []Class `json:"-"`
	OpeningClasses []Class `json:"-"`
	// Peers is such an input too. It lets a line say "peer/ops" instead of listing the addresses of that peer.
	Peers map[Endpoint]PeerAddresses `json:"-"`
}

// PeerAddresses describes parts of the addresses that a peer has as a source and as a destination.
type PeerAddresses struct{ Sources, Destinations AddressDescriber }

// AddressDescriber describes some addresses of an endpoint.
type AddressDescriber interface {
	// Describe returns nil if the addresses are all of the endpoint.
	Describe(addrs *netipx.IPSet) *Addresses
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

	locate := func(decisions []Decision) {
		for i := range decisions {
			decisions[i].Locate(find(decisions[i].ID(vpc)))
		}
	}
	for _, c := range slices.Concat(d.Opens, d.Closes, d.Replies) {
		locate(c.By)
	}
	for _, line := range slices.Concat(d.Exposure.Lines, d.Lines) {
		locate(line.By)
	}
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
	NewGuestsOnly bool       `json:"newGuestsOnly,omitempty" doc:"True if this concerns no existing guest: an endpoint is all addresses of a tier without groups, and all guests of that tier have security groups."`
	Packets       PacketSet  `json:"-"`
	// Forgers has all the names of which ForgedBy has the first few.
	Forgers []string `json:"-"`
	// Possible is all traffic of the address families that both endpoints have.
	Possible traffic.Set `json:"-"`
	// Exposure is set if the change stands for an exposure.
	Exposure *Exposure `json:"-"`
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
func (c ReachChange) String() string {
	text := c.Summary()
	if len(c.By) > 0 {
		text += "   by " + JoinDecisions(c.By)
	}
	if c.Replies != "" {
		text += ", replies " + c.Replies
	}
	return text
}
