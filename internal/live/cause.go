package live

import (
	"cmp"
	"strings"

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
	// groupMatchers does the same for security groups, by their joined names.
	groupMatchers map[string]reach.GroupMatcher
}

// newCauseFinder translates the VPC's structure, which is cheaper for the database than reading its rows.
func newCauseFinder(owner, vpc string, graph *model.Graph) (*causeFinder, error) {
	f := &causeFinder{
		vpc:           vpc,
		graph:         graph,
		keys:          map[string]string{},
		matchers:      map[string]reach.ACLMatcher{},
		groupMatchers: map[string]reach.GroupMatcher{},
	}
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

// beforeChange follows the name of a cause that the present rules do not confirm.
const beforeChange = " (before a change)"

// explain sets By and Reason.
func (f *causeFinder) explain(d *api.Drop) {
	key, exists := f.keys[d.Row]
	if !exists {
		d.Reason = d.Row + " (deleted)"
		return
	}

	if translate.IsMemberDefault(key) {
		f.explainMemberDefault(d, key)
	} else if decision := explain.DecisionOf(key, ""); decision != nil {
		decision.Action = d.Action // the rule may have another action by now
		f.explainRule(d, *decision)
	}
	d.Reason = cmp.Or(d.Reason, api.JoinDecisions(d.By), translate.DescribeACL(key), "built-in filter "+d.Row)
}

// explainRule handles a packet that the row of an ACL's rule or default has logged.
func (f *causeFinder) explainRule(d *api.Drop, logged api.Decision) {
	current, ok := f.matchACL(logged.ACL, d)
	if !ok || logged.Rule == 0 || current == logged {
		d.By = []api.Decision{logged}
		return
	}

	// If an earlier rule allows a member's packet but its groups do not, the packet goes on to the later rules.
	isAllowedEarlier := current.Action == model.Allow && current.Rule > 0 && current.Rule < logged.Rule
	if groups, _ := f.findDenyingGroups(d); isAllowedEarlier && groups != nil {
		d.By = append(groups, logged)
		return
	}

	// The ACL has changed since the packet was denied, and the number may belong to another rule by now.
	d.Reason = logged.Name() + beforeChange
}

// explainMemberDefault handles a member's packet that no rule has allowed. The row does not name the groups, and for a
// routed packet it stands for the ACL's default too. So only a default that would still deny the packet is named.
func (f *causeFinder) explainMemberDefault(d *api.Drop, key string) {
	groups, isKnown := f.findDenyingGroups(d)
	unconfirmed := api.RuleHits{Direction: d.Direction}.Name()

	if translate.IsRoutedMemberDefault(key) {
		acl := f.graph.Get(model.ID{Kind: model.KindTier, VPC: f.vpc, Name: d.Tier}).Spec.(*model.TierSpec).ACL
		current, ok := f.matchACL(acl, d)
		if !ok {
			return
		}
		if current.Rule == 0 && current.Action == d.Action {
			d.By = []api.Decision{{ACL: acl, Direction: d.Direction, Action: d.Action}}
			return
		}
		unconfirmed = string(d.Direction) + " default"
	}

	d.By = groups
	if isKnown && groups == nil {
		d.Reason = unconfirmed + beforeChange
	}
}

// findDenyingGroups returns the defaults of the attachment's security groups, if those would now deny a packet.
// isKnown is false if the attachment is gone, or its groups are too complex.
func (f *causeFinder) findDenyingGroups(d *api.Drop) (defaults []api.Decision, isKnown bool) {
	attachment := f.graph.Get(model.ID{Kind: model.KindAttachment, VPC: f.vpc, Name: d.Attachment})
	if attachment == nil {
		return nil, false
	}
	groups := attachment.Spec.(*model.AttachmentSpec).SecurityGroups
	if len(groups) == 0 {
		return nil, true
	}

	names := strings.Join(groups, api.GroupSeparator)
	if _, isCompiled := f.groupMatchers[names]; !isCompiled {
		f.groupMatchers[names], _ = reach.NewGroupMatcher(f.graph, attachment)
	}
	allows := f.groupMatchers[names]
	if allows == nil {
		return nil, false
	}
	if allows(d.Direction, d.RemoteAddress(), toTrafficPacket(d.PacketHeader)) {
		return nil, true
	}

	for _, group := range groups {
		defaults = append(defaults, api.Decision{SecurityGroup: group, Direction: d.Direction, Action: model.Deny})
	}
	return defaults, true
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
