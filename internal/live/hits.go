package live

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Hits returns the counters of all rules and defaults of a VPC.
func (r *Reader) Hits(ctx context.Context, vpc string) (*api.HitReport, error) {
	p, err := r.readPlacement(ctx, vpc)
	if err != nil {
		return nil, err
	}
	rows, err := r.Source.ReadRows(ctx, vpc, nil)
	if err != nil {
		return nil, err
	}
	answers := r.Agents.ReadHits(ctx, p.agents, vpc)
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	rules := indexRules(nbdb.NewState(rows...))
	totals := map[ruleID]total{}
	for _, answer := range answers.Values {
		for _, sw := range answer.Switches {
			byRow := rules[translate.SwitchName(vpc, p.tiers[sw.Datapath])] // nil for a datapath of no current tier
			for _, row := range sw.Rows {
				for _, id := range byRow[row.ACLRowID] {
					totals[id] = totals[id].add(row, sw.LastArrival)
				}
			}
		}
	}
	report := &api.HitReport{Rules: listRules(p.graph, vpc), Answered: len(answers.Values), Unanswered: r.listUnanswered(p, answers.Failures)}
	for tier := range p.findTiersOn(report.Unanswered) {
		for _, ids := range rules[translate.SwitchName(vpc, tier)] {
			for _, id := range ids {
				totals[id] = totals[id].markPartial()
			}
		}
	}
	for i, rule := range report.Rules {
		totals[ruleID{rule.ACL, rule.SecurityGroup, rule.Direction, rule.Rule}].fill(&report.Rules[i])
	}
	return report, nil
}

// PlanHits adds the counters to the rules that a plan changes in a VPC.
func (r *Reader) PlanHits(ctx context.Context, vpc string, changes map[api.Decision]api.RuleChange) (*api.PlanHits, error) {
	hits := &api.PlanHits{Rules: []api.ChangedRule{}}
	if len(changes) == 0 {
		return hits, nil
	}
	report, err := r.Hits(ctx, vpc)
	if err != nil {
		return nil, err
	}
	hits.Unanswered = report.Unanswered
	for _, rule := range report.Rules {
		if change, isChanged := changes[rule.Decision()]; isChanged {
			hits.Rules = append(hits.Rules, api.ChangedRule{Change: change, RuleHits: rule})
		}
	}
	return hits, nil
}

// ruleID identifies an api.RuleHits.
type ruleID struct {
	acl, securityGroup string
	direction          model.Direction
	number             int
}

// indexRules returns the rules for which each ACL row counts, by the name of the switch.
func indexRules(rows *nbdb.State) map[string]map[api.ACLRowID][]ruleID {
	index := map[string]map[api.ACLRowID][]ruleID{}
	for name, uuids := range nbdb.ListSwitchACLs(rows) {
		index[name] = map[api.ACLRowID][]ruleID{}
		for _, uuid := range uuids {
			if row := nbdb.Lookup[*nbdb.ACL](rows, uuid); row != nil {
				index[name][api.NewACLRowID(row.Direction, row.Priority, row.Match)] = listRulesOfRow(row)
			}
		}
	}
	return index
}

// listRulesOfRow returns two rules for the intersection of an ACL's rule with that of a group, and none for a built-in row.
func listRulesOfRow(row *nbdb.ACL) (ids []ruleID) {
	key := row.ExternalIDs[translate.KeyKey]
	if translate.IsMemberDefault(key) {
		if row.Direction == nbdb.ACLDirectionFromLport {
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
type total struct {
	connections, packets, bytes uint64
	lastHit                     time.Time
	// countedSince is when the first row with packets began to count.
	countedSince time.Time
	// completeSince is the time after which no packet can be missing. A guest that has come from another
	// chassis may have left counters there, so its arrival is such a time.
	completeSince time.Time
	// isPartial is true if a chassis that applies the rule has not answered.
	isPartial bool
}

func (t total) markPartial() total {
	t.isPartial = true
	return t
}

func (t total) add(row api.AgentRowHits, lastArrival time.Time) total {
	t.connections += row.Connections
	t.packets += row.Packets
	t.bytes += row.Bytes
	t.lastHit = later(t.lastHit, row.LastHit)
	t.completeSince = later(t.completeSince, later(row.Since, lastArrival))
	isEarlier := t.countedSince.IsZero() || row.Since.Before(t.countedSince)
	if row.Packets > 0 && isEarlier {
		t.countedSince = row.Since
	}
	return t
}

func (t total) fill(hits *api.RuleHits) {
	if hits.Connections != nil {
		*hits.Connections = t.connections
	}
	hits.Packets = t.packets
	hits.Bytes = t.bytes
	hits.LastHit = t.lastHit.Truncate(time.Second)
	if t.packets > 0 {
		hits.Since = t.countedSince.Truncate(time.Second)
	} else if !t.isPartial {
		hits.Since = t.completeSince.Truncate(time.Second)
	}
}
