package api

import (
	"cmp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// TraceQuery describes the packets to trace.
type TraceQuery struct {
	VPC string `json:"vpc,omitempty"` // may be empty if there is only one VPC
	// From and To are NAME, attachment/NAME, tier/NAME, virtualip/NAME, an IP address or outside.
	From    string `json:"from"`
	To      string `json:"to"`
	Traffic string `json:"traffic,omitempty"` // in the syntax of traffic.Parse; empty: ping
	// Set, if not nil, selects the state that applying the set would produce.
	Set *model.Set `json:"-"`
}

// TraceReport is the result of a trace.
type TraceReport struct {
	VPC         string           `json:"vpc"`
	From        string           `json:"from"`
	To          string           `json:"to"`
	Traffic     string           `json:"traffic"`
	Planned     bool             `json:"planned"`   // the query had a set
	Reachable   bool             `json:"reachable"` // all packets pass
	Paths       []TracePath      `json:"paths"`
	Drift       []DriftFinding   `json:"drift,omitempty" doc:"Drift and unmanaged rows that can affect the result."`
	Notes       []string         `json:"notes,omitempty"`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty"` // warnings
	// CrossCheck fills in TracePath.OVN. It is nil in a report from a server.
	CrossCheck CrossChecker `json:"-"`
}

// CrossChecker compares a report with OVN's own evaluation of the same packets.
type CrossChecker interface {
	// Resources returns the resources that OVN needs to evaluate the packets.
	Resources() []*model.Resource
	// AskOVN records OVN's results in the report. run must return the output of
	// ovn-trace(8) --summary for a microflow.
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
	From    TraceEndpoint  `json:"from"`
	To      TraceEndpoint  `json:"to"`
	Target  *TraceEndpoint `json:"target,omitempty"` // the attachment behind To, if To is translated
	Packet  string         `json:"packet"`
	Passes  bool           `json:"passes"` // also true if the ACLs allow a packet to outside
	Outcome Outcome        `json:"outcome"`
	Reason  string         `json:"reason,omitempty"` // explains an outcome that no row caused
	Hops    []TraceHop     `json:"hops"`
	Reply   *TraceReply    `json:"reply,omitempty"` // nil if no reply is expected
	Pairs   int            `json:"pairs"`           // number of endpoint pairs that the path represents
	OVN     *OVNVerdict    `json:"ovn,omitempty"`   // nil unless cross-checked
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
	OutcomeForwarded Outcome = "forwarded" // to an external network
	OutcomeAnswered  Outcome = "answered"  // the router itself replies
	OutcomeDropped   Outcome = "dropped"
	OutcomeRejected  Outcome = "rejected" // with a TCP reset or ICMP unreachable
	OutcomeNoRoute   Outcome = "no route"
	OutcomeNoHost    Outcome = "no host" // no port has the destination address
)

// TraceEndpoint is the source or destination of a packet.
type TraceEndpoint struct {
	VPC        string `json:"vpc,omitempty"`        // set if the endpoint is in a peer
	Attachment string `json:"attachment,omitempty"` // empty if no attachment has the address
	Tier       string `json:"tier,omitempty"`       // empty for outside
	Resource   string `json:"resource,omitempty"`   // owner of a VIP or public address, such as "LoadBalancer www"
	VirtualIP  string `json:"virtualIP,omitempty"`  // assumed to be held by the attachment
	Address    string `json:"address"`
	Chassis    string `json:"chassis,omitempty"` // where the port is bound, if known
}

// TraceHop is a tier boundary, an attachment's security groups, or a router, gateway or translation on a packet's path.
type TraceHop struct {
	VPC      string    `json:"vpc,omitempty"` // set if the hop is in a peer
	Location string    `json:"location"`      // such as "tier web", "attachment web-1", "router shop" or "gateway internet"
	Chassis  string    `json:"chassis,omitempty"`
	Verdict  string    `json:"verdict"` // allow, deny, reject, routed, translated or an Outcome
	Decision *Decision `json:"decision,omitempty"`
	Text     string    `json:"text,omitempty"` // explains the hop, unless the Decision suffices
	Row      string    `json:"row,omitempty"`  // UUID of the matching northbound row
	Match    string    `json:"match,omitempty"`
	// Translation is set if the verdict is translated.
	Translation *Translation `json:"translation,omitempty"`
}

// Translation is a change of a packet's address by NAT or load balancing.
type Translation struct {
	Resource string `json:"resource"` // such as "FloatingIP web-1"
	Field    string `json:"field"`    // source or destination
	From     string `json:"from"`     // an address, with a port for load balancers and port forwards
	To       string `json:"to"`
}

// TraceReply is the path of the reply to a packet.
type TraceReply struct {
	Passes bool       `json:"passes"`
	Hops   []TraceHop `json:"hops"`
}

// OVNVerdict is the result of ovn-trace(8) for a packet.
type OVNVerdict struct {
	Outcome Outcome `json:"outcome"`
	Routed  bool    `json:"routed"` // the packet reached the router
	Agrees  bool    `json:"agrees"`
}

// Explanation maps a northbound row to the resource that it implements.
type Explanation struct {
	Row      string    `json:"row"` // UUID
	Table    string    `json:"table"`
	Name     string    `json:"name,omitempty"`
	Key      string    `json:"key"`
	Resource string    `json:"resource"` // such as "ACL shop/db"
	VPC      string    `json:"vpc,omitempty"`
	Decision *Decision `json:"decision,omitempty"` // set if the row implements a rule or default
	File     string    `json:"file,omitempty"`
	Line     int       `json:"line,omitempty"`
	Match    string    `json:"match,omitempty"` // of an ACL row
	Action   string    `json:"action,omitempty"`
	// Description explains a built-in row, or names the security group rule that narrows the Decision.
	Description string `json:"description,omitempty"`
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
			x.File, x.Line = d.File, d.Line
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
