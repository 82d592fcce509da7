package live

import (
	"cmp"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/explain"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// causeFinder names the rule, default or security groups that have denied a packet of one VPC.
//
// An agent reports only the name of the OVN ACL row that has logged the packet. Reader.Drops uses a causeFinder to
// get from that name to the row's key, which says from which rule the row was translated.
type causeFinder struct {
	vpc   string
	graph *model.Graph
	// keys has the key of each ACL row, by its name. Rows with the same name belong to the same rule.
	keys map[string]string
	// matchers has a matcher for each ACL that a packet has needed, by name. It is nil if the ACL is too complex.
	matchers map[string]reach.ACLMatcher
}

// newCauseFinder translates the VPC's structure, which is cheaper for the database than reading its rows.
func newCauseFinder(owner, vpc string, graph *model.Graph) (*causeFinder, error) {
	f := &causeFinder{vpc: vpc, graph: graph, keys: map[string]string{}, matchers: map[string]reach.ACLMatcher{}}
	translator := translate.New(owner, graph)
	for _, r := range model.Structure(graph, vpc) {
		fragment, err := translator.Fragment(r)
		if err != nil {
			return nil, err
		}
		for _, row := range fragment.Rows {
			if row.Table() == nbdb.ACLTable {
				f.keys[nbdb.NameOf(row)] = row.IDs()[translate.KeyKey]
			}
		}
	}
	return f, nil
}

// explain sets By and Reason.
func (f *causeFinder) explain(d *api.Drop) {
	key, exists := f.keys[d.Row]
	if !exists {
		d.Reason = d.Row + " (deleted)"
		return
	}

	if translate.IsMemberDefault(key) {
		d.By = f.findMemberCause(d, translate.IsRoutedMemberDefault(key))
	} else if decision := explain.DecisionOf(key, ""); decision != nil {
		decision.Action = d.Action // the rule may have another action by now

		// If the present ACL would decide otherwise, it has changed since the packet was denied,
		// and the number may belong to another rule by now.
		if current, ok := f.matchACL(decision.ACL, d); ok && decision.Rule > 0 && current != *decision {
			d.Reason = decision.Name() + " (before a change)"
			return
		}
		d.By = []api.Decision{*decision}
	}

	d.Reason = cmp.Or(api.JoinDecisions(d.By), translate.DescribeACL(key), "built-in filter "+d.Row)
}

// findMemberCause returns the ACL's default or the defaults of the security groups, which share one row
// for routed packets. It uses the current rules and groups, and returns nil if these do not tell.
func (f *causeFinder) findMemberCause(d *api.Drop, isRouted bool) (decisions []api.Decision) {
	// A routed packet must pass the tier's ACL too. The groups are the cause only if the ACL allows the packet.
	if isRouted {
		acl := f.graph.Get(model.ID{Kind: model.KindTier, VPC: f.vpc, Name: d.Tier}).Spec.(*model.TierSpec).ACL
		current, ok := f.matchACL(acl, d)
		if !ok {
			return nil
		}
		if current.Action != model.Allow {
			return []api.Decision{{ACL: acl, Direction: d.Direction, Action: d.Action}}
		}
	}

	attachment := f.graph.Get(model.ID{Kind: model.KindAttachment, VPC: f.vpc, Name: d.Attachment})
	if attachment == nil {
		return nil
	}
	for _, group := range attachment.Spec.(*model.AttachmentSpec).SecurityGroups {
		decisions = append(decisions, api.Decision{SecurityGroup: group, Direction: d.Direction, Action: d.Action})
	}
	return decisions
}

// matchACL returns the rule that would now decide a packet, or false if the ACL is too complex.
func (f *causeFinder) matchACL(acl string, d *api.Drop) (api.Decision, bool) {
	if _, isKnown := f.matchers[acl]; !isKnown {
		f.matchers[acl], _ = reach.NewACLMatcher(f.graph, model.ID{Kind: model.KindACL, VPC: f.vpc, Name: acl})
	}
	if f.matchers[acl] == nil {
		return api.Decision{}, false
	}
	return f.matchers[acl](d.Direction, d.RemoteAddress(), toTrafficPacket(d.PacketHeader)), true
}

func toTrafficPacket(h api.PacketHeader) traffic.Packet {
	packet := traffic.Packet{Family: iputil.FamilyOf(h.Source), Protocol: h.Protocol.Number(), Fragment: h.Fragment}
	if h.DestinationPort != nil {
		packet.Port = *h.DestinationPort
	}
	if h.ICMPType != nil && h.ICMPCode != nil {
		packet.Type = *h.ICMPType
		packet.Code = *h.ICMPCode
	}
	return packet
}
