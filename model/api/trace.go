package api

import (
	"cmp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// TraceQuery describes the packets to trace.
type TraceQuery struct {
	VPC     string `json:"vpc,omitempty" doc:"Name of the VPC. It may be omitted if there is only one."`
	From    string `json:"from" doc:"Source: NAME, attachment/NAME, tier/NAME, virtualip/NAME, an IP address, outside or outside/ADDRESS. Required."`
	To      string `json:"to" doc:"Destination, in the same format as from. Required."`
	Traffic string `json:"traffic,omitempty" doc:"Protocols and ports, such as tcp/443. Default: ping."`
	// AfterNAT is for the header of a Drop.
	AfterNAT bool `json:"afterNAT,omitempty" doc:"If true, the addresses and the port are those that a rule has seen, as in the list of denied packets. The result has the calls that NAT and load balancing turn into that packet."`
	// Set, if not nil, selects the state that applying the set would produce.
	Set *model.Set `json:"-"`
}

// OutsideAddressPrefix starts an endpoint such as "outside/198.51.100.7". As for all of outside, only the rules count.
const OutsideAddressPrefix = string(EndpointOutside) + "/"

// TraceSample is the query for one packet that stands for the traffic between two endpoints of a ReachResult.
type TraceSample struct {
	Query  *TraceQuery `json:"query,omitempty" doc:"An allowed packet, or a ping if no traffic is allowed. Absent if there are no guests to trace between."`
	Reason string      `json:"reason,omitempty" doc:"Why there is no query."`
}

// TraceReport is the result of a trace.
type TraceReport struct {
	VPC         string           `json:"vpc" doc:"Name of the VPC."`
	From        string           `json:"from" doc:"Source of the traffic."`
	To          string           `json:"to" doc:"Destination of the traffic."`
	Traffic     string           `json:"traffic" doc:"Protocols and ports, such as 'tcp 80, 443; icmp echo'."`
	Protocols   Protocols        `json:"protocols" doc:"The same traffic as lists of protocols and port ranges."`
	Planned     bool             `json:"planned" doc:"True if the query included documents."`
	Reachable   bool             `json:"reachable" doc:"True if all packets pass, and so do the replies that they require."`
	Unknown     bool             `json:"unknown,omitempty" doc:"True if a packet goes on to a VPC that the caller may not view. It may arrive, although reachable is false."`
	Paths       []TracePath      `json:"paths" doc:"One path for each set of packets that match the same rules."`
	Drift       []DriftFinding   `json:"drift,omitempty" doc:"Drift and unmanaged rows that can affect the result."`
	Notes       []string         `json:"notes,omitempty" doc:"Remarks on the result."`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the input or the stored resources."`
	// CrossCheck fills in TracePath.OVN. It is nil in a report from a server.
	CrossCheck CrossChecker `json:"-"`
}

// CrossChecker compares a report with OVN's own evaluation of the same packets.
type CrossChecker interface {
	// AskOVN records OVN's results in the report. run must return the output of
	// ovn-trace(8) --summary --no-friendly-names for a microflow.
	AskOVN(run func(microflow string) (string, error)) error
}

// Locate sets the file positions of the rules that the set defines. The set may be nil.
func (r *TraceReport) Locate(set *model.Set) {
	for _, p := range r.Paths {
		for _, h := range p.AllHops() {
			if d := h.Decision; d != nil {
				d.Locate(findInFiles(set, d.ID(cmp.Or(h.VPC, r.VPC))))
			}
		}
	}
}

// TracePath is the path of one packet, which represents all packets that match
// the same rules.
type TracePath struct {
	From      TraceEndpoint  `json:"from" doc:"Source of the traffic."`
	To        TraceEndpoint  `json:"to" doc:"Destination of the traffic."`
	Target    *TraceEndpoint `json:"target,omitempty" doc:"The attachment behind the destination, if that is translated, or the next hop, if a Route with tiers or a route from DHCP takes the packet."`
	Packet    string         `json:"packet" doc:"Protocol and port of the traced packet."`
	Protocols Protocols      `json:"protocols" doc:"Protocol and port of the packets that the path represents, as they are sent."`
	Passes    bool           `json:"passes" doc:"Whether the packet arrives. Also true if the ACLs allow a packet to outside."`
	Outcome   Outcome        `json:"outcome" doc:"Final result for the packet."`
	Reason    string         `json:"reason,omitempty" doc:"Explains an outcome that no row caused."`
	Hops      []TraceHop     `json:"hops" doc:"The steps of the path, in order."`
	Reply     *TraceReply    `json:"reply,omitempty" doc:"Path of the reply. Absent if no reply is expected."`
	Pairs     int            `json:"pairs" doc:"Number of endpoint pairs that the path represents."`
	OVN       *OVNVerdict    `json:"ovn,omitempty" local:"true" doc:"Result of ovn-trace. Absent unless the result was cross-checked."`
}

// IsReachable reports whether the packet passes, and so does its reply if that is required.
func (p *TracePath) IsReachable() bool {
	if p.Reply != nil && p.Reply.Required {
		return p.Passes && p.Reply.Passes
	}
	return p.Passes
}

// IsForwardedToNextHop reports whether the packet arrives at the next hop of a tier route or of a route from DHCP.
// That next hop is the Target.
func (p *TracePath) IsForwardedToNextHop() bool {
	return p.Outcome == OutcomeForwarded && p.Target != nil
}

// AllHops returns the hops of the request, followed by those of the reply.
func (p *TracePath) AllHops() []TraceHop {
	if p.Reply == nil {
		return p.Hops
	}
	return slices.Concat(p.Hops, p.Reply.Hops)
}

// Outcome is the final result for a packet.
type Outcome string

// The outcomes.
const (
	OutcomeDelivered Outcome = "delivered"
	OutcomeForwarded Outcome = "forwarded" // to an external network, or to a next hop
	OutcomeAnswered  Outcome = "answered"  // the router itself replies
	OutcomeDropped   Outcome = "dropped"
	OutcomeRejected  Outcome = "rejected" // with a TCP reset or ICMP unreachable
	OutcomeNoRoute   Outcome = "no-route"
	OutcomeNoHost    Outcome = "no-host" // no port has the destination address
	OutcomeUnknown   Outcome = "unknown" // the packet goes on to a VPC that the caller may not view
)

// ResolverResource is TraceEndpoint.Resource for the VPC's resolver.
const ResolverResource = "resolver"

// TraceEndpoint is the source or destination of a packet.
type TraceEndpoint struct {
	VPC        string `json:"vpc,omitempty" doc:"Set if the endpoint is in another VPC."`
	Attachment string `json:"attachment,omitempty" doc:"Attachment that has the address, if any."`
	Tier       string `json:"tier,omitempty" doc:"Tier of the address. Absent for outside."`
	Resource   string `json:"resource,omitempty" doc:"Owner of a virtual or public address, such as LoadBalancer www, or resolver for the VPC's resolver."`
	VirtualIP  string `json:"virtualIP,omitempty" doc:"Virtual IP that the attachment is assumed to hold."`
	Address    string `json:"address" doc:"IP address of the endpoint."`
	Forged     bool   `json:"forged,omitempty" doc:"True if the sender is not a regular user of the address, but port security lets it use it."`
	Chassis    string `json:"chassis,omitempty" doc:"Chassis that has bound the port, if known."`
}

// TraceHop is a tier boundary, an attachment's security groups, or a router, gateway or translation on a packet's path.
type TraceHop struct {
	VPC         string       `json:"vpc,omitempty" doc:"Set if the hop is in another VPC."`
	Location    string       `json:"location" doc:"Such as tier web, attachment web-1, router shop or gateway internet."`
	Chassis     string       `json:"chassis,omitempty" doc:"Chassis on which this happens, if known."`
	Verdict     string       `json:"verdict" doc:"One of allow, deny, reject, routed and translated, or an outcome."`
	Decision    *Decision    `json:"decision,omitempty" doc:"The matching rule or default."`
	Text        string       `json:"text,omitempty" doc:"Explains the hop, unless decision suffices."`
	Row         string       `json:"row,omitempty" doc:"UUID of the northbound row."`
	Match       string       `json:"match,omitempty" doc:"Match expression of the OVN row."`
	Translation *Translation `json:"translation,omitempty" doc:"Set if the verdict is translated."`
}

// Translation is a change of a packet's address by NAT or load balancing.
type Translation struct {
	Resource string `json:"resource" doc:"Resource that causes the translation, such as FloatingIP web-1."`
	Field    string `json:"field" doc:"The translated address: source or destination."`
	From     string `json:"from" doc:"Original address, with a port for load balancers and port forwards."`
	To       string `json:"to" doc:"Translated address, in the same format."`
}

// TraceReply is the path of the reply to a packet.
type TraceReply struct {
	Passes   bool       `json:"passes" doc:"Whether the reply arrives."`
	Required bool       `json:"required,omitempty" doc:"True for TCP and SCTP, which cannot connect without the reply, unless the source is forged."`
	Hops     []TraceHop `json:"hops" doc:"The steps of the path, in order."`
}

// OVNVerdict is the result of ovn-trace(8) for a packet.
type OVNVerdict struct {
	Outcome Outcome `json:"outcome" doc:"Final result for the packet."`
	Routed  bool    `json:"routed" doc:"True if the packet reached the router."`
	Agrees  bool    `json:"agrees" doc:"True if OVN agrees with the analysis."`
}

// Explanation maps a northbound row to the resource that it implements.
type Explanation struct {
	Row         string    `json:"row" doc:"UUID of the northbound row."`
	Table       string    `json:"table" doc:"Name of the northbound table."`
	Name        string    `json:"name,omitempty" doc:"Name of the row."`
	Key         string    `json:"key" doc:"The row's ovn-vpc:key label."`
	Resource    string    `json:"resource" doc:"Resource that the row implements, such as ACL shop/db."`
	VPC         string    `json:"vpc,omitempty" doc:"Name of the VPC."`
	Decision    *Decision `json:"decision,omitempty" doc:"Set if the row implements a rule or default."`
	File        string    `json:"file,omitempty" local:"true" doc:"Name of the input file with the definition."`
	Line        int       `json:"line,omitempty" doc:"Line of the definition in the input, starting at 1."`
	Match       string    `json:"match,omitempty" doc:"Match expression of the OVN row."`
	Action      string    `json:"action,omitempty" doc:"Action of an ACL row."`
	Description string    `json:"description,omitempty" doc:"Explains a built-in row, or names the security group rule that narrows the decision."`
}

// Locate sets the file position of the resource or rule, if the set defines it.
// The set may be nil.
func (x *Explanation) Locate(set *model.Set) {
	id, ok := model.ParseID(x.Resource)
	if r := findInFiles(set, id); ok && r != nil {
		x.File = r.Source.File
		x.Line, _ = r.Source.Pos("metadata.name")
	}

	if d := x.Decision; d != nil {
		d.Locate(findInFiles(set, d.ID(x.VPC)))
		if d.File != "" {
			x.File = d.File
			x.Line = d.Line
		}
	}
}

// findInFiles returns a resource of the set if it was read from a file, or else nil.
func findInFiles(set *model.Set, id model.ID) *model.Resource {
	if set == nil {
		return nil
	}
	if r := set.Get(id); r != nil && r.Source != nil && r.Source.File != "" {
		return r
	}
	return nil
}
