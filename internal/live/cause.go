package live

import (
	"cmp"
	"net/netip"
	"slices"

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
type causeFinder struct {
	vpc   string
	graph *model.Graph
	// keys has the key of each ACL row, by its name. Rows with the same name belong to the same rule.
	keys map[string]string
	// allowRules caches the results of listAllowRules, by tier.
	allowRules map[string][]allowRule
}

func newCauseFinder(vpc string, graph *model.Graph, rows *nbdb.State) *causeFinder {
	f := &causeFinder{vpc: vpc, graph: graph, keys: map[string]string{}, allowRules: map[string][]allowRule{}}
	for _, row := range nbdb.All[*nbdb.ACL](rows) {
		f.keys[nbdb.NameOf(row)] = row.ExternalIDs[translate.KeyKey]
	}
	return f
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
		decision.Action = d.Action // the rule may have another by now
		d.By = []api.Decision{*decision}
	}
	d.Reason = cmp.Or(api.JoinDecisions(d.By), translate.DescribeACL(key), "built-in filter "+d.Row)
}

// findMemberCause returns the ACL's default or the defaults of the security groups, which share one row
// for routed packets. It uses the current rules and groups, and returns nil if the attachment no longer has any.
func (f *causeFinder) findMemberCause(d *api.Drop, isRouted bool) (decisions []api.Decision) {
	tier := f.graph.Get(model.ID{Kind: model.KindTier, VPC: f.vpc, Name: d.Tier})
	if isRouted && !f.isAllowedByACL(tier, d) {
		return []api.Decision{{ACL: tier.Spec.(*model.TierSpec).ACL, Direction: d.Direction, Action: d.Action}}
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

// isAllowedByACL ignores the rules that deny, because they have rows of their own for members.
func (f *causeFinder) isAllowedByACL(tier *model.Resource, d *api.Drop) bool {
	remote := d.Source
	if d.Direction == model.Egress {
		remote = d.Destination
	}
	packet := toTrafficPacket(d.PacketHeader)
	return slices.ContainsFunc(f.listAllowRules(tier), func(rule allowRule) bool {
		hasRemote := rule.anyRemote || iputil.ContainsAddr(rule.remotes, remote)
		return rule.direction == d.Direction && rule.traffic.Contains(packet) && hasRemote
	})
}

// allowRule is a rule or default of an ACL that allows traffic.
type allowRule struct {
	direction model.Direction
	traffic   traffic.Set
	remotes   []netip.Prefix
	anyRemote bool
}

func (f *causeFinder) listAllowRules(tier *model.Resource) []allowRule {
	rules, isCached := f.allowRules[tier.Metadata.Name]
	if isCached {
		return rules
	}
	for _, r := range model.ACLOf(f.graph, tier).ResolveRules(f.graph, f.vpc) {
		if r.Action != model.Allow {
			continue
		}
		rule := allowRule{
			direction: r.Direction,
			traffic:   reach.RuleTraffic(model.Rule{Action: r.Action, Protocol: r.Protocol, Ports: r.Ports, ICMP: r.ICMP}),
			anyRemote: len(r.Remotes) == 0,
		}
		for _, remote := range r.Remotes {
			rule.remotes = append(rule.remotes, remote.Prefixes...)
			for _, group := range remote.Groups {
				rule.remotes = append(rule.remotes, f.graph.Get(group).Spec.(*model.AddressGroupSpec).CIDRs...)
			}
		}
		rules = append(rules, rule)
	}
	f.allowRules[tier.Metadata.Name] = rules
	return rules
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
