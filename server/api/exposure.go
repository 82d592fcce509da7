package api

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ExposureReport lists the traffic from external networks that reaches guests.
type ExposureReport struct {
	Items       []Exposure       `json:"items"`                 // sorted by VPC, network and address
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty"` // warnings
}

// Exposure is traffic from an external network that reaches one attachment or a routed tier.
type Exposure struct {
	VPC     string `json:"vpc"`
	Network string `json:"network"`
	// Address is the destination that clients use: an IP address, or a CIDR of a routed tier.
	Address string `json:"address"`
	Traffic string `json:"traffic"` // as clients send it
	// Sources is nil if all sources that the public gateway accepts are allowed.
	Sources *Addresses `json:"sources,omitempty"`
	// Kind and Name identify the FloatingIP, PortForward or LoadBalancer, or the Gateway of a routed tier.
	Kind model.Kind `json:"kind"`
	Name string     `json:"name"`

	Tier          string     `json:"tier"`
	Attachment    string     `json:"attachment,omitempty"`   // empty for a routed tier
	TargetAddress netip.Addr `json:"targetAddress,omitzero"` // invalid for a routed tier
	TargetTraffic string     `json:"targetTraffic"`          // as the guest receives it
	// Groups selects the members of a routed tier; see Endpoint.Groups.
	Groups string `json:"groups,omitempty"`
	// Destinations is set if a plan affects only some addresses of a routed tier.
	Destinations *Addresses `json:"destinations,omitempty"`
	// Rule and GroupRule are the matching ingress rules of the ACL and, for a member, of a security group.
	// For traffic that a plan closes, only the one that blocks it is set, or neither if the path is removed.
	Rule      *Decision `json:"rule,omitempty"`
	GroupRule *Decision `json:"groupRule,omitempty"`
	Replies   string    `json:"replies,omitempty"` // see ReachPart.Replies
	// Packets holds the packets as clients send them. From and To are not nil unless it was decoded.
	Packets PacketSet `json:"-"`
}

// Locate sets the file positions of the rules. find may return nil.
func (e *Exposure) Locate(find func(model.ID) *model.Resource) {
	for _, d := range []*Decision{e.Rule, e.GroupRule} {
		if d != nil {
			d.Locate(find(d.ID(e.VPC)))
		}
	}
}

// AsChange describes the exposure as traffic from outside to its tier, which an Opening can cover.
func (e *Exposure) AsChange() ReachChange {
	c := ReachChange{
		FromEndpoint: Endpoint{Kind: EndpointOutside}, ToEndpoint: Endpoint{Kind: EndpointTier, Name: e.Tier, Groups: e.Groups},
		Traffic: e.TargetTraffic, From: e.Sources, To: e.Destinations, Outside: true, Replies: e.Replies,
		Via: fmt.Sprintf("%s %s (%s)", e.Kind, e.Name, e.Address), By: ListDecisions(e.Rule, e.GroupRule),
	}
	family := traffic.IPv4
	if strings.Contains(e.Address, ":") {
		family = traffic.IPv6
	}
	if set, err := traffic.Parse(e.TargetTraffic); err == nil { // otherwise no Opening covers the change
		c.Packets.Traffic, c.Possible = set.Only(family), traffic.All().Only(family)
	}
	if e.Attachment != "" {
		c.Via = fmt.Sprintf("%s %s (%s %s to %s)", e.Kind, e.Name, e.Address, e.Traffic, e.Attachment)
	}
	return c
}

// ExposureDifference lists the exposure that a change adds and removes.
type ExposureDifference struct {
	Opens  []Exposure `json:"opens,omitempty"`
	Closes []Exposure `json:"closes,omitempty"`
}

// Empty reports whether the exposure is unchanged.
func (d ExposureDifference) Empty() bool { return len(d.Opens)+len(d.Closes) == 0 }

// String returns one line per change: "+" for Opens and "-" for Closes.
func (d ExposureDifference) String() string {
	var text []byte
	for _, e := range d.Opens {
		text = fmt.Appendln(text, "+", e.AsChange())
	}
	for _, e := range d.Closes {
		text = fmt.Appendln(text, "-", e.AsChange())
	}
	return string(text)
}
