package translate

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A packet must pass both the ACL of its tier and the security groups of its port, but OVN 23.03
// evaluates only one table of rules. For members, the table has these rows, from the highest priority:
//
//	routed packets:   each allow rule of the ACL, intersected with each rule of a group; in between,
//	                  copies of the ACL's other rules; then a drop
//	inside the tier:  each rule of a group; then a drop
//
// The rows name port groups and address sets, so they do not change with their content.

// portGroup identifies a Port_Group row.
type portGroup struct{ name, key string }

// securityGroupPorts identifies the port group with the members of one security group.
func securityGroupPorts(vpc, group string) portGroup {
	return portGroup{PortGroupName(vpc, "_sg."+group), "securitygroup/" + vpc + "/" + group + "/ports"}
}

// memberPorts identifies the port group with the members of all security groups of a VPC.
func memberPorts(vpc string) portGroup {
	return portGroup{PortGroupName(vpc, "_members"), VPCKey(vpc) + "/members"}
}

// inTier identifies the port group with the same ports within one tier. It holds the rows that
// depend on the tier's ACL. On the switch itself, they would not parse while it has no such port.
func (g portGroup) inTier(tier string) portGroup {
	return portGroup{g.name + "." + strings.ReplaceAll(tier, "-", "_"), g.key + "/" + tier}
}

// FindDeletedMemberTiers returns the tiers that a transaction removes from the security groups of a VPC, while
// those groups remain. The result maps the key of each tier's switch to the ID of the VPC.
func FindDeletedMemberTiers(t txn.Transaction) map[string]model.ID {
	deleted := map[string]bool{}
	for _, row := range t.Rows {
		if row.Op == txn.Delete && row.Table == nbdb.PortGroupTable {
			deleted[row.Key] = true
		}
	}

	tiers := map[string]model.ID{}
	for key := range deleted {
		found := tierMembersKey.FindStringSubmatch(key)
		if found == nil {
			continue
		}
		vpc := found[1]
		tier := found[2]
		if !deleted[memberPorts(vpc).key] {
			tiers[TierKey(vpc, tier)] = model.VPCID(vpc)
		}
	}
	return tiers
}

// tierMembersKey matches the key of memberPorts(vpc).inTier(tier), and captures both names.
var tierMembersKey = regexp.MustCompile(`^vpc/([^/]+)/members/([^/]+)$`)

// matchPorts matches packets from (from-lport) or to (to-lport) the group's ports.
func (g portGroup) matchPorts(direction string) match.Expr {
	if direction == fromLport {
		return match.PortGroup(match.Inport, g.name)
	}
	return match.PortGroup(match.Outport, g.name)
}

// addPortGroup adds an empty port group and returns its UUID.
func (b *builder) addPortGroup(g portGroup) string {
	row := &nbdb.PortGroup{UUID: b.portGroupUUID(g), Name: g.name, ExternalIDs: b.ownerLabels(g.key)}
	b.addRow(row)
	return row.UUID
}

func (b *builder) portGroupUUID(g portGroup) string { return b.rowUUID(nbdb.PortGroupTable, g.key) }

// addPortGroupACLs adds ACL rows to at least one port group.
func (b *builder) addPortGroupACLs(rows []*nbdb.ACL, groups ...string) {
	for _, row := range rows {
		b.addRow(row)
		for _, uuid := range groups {
			b.addEdge(nbdb.PortGroupTable, uuid, "acls", row.UUID)
		}
	}
}

func (b *builder) hasSecurityGroups() bool {
	return model.HasSecurityGroups(b.view, b.resource.Scope())
}

// addSecurityGroup adds a group's port groups, its rules, and their intersections with each ACL in use.
//
// Suppose that the ACL of the tier "web" allows TCP ports 80-90 from 10.0.0.0/8. These are the ingress rows
// that a group has for that tier:
//
//	kind: SecurityGroup
//	metadata: {name: front, vpc: shop}
//	spec: {rules: [{cidrs: [10.0.2.0/24]}]}
//
//	Port_Group  ovnvpc.shop._sg.front.web  the members in "web"
//	  ACL       31900  to a member, routed, from 10.0.2.0/24, TCP ports 80-90  allow-related
//	Port_Group  ovnvpc.shop._sg.front      all members
//	  ACL       30020  to a member, from 10.0.2.0/24                           allow-related
//
// No routed packet reaches the second ACL row, because addMemberDefaults drops those at 30030.
func (b *builder) addSecurityGroup(spec *model.SecurityGroupSpec) {
	vpc := b.resource.Scope()
	name := b.resource.Metadata.Name

	// A plan translates every group, so an ACL that many tiers share is checked only once.
	isChecked := map[string]bool{}
	for _, tier := range model.List(b.view, vpc, model.KindTier) {
		acl := tier.Spec.(*model.TierSpec).ACL
		if !b.requireRefs(tier) {
			return
		}
		if !isChecked[acl] && b.tierACL(tier) == nil {
			return
		}
		isChecked[acl] = true
	}

	// Inside a tier, the group's rules apply as they are.
	ports := securityGroupPorts(vpc, name)
	rules := spec.ResolveRules(b.view, vpc)
	var rows []*nbdb.ACL
	for _, rule := range rules {
		members := ports.matchPorts(ovnDirection(rule.Direction))
		rows = append(rows, b.buildRuleRows(groupRuleKey(vpc, name, rule), prioGroupRules, members, rule, actionTracked)...)
	}
	applyAfterLoadBalancing(rows...)
	b.addPortGroupACLs(rows, b.addPortGroup(ports))

	// A routed packet needs the consent of the ACL too. Tiers with the same ACL share these rows.
	byACL := model.StatefulTiers(b.view, vpc)
	for _, acl := range slices.Sorted(maps.Keys(byACL)) {
		var holders []string
		for _, tier := range byACL[acl] {
			holder := b.addPortGroup(ports.inTier(tier.Metadata.Name))
			b.addPortGroupACLs(b.buildGroupOpeningRows(rules, tier), holder)
			holders = append(holders, holder)
		}

		aclRules := model.ACLOf(b.view, byACL[acl][0]).ResolveRules(b.view, vpc)
		for _, aclRule := range aclRules {
			if aclRule.Action == model.Allow {
				b.addPortGroupACLs(b.buildIntersections(acl, aclRule, rules), holders...)
			}
		}
	}
}

// buildIntersections returns the rows that narrow an ACL's allow rule to the rules of the builder's security group.
func (b *builder) buildIntersections(acl string, aclRule model.ResolvedRule, groupRules []model.ResolvedRule) (rows []*nbdb.ACL) {
	vpc := b.resource.Scope()
	name := b.resource.Metadata.Name
	for _, groupRule := range groupRules {
		if both, overlap := aclRule.Intersect(groupRule.Selector); overlap {
			narrowed := aclRule
			narrowed.Selector = both
			key := fmt.Sprintf("%s/acl/%s/%d", groupRuleKey(vpc, name, groupRule), acl, aclRule.Number)
			rows = append(rows, b.buildMemberRows(key, securityGroupPorts(vpc, name), acl, narrowed)...)
		}
	}
	return rows
}

// buildMemberRows returns the rows that apply an ACL's rule to the routed packets of some members.
// They log under the name of that rule.
func (b *builder) buildMemberRows(key string, ports portGroup, acl string, rule model.ResolvedRule) []*nbdb.ACL {
	direction := ovnDirection(rule.Direction)
	scope := match.And(ports.matchPorts(direction), matchRouted(direction))
	rows := b.buildRuleRows(key, prioMemberRules-rule.Rank, scope, rule, ovnAction(rule.Action, false))
	b.applyLogging(rows, acl, rule)
	applyAfterLoadBalancing(rows...)
	return rows
}

// addMemberDefaults adds the VPC's port group of all members, and drops the packets that no rule allows.
func (b *builder) addMemberDefaults() {
	ports := memberPorts(b.resource.Scope())
	var rows []*nbdb.ACL
	for _, direction := range []string{fromLport, toLport} {
		members := ports.matchPorts(direction)
		key := ports.key + "-default/" + direction
		rows = append(rows,
			b.newACLRow(key+"/routed", direction, prioMemberRoutedDefault,
				match.And(members, matchRouted(direction), match.Is(match.IP)), actionDrop),
			b.newACLRow(key, direction, prioMemberDefault, match.And(members, match.Is(match.IP)), actionDrop))
	}

	applyAfterLoadBalancing(rows...)
	b.addPortGroupACLs(rows, b.addPortGroup(ports))
}

// addTierMembers adds a stateful tier's port group of all members, with the rules of its ACL that do not allow.
func (b *builder) addTierMembers(name string, acl *model.ACLSpec) {
	vpc := b.resource.Scope()
	tier := b.resource.Metadata.Name
	holder := b.addPortGroup(memberPorts(vpc).inTier(tier))
	for _, rule := range acl.ResolveRules(b.view, vpc) {
		isDefaultDeny := rule.Number == 0 && rule.Action == model.Deny // addMemberDefaults covers it
		if rule.Action != model.Allow && !isDefaultDeny {
			key := memberRuleKey(vpc, name, rule, tier)
			b.addPortGroupACLs(b.buildMemberRows(key, memberPorts(vpc), name, rule), holder)
		}
	}
}

// memberRuleKey returns the key of the row that applies a rule of an ACL to the members in a tier.
func memberRuleKey(vpc, acl string, rule model.ResolvedRule, tier string) string {
	return fmt.Sprintf("member-rule/%s/%s/%s/%d/tier/%s", vpc, acl, rule.Direction, rule.Number, tier)
}

// addMemberships adds an attachment's port to its port groups. They are part of the same fragment
// as the port, so the port is never unfiltered.
func (b *builder) addMemberships(spec *model.AttachmentSpec, port string) {
	if len(spec.SecurityGroups) == 0 {
		return
	}

	groups := []portGroup{memberPorts(b.resource.Scope())}
	for _, name := range spec.SecurityGroups {
		groups = append(groups, securityGroupPorts(b.resource.Scope(), name))
	}

	for _, g := range groups {
		b.addEdge(nbdb.PortGroupTable, b.portGroupUUID(g), "ports", port)
		b.addEdge(nbdb.PortGroupTable, b.portGroupUUID(g.inTier(spec.Tier)), "ports", port)
	}
}
