package api

import (
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ReachOptions is a reachability query.
type ReachOptions struct {
	VPC   string       // empty: all VPCs, or all VPCs of the input
	By    EndpointKind // empty: EndpointTier
	Rules bool         // also report the matching rules
	// From and To restrict the endpoints. If an endpoint has no kind, and both a
	// tier and an attachment have its name, By decides.
	From, To []Endpoint
	Traffic  *traffic.Set // nil: all traffic
	// OmitProtocols leaves the Protocols of paths and parts empty. They make up most of the JSON form.
	OmitProtocols bool
}

// ReachReport is the result of a reachability query.
type ReachReport struct {
	VPCs        []*ReachResult   `json:"vpcs" doc:"The result for each VPC."`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the input or the stored resources."`
}

// ReachResult lists the allowed traffic of one VPC.
type ReachResult struct {
	VPC     string       `json:"vpc" doc:"Name of the VPC."`
	By      EndpointKind `json:"by" doc:"Type of the endpoints."`
	Paths   []ReachPath  `json:"paths" doc:"The pairs of endpoints between which traffic is allowed."`
	Classes []Class      `json:"classes,omitempty" doc:"The parts into which security groups divide the tiers, including those without a path."`
	Notes   []string     `json:"notes,omitempty" doc:"Remarks on the result. They also mention the paths with newGuestsOnly."`
}

// Find returns the path between two endpoints. It has no parts if no traffic is allowed.
func (r *ReachResult) Find(from, to Endpoint) ReachPath {
	i := slices.IndexFunc(r.Paths, func(p ReachPath) bool { return p.From == from && p.To == to })
	if i < 0 {
		return ReachPath{From: from, To: to, Traffic: traffic.Set{}.String(), Parts: []ReachPart{}}
	}
	return r.Paths[i]
}

// Locate sets the file positions of all decisions. find may return nil.
func (r *ReachResult) Locate(find func(model.ID) *model.Resource) {
	for _, p := range r.Paths {
		for _, part := range p.Parts {
			for _, d := range []*Decision{part.Egress, part.Ingress, part.EgressGroup, part.IngressGroup} {
				if d != nil {
					d.Locate(find(d.ID(r.VPC)))
				}
			}
		}
	}
}

// ReachPath is the allowed traffic from one endpoint to another.
type ReachPath struct {
	From          Endpoint    `json:"from" doc:"Source of the traffic."`
	To            Endpoint    `json:"to" doc:"Destination of the traffic."`
	Traffic       string      `json:"traffic" doc:"Summary of all parts, as terms separated by ' + '. If a stateless ACL drops replies, a term ends with a remark such as '(replies dropped)'."`
	Protocols     Protocols   `json:"protocols,omitzero" doc:"The protocols and port ranges of all parts together. A part may allow its traffic only for some addresses. Absent with omitProtocols."`
	InTier        bool        `json:"inTier,omitempty" doc:"True if the traffic stays in one tier, and no security group applies."`
	Forger        string      `json:"forger,omitempty" doc:"Set if the source is an address that a guest must forge. Names that guest, such as attachment web-1."`
	NewGuestsOnly bool        `json:"newGuestsOnly,omitempty" doc:"True if this concerns no existing guest: an endpoint is a tier without groups, and all guests of that tier have security groups."`
	Parts         []ReachPart `json:"parts" doc:"Subsets of the traffic that are each treated uniformly."`
}

// ViaResolver is the value of the Via fields for DNS queries that the VPC's resolver receives or forwards.
// It has no apostrophe, so that a line of a plan can be quoted for the shell.
const ViaResolver = "the DNS resolver"

// TermSeparator separates the terms in ReachPath.Traffic.
const TermSeparator = " + "

// Terms splits Traffic into terms such as "tcp 80" and "tcp 22 from 10.0.1.0/25". The path allows
// their union. Unlike Parts, the terms do not depend on rules.
func (p ReachPath) Terms() []string { return strings.Split(p.Traffic, TermSeparator) }

// ReachPart is a subset of a path's traffic that is treated uniformly.
type ReachPart struct {
	Traffic      string     `json:"traffic" doc:"Protocols and ports, such as 'tcp 80, 443; icmp echo'."`
	Protocols    Protocols  `json:"protocols,omitzero" doc:"The same traffic as lists of protocols and port ranges. Absent with omitProtocols."`
	From         *Addresses `json:"fromAddresses,omitempty" doc:"Source addresses. Absent for all addresses of the endpoint."`
	To           *Addresses `json:"toAddresses,omitempty" doc:"Destination addresses. Absent for all addresses of the endpoint."`
	Via          string     `json:"via,omitempty" doc:"The destination NAT or the Route with tiers that the traffic passes, if any, or the VPC's resolver."`
	Routed       bool       `json:"routed,omitempty" doc:"True if the destination endpoint is the next hop of a static route to the addresses."`
	Egress       *Decision  `json:"egress,omitempty" doc:"The matching rule of the source's ACL, if rules were requested."`
	Ingress      *Decision  `json:"ingress,omitempty" doc:"The matching rule of the destination's ACL, if rules were requested."`
	EgressGroup  *Decision  `json:"egressGroup,omitempty" doc:"The first matching rule of the source's security groups, if rules were requested."`
	IngressGroup *Decision  `json:"ingressGroup,omitempty" doc:"The first matching rule of the destination's security groups, if rules were requested."`
	Replies      string     `json:"replies,omitempty" doc:"Absent if replies are allowed. Otherwise dropped, or the source ports that get replies, as in 'to ports 1024-65535'."`
	Packets      PacketSet  `json:"-"`
}

// String returns the traffic with its addresses.
func (p ReachPart) String() string {
	text := formatTraffic(p.Traffic, p.From, p.To, p.Via, joinPrefixes)
	if p.Routed {
		text += " via static route"
	}
	return text
}

// RepliesRemark starts the end of a term whose replies do not all pass.
const RepliesRemark = " (replies "

// Term is like String, but also says if replies are dropped, as in "tcp 5432 (replies dropped)".
func (p ReachPart) Term() string {
	if p.Replies == "" {
		return p.String()
	}
	return p.String() + RepliesRemark + p.Replies + ")"
}

// PacketSet is the exact set of packets behind a traffic description. It is not
// serialized, so it is empty in results from a server or a file.
type PacketSet struct {
	Traffic  traffic.Set
	From, To *netipx.IPSet // nil: all addresses of the endpoint
}
