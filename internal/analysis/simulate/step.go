package simulate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Step is a decision on a packet's path. It is a pointer to one of the types in this file.
//
// For example, a packet from a guest to the internet takes these steps:
//
//	*ACLStep          shop/web         an egress rule allows the packet
//	*RouteStep        shop             the default route leads to the gateway's port
//	*TranslationStep  shop             SNAT replaces the source
//	*ACLStep          external.public  the gateway's filter allows the new source
//
// A stage in which no row matches adds no step.
type Step interface {
	Where() Place
}

// Place is a position in the logical network.
type Place struct {
	Datapath string // the name of a switch or router
	InRouter bool   // the datapath is a router
	// Port is the output port in an egress pipeline, as for a to-lport ACL or SNAT. Otherwise it is
	// the input port.
	Port string
}

// Where implements Step for the types that embed a Place.
func (p Place) Where() Place { return p }

// MatchedRow describes an ACL or Logical_Router_Policy row that matches a packet.
type MatchedRow struct {
	UUID   string
	Key    string // ovn-vpc's name for the row, such as "acl-rule/shop/db/ingress/20"; empty if unmanaged
	Match  string
	Action string
}

// ACLStep is the ACL row that decides in one stage of a switch.
type ACLStep struct {
	Place
	MatchedRow
	Direction nbdb.ACLDirection
	// Matching lists the matching rows by priority, if the deciding row applies security groups. Such
	// a row combines an ACL with the groups; the rows below it show what each decides alone.
	Matching []MatchedRow
}

// PolicyStep is the policy that decides in a router. Its action is allow, drop or reroute.
type PolicyStep struct {
	Place
	MatchedRow
}

// RouteStep is a router's choice of a route.
type RouteStep struct {
	Place
	Static  *nbdb.LogicalRouterStaticRoute // nil for a connected network
	NextHop netip.Addr                     // invalid for a blackhole
}

// TranslationStep is a change of a packet's source or destination.
type TranslationStep struct {
	Place
	Row      nbdb.Row       // a NAT or Load_Balancer row
	Source   bool           // the source changes, not the destination
	From, To netip.AddrPort // the ports are 0 if only the address changes
}

// NoBackendsStep is the rejection of a packet by a load balancer without backends.
type NoBackendsStep struct {
	Place
	Row *nbdb.LoadBalancer
}

// ReplyStep is a router's answer to a packet. The steps after it are those of the reply.
type ReplyStep struct {
	Place
}

// StopStep ends a path for a cause that is built into OVN, such as port security or a missing route.
type StopStep struct {
	Place
	Outcome api.Outcome // dropped, no route or no host
	Reason  string      // set if the packet is dropped
}

// StepsOf returns the steps of type S, in path order.
func StepsOf[S Step](v Verdict) []S {
	var steps []S
	for _, step := range v.Steps {
		if s, ok := step.(S); ok {
			steps = append(steps, s)
		}
	}
	return steps
}

func (p *switchPort) place() Place {
	return Place{Datapath: p.sw.name, Port: p.row.Name}
}

func (rp *routerPort) place() Place {
	return Place{Datapath: rp.router.name, InRouter: true, Port: rp.name}
}
