package live

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// minWatchTime is the time for which a rule must be without hits, so that even a nightly job would have used it.
const minWatchTime = 24 * time.Hour

// Hits returns the counters of all rules and defaults of a VPC.
func (r *Reader) Hits(ctx context.Context, vpc string) (*api.HitReport, error) {
	p, err := r.readPlacement(ctx, vpc)
	if err != nil {
		return nil, err
	}
	if err := r.addPeerChassis(ctx, p); err != nil {
		return nil, err
	}
	if err := r.addOtherAgents(ctx, p); err != nil {
		return nil, err
	}
	rows, err := r.Source.ReadRows(ctx, vpc, nil)
	if err != nil {
		return nil, err
	}

	answers := r.Agents.ReadHits(ctx, p.listAllAgents(), vpc)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return r.sumHits(p, indexRules(p, nbdb.NewState(rows...)), answers), nil
}

// sumHits adds up the rows of each rule, over all tiers and chassis. switches has the rows of each tier.
func (r *Reader) sumHits(p *placement, switches map[string]switchRules, answers agentclient.Answers[api.AgentHits]) *api.HitReport {
	maps.DeleteFunc(answers.Values, func(chassis string, answer api.AgentHits) bool {
		return p.isOther(chassis) && !slices.ContainsFunc(answer.Switches, hasHits)
	})

	totals := map[ruleID]total{}
	gaps := map[string]string{}
	for chassis, answer := range answers.Values {
		for _, sw := range answer.Switches {
			tier, isCurrent := p.tiers[sw.Datapath]
			switch rules := switches[tier]; {
			case !isCurrent:
			case p.isOther(chassis):
				if !hasCountedBefore(sw, p.createdAt) {
					rules.addFormerHits(totals, sw)
				}
			case hasCountedBefore(sw, p.createdAt):
				gaps[chassis] = "the counters of tier " + tier + " are older than the VPC's record, so they may include an earlier VPC"
			default:
				rules.addHits(totals, sw)
				if sw.HasOldFlows || rules.isAheadOf(sw) {
					gaps[chassis] = "the chassis has not applied the current rules of tier " + tier
				}
			}
		}
	}

	report := &api.HitReport{
		Rules:      listRules(p.graph, p.vpc),
		Answered:   p.countCurrent(maps.Keys(answers.Values)),
		Unanswered: r.listUnanswered(p, answers.Failures, gaps),
		Stopped:    len(p.stopped),
	}

	// A rule must not look unused if its hits may be on a chassis that has not answered. A sender may have run on any chassis.
	hasUnansweredGuest := p.findTiersOn(report.Unanswered)
	hasUnansweredSender := len(report.Unanswered) > 0 || len(answers.Failures) > 0
	for _, tier := range p.tiers {
		for _, row := range switches[tier] {
			lacksSender := row.countsAtSender && hasUnansweredSender
			if !hasUnansweredGuest[tier] && !lacksSender {
				continue
			}
			for _, id := range row.rules {
				totals[id] = totals[id].markPartial()
			}
		}
	}

	for i, rule := range report.Rules {
		id := ruleID{rule.ACL, rule.SecurityGroup, rule.Direction, rule.Rule}
		totals[id].fill(&report.Rules[i], r.Now())
	}
	return report
}

func hasHits(sw api.AgentSwitchHits) bool {
	return slices.ContainsFunc(sw.Rows, func(row api.AgentRowHits) bool { return row.Packets > 0 })
}

// maxClockError is how much too early an agent can date the start of a counter.
const maxClockError = 2 * time.Second

// hasCountedBefore reports whether a switch has counted packets before its VPC was created. A new
// VPC gets the datapaths of an earlier one, with their counters, if ovn-northd has missed the deletion.
func hasCountedBefore(sw api.AgentSwitchHits, createdAt time.Time) bool {
	return slices.ContainsFunc(sw.Rows, func(row api.AgentRowHits) bool {
		isOlder := row.LastHit.Before(createdAt) || row.Since.Before(createdAt.Add(-maxClockError))
		return row.Packets > 0 && isOlder
	})
}

// ruleID identifies an api.RuleHits.
type ruleID struct {
	acl, securityGroup string
	direction          model.Direction
	number             int
}

// switchRules has the ACL rows of one switch.
type switchRules map[api.ACLRowID]rowRules

// rowRules says for which rules an ACL row counts.
type rowRules struct {
	rules []ruleID
	// isEverywhere is true if each chassis with the switch has flows for the row, whatever the content of sets and groups.
	isEverywhere bool
	// countsAtSender is true for the copy of an ingress rule, which counts on the chassis of any sender.
	countsAtSender bool
}

// indexRules returns the rows of each tier's switch, by the name of the tier.
func indexRules(p *placement, rows *nbdb.State) map[string]switchRules {
	index := map[string]switchRules{}
	bySwitch := nbdb.ListSwitchACLs(rows)
	for _, tier := range model.List(p.graph, p.vpc, model.KindTier) {
		name := tier.Metadata.Name
		index[name] = switchRules{}
		for _, uuid := range bySwitch[translate.SwitchName(p.vpc, name)] {
			row := nbdb.Lookup[*nbdb.ACL](rows, uuid)
			if row == nil {
				continue
			}

			rules := listRulesOfRow(row)
			if translate.IsRoutedMemberDefault(row.ExternalIDs[translate.KeyKey]) {
				// The row also stands for the ACL's default, which a denied packet may name as its cause.
				if direction := rules[0].direction; deniesByDefault(model.ACLOf(p.graph, tier), direction) {
					rules = append(rules, ruleID{acl: tier.Spec.(*model.TierSpec).ACL, direction: direction})
				}
			}

			namesSetOrGroup := strings.ContainsAny(row.Match, "$@") // $address_set or @port_group
			index[name][api.NewACLRowID(row.Direction, row.Priority, row.Match)] = rowRules{
				rules:          rules,
				isEverywhere:   len(rules) > 0 && !namesSetOrGroup,
				countsAtSender: translate.IsActiveOpeningRow(row),
			}
		}
	}
	return index
}

func deniesByDefault(acl *model.ACLSpec, direction model.Direction) bool {
	if direction == model.Egress {
		return acl.Defaults.Egress == model.Deny
	}
	return acl.Defaults.Ingress == model.Deny
}

// addHits adds the counters of one chassis to the totals.
func (s switchRules) addHits(totals map[ruleID]total, hits api.AgentSwitchHits) {
	gap := later(hits.CompleteSince, s.findLastLostHit(hits))
	for _, row := range hits.Rows {
		for _, id := range s[row.ACLRowID].rules {
			totals[id] = totals[id].add(row, gap)
		}
	}
}

// addFormerHits is addHits for a chassis that no longer applies the rules. Its zeros do not show that a rule is unused.
func (s switchRules) addFormerHits(totals map[ruleID]total, hits api.AgentSwitchHits) {
	for _, row := range hits.Rows {
		for _, id := range s[row.ACLRowID].rules {
			if row.Packets > 0 {
				totals[id] = totals[id].add(row, time.Time{})
			}
		}
	}

	lostHit := s.findLastLostHit(hits)
	for _, row := range s {
		for _, id := range row.rules {
			totals[id] = totals[id].markLostHit(lostHit)
		}
	}
}

// findLastLostHit returns the time of the last packet that a chassis has counted for a row that no longer exists. Such
// packets may belong to any of the present rules, so the counts are complete only since then.
func (s switchRules) findLastLostHit(hits api.AgentSwitchHits) (last time.Time) {
	for _, row := range hits.Rows {
		if _, exists := s[row.ACLRowID]; !exists {
			last = later(last, row.LastHit)
		}
	}
	return last
}

// isAheadOf reports whether a chassis counts by older rules, because ovn-northd or ovn-controller lags.
func (s switchRules) isAheadOf(hits api.AgentSwitchHits) bool {
	isCounted := map[api.ACLRowID]bool{}
	for _, row := range hits.Rows {
		isCounted[row.ACLRowID] = true
	}

	for id, row := range s {
		if row.isEverywhere && !isCounted[id] {
			return len(hits.Rows) > 0 // otherwise no guest has run there
		}
	}
	return false
}

// listRulesOfRow returns two rules for the intersection of an ACL's rule with that of a group, and none for a built-in row.
func listRulesOfRow(row *nbdb.ACL) (ids []ruleID) {
	key := row.ExternalIDs[translate.KeyKey]
	isCopy := translate.IsOpeningRow(key)
	denies := row.Action == nbdb.ACLActionDrop || row.Action == nbdb.ACLActionReject
	if isCopy && !denies {
		return nil // the original row counts the packet
	}

	if translate.IsMemberDefault(key) {
		if row.Direction == nbdb.ACLDirectionFromLport && !isCopy {
			return []ruleID{{direction: model.Egress}}
		}
		return []ruleID{{direction: model.Ingress}}
	}

	rule, ok := translate.ParseRuleKey(key)
	if ok && rule.ACL != "" {
		ids = append(ids, ruleID{acl: rule.ACL, direction: rule.Direction, number: rule.Number})
	}
	if ok && rule.SecurityGroup != "" {
		ids = append(ids, ruleID{securityGroup: rule.SecurityGroup, direction: rule.Direction, number: rule.GroupRule})
	}
	return ids
}

// total is the sum of the rows of one rule, on all switches and chassis.
//
// Each chassis starts to count a row at its own time, and may lack some of the packets until a later time:
//
//	hv1   counts from 9:00 -------------------------------------> now
//	hv2            counts from 10:00 --- a guest arrives at 11:00 --> now
//
// A report has one time, api.RuleHits.Since, which must not claim too much:
//
//   - Of a rule with hits, it says that none is older. That is the earliest start of a row with packets.
//   - Of a rule without hits, it says that none can have been missed since then. That is the latest of all times, 11:00.
type total struct {
	connections, packets, bytes uint64
	lastHit                     time.Time
	earliestStart               time.Time // of the rows with packets
	latestGap                   time.Time // the last time at which any row can have missed a packet
	lostHit                     time.Time // the last packet of a former guest that may have matched the rule
	// isPartial is true if a chassis that applies the rule has not answered.
	isPartial bool
}

func (t total) markPartial() total {
	t.isPartial = true
	return t
}

func (t total) markLostHit(at time.Time) total {
	t.lostHit = later(t.lostHit, at)
	return t
}

// add returns the total with one more row. switchGap is the last time at which the row's switch can have missed a packet.
func (t total) add(row api.AgentRowHits, switchGap time.Time) total {
	t.connections += row.Connections
	t.packets += row.Packets
	t.bytes += row.Bytes
	t.lastHit = later(t.lastHit, row.LastHit)

	t.latestGap = later(t.latestGap, later(row.Since, switchGap))
	isEarlier := t.earliestStart.IsZero() || row.Since.Before(t.earliestStart)
	if row.Packets > 0 && isEarlier {
		t.earliestStart = row.Since
	}
	return t
}

func (t total) fill(hits *api.RuleHits, now time.Time) {
	if hits.Connections != nil {
		*hits.Connections = t.connections
	}
	hits.Packets = t.packets
	hits.Bytes = t.bytes
	hits.LastHit = t.lastHit.Truncate(time.Second)

	switch {
	case t.packets > 0:
		hits.Since = t.earliestStart.Truncate(time.Second)
	case t.isPartial, t.latestGap.IsZero():
		// Nothing shows that the rule is unused, so Since stays absent.
	default:
		hits.Since = later(t.latestGap, t.lostHit).Truncate(time.Second)
		hits.Recent = now.Sub(hits.Since) < minWatchTime
	}
}
