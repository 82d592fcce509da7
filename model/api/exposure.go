package api

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ExposureReport lists the traffic from external networks that reaches guests.
type ExposureReport struct {
	Items         []Exposure       `json:"items" doc:"The exposed traffic, sorted by VPC, network and address."`
	DNSForwarding []DNSForwarding  `json:"dnsForwarding,omitempty" doc:"The VPCs whose resolver forwards queries, sorted by name."`
	Diagnostics   diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the input or the stored resources."`
}

// DNSForwarding is a way out of a VPC that no rule closes: each guest can send names to these servers.
type DNSForwarding struct {
	VPC     string       `json:"vpc" doc:"Name of the VPC."`
	Servers []netip.Addr `json:"servers" doc:"The servers that receive the queries for names outside the VPC, whatever the ACLs and security groups say."`
}

// String returns the note with which reports mention the forwarding.
func (f DNSForwarding) String() string {
	servers := Addresses{In: iputil.HostPrefixes(f.Servers)}
	return fmt.Sprintf("the resolver of VPC %s forwards the DNS queries of all guests to %s, whatever the rules say", f.VPC, servers)
}

// Exposure is traffic from an external network that reaches one attachment or a routed tier.
type Exposure struct {
	VPC       string     `json:"vpc" doc:"Name of the VPC."`
	Network   string     `json:"network" doc:"Name of the external network."`
	Address   string     `json:"address" doc:"Destination that clients use: an IP address, or a CIDR of a routed tier."`
	Traffic   string     `json:"traffic" doc:"Protocols and ports as clients send them."`
	Protocols Protocols  `json:"protocols" doc:"The same traffic as lists of protocols and port ranges."`
	Sources   *Addresses `json:"sources,omitempty" doc:"Allowed sources. Absent if all sources that the public gateway accepts are allowed."`
	Kind      model.Kind `json:"kind" doc:"FloatingIP, PortForward, LoadBalancer, or Gateway for a routed tier."`
	Name      string     `json:"name" doc:"Name of that resource."`

	Tier            string     `json:"tier" doc:"Tier that receives the traffic."`
	Attachment      string     `json:"attachment,omitempty" doc:"Attachment that receives the traffic. Absent for a routed tier, unless it is a next hop."`
	TargetAddress   netip.Addr `json:"targetAddress,omitzero" doc:"Destination address after NAT. Absent for a routed tier."`
	TargetTraffic   string     `json:"targetTraffic" doc:"Protocols and ports as the guest receives them."`
	TargetProtocols Protocols  `json:"targetProtocols" doc:"targetTraffic as lists of protocols and port ranges."`

	// A Route with spec.tiers gives two kinds of entries: for its next hop, and for the guests behind the next hop.
	NextHopOf string `json:"nextHopOf,omitempty" doc:"Name of a Route, if the receiver is its next hop and gets the traffic for another guest."`
	Through   string `json:"through,omitempty" doc:"Name of a Route, if the traffic arrives only if the next hop of that Route forwards it."`

	// Groups is as in Endpoint.
	Groups        string     `json:"groups,omitempty" doc:"The security groups of the attachment, such as admin+web. In a routed tier, it selects the members with exactly these groups."`
	Destinations  *Addresses `json:"destinations,omitempty" doc:"Set if a plan affects only some addresses of a routed tier."`
	NewGuestsOnly bool       `json:"newGuestsOnly,omitempty" doc:"Set in a plan if this concerns no existing guest, because all guests of the routed tier have security groups."`

	// Rule and GroupRule are the matching ingress rules of the ACL and, for a member, of a security group.
	// For traffic that a plan closes, only the one that blocks it is set, or neither if the path is removed.
	Rule      *Decision `json:"rule,omitempty" doc:"The matching ingress rule of the ACL."`
	GroupRule *Decision `json:"groupRule,omitempty" doc:"The matching ingress rule of a security group."`
	Replies   string    `json:"replies,omitempty" doc:"Absent if replies are allowed. Otherwise dropped, or the source ports that get replies, as in 'to ports 1024-65535'."`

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

// Family returns the family of Address.
func (e *Exposure) Family() traffic.Family {
	if strings.Contains(e.Address, ":") {
		return traffic.IPv6
	}
	return traffic.IPv4
}

// DescribeEntrance returns the way into the VPC, such as "LoadBalancer www (203.0.113.50 tcp 80 to web-1)".
func (e *Exposure) DescribeEntrance() string {
	text := fmt.Sprintf("%s %s (%s)", e.Kind, e.Name, e.Address)
	if e.Attachment != "" {
		text = fmt.Sprintf("%s %s (%s %s to %s)", e.Kind, e.Name, e.Address, e.Traffic, e.Attachment)
	}
	if route := e.DescribeRoute(); route != "" {
		text += ", " + route
	}
	return text
}

// DescribeRoute returns how a Route with tiers affects the traffic, such as "through Route inspect", or "".
func (e *Exposure) DescribeRoute() string {
	switch {
	case e.Through != "":
		return "through Route " + e.Through
	case e.NextHopOf != "" && e.TargetAddress.IsValid():
		return fmt.Sprintf("as next hop of Route %s on the way to %s", e.NextHopOf, e.TargetAddress)
	case e.NextHopOf != "":
		return "as next hop of Route " + e.NextHopOf
	}
	return ""
}

// ExposureDifference lists the exposure that a change adds and removes.
type ExposureDifference struct {
	Opens  []Exposure   `json:"opens,omitempty" doc:"Exposure that the change adds."`
	Closes []Exposure   `json:"closes,omitempty" doc:"Exposure that the change removes."`
	Lines  []ChangeLine `json:"lines,omitempty" doc:"opens and closes for people to read, like the lines of the reachability. Not covered by the compatibility promise: it can change in any release."`
}

// Empty reports whether the exposure is unchanged.
func (d ExposureDifference) Empty() bool { return len(d.Opens)+len(d.Closes) == 0 }
