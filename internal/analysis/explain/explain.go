// Package explain maps northbound rows, and the texts in which OVN mentions them, to resources and rules.
//
// For example, a user pastes a line of ovn-controller's ACL log, or the output of ovn-trace, and learns which
// rules it is about. A stage hint is the first 8 digits of a row's UUID, which ovn-northd copies to the
// row's logical flows. mentions.go has the patterns of such texts, and this file finds and describes the rows.
package explain

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Input is a text to explain, with optional context.
type Input struct {
	Text string
	// Set provides file positions.
	Set *model.Set
	// Flows has the logical flows of the stage hints whose rows are not available. See ListUnknownHints.
	Flows []sbdb.HintedFlow
}

// Text explains the rows that a text mentions, in order. Earlier states take precedence. It fails only
// if the context ends.
func Text(ctx context.Context, input Input, states ...*nbdb.State) ([]api.Explanation, error) {
	x := &rowIndex{
		byName:     map[string][]nbdb.Row{},
		byID:       map[string][]nbdb.Row{},
		byFlow:     map[string][]*nbdb.ACL{},
		switchACLs: map[string][]string{},
		flows:      input.Flows,
	}
	for _, state := range states {
		x.add(state)
	}

	rows, err := x.findRows(ctx, input.Text)
	if err != nil {
		return nil, err
	}

	out := []api.Explanation{}
	for _, row := range rows {
		out = append(out, explainRow(row, input.Set))
	}
	return out, nil
}

// rowIndex finds rows by the identifiers that OVN prints.
type rowIndex struct {
	byName     map[string][]nbdb.Row  // ACLs, port groups and address sets
	byID       map[string][]nbdb.Row  // by UUID and by stage hint
	byFlow     map[string][]*nbdb.ACL // by pipeline and flow priority, such as "in2000"
	switchACLs map[string][]string    // ACL UUIDs by switch name
	flows      []sbdb.HintedFlow
}

// add indexes the rows of a state. Rows that were added earlier take precedence.
func (x *rowIndex) add(state *nbdb.State) {
	for name, acls := range nbdb.ListSwitchACLs(state) {
		x.switchACLs[name] = append(x.switchACLs[name], acls...)
	}
	for _, table := range translate.Tables() {
		for _, row := range state.Rows(table) {
			id := row.ID()
			if x.byID[id] != nil {
				continue
			}

			stageHint := id[:8]
			x.byID[id] = []nbdb.Row{row}
			x.byID[stageHint] = append(x.byID[stageHint], row)
			if acl, ok := row.(*nbdb.ACL); ok {
				x.byFlow[flowOf(acl)] = append(x.byFlow[flowOf(acl)], acl)
			}
			for _, name := range listRowNames(row) {
				x.byName[name] = append(x.byName[name], row)
			}
		}
	}
}

// listRowNames returns the names by which logs and matches refer to a row.
func listRowNames(row nbdb.Row) []string {
	switch row := row.(type) {
	case *nbdb.ACL:
		// The rows for members and for opening packets log under the name of a rule, which identifies only that rule.
		key := row.IDs()[translate.KeyKey]
		borrowsName := translate.IsMemberRow(key) && nbdb.NameOf(row) != translate.ACLName(key)
		_, isOfRule := translate.ParseRuleKey(key)
		isCopy := translate.IsOpeningRow(key) && (isOfRule || translate.IsMemberDefault(key))
		if row.Name != nil && !borrowsName && !isCopy {
			return []string{*row.Name}
		}
	case *nbdb.PortGroup:
		return []string{row.Name, row.Name + "_ip4", row.Name + "_ip6"}
	case *nbdb.AddressSet:
		return []string{row.Name}
	}
	return nil
}

// findRows returns the distinct rows that a text mentions, in order.
func (x *rowIndex) findRows(ctx context.Context, text string) ([]nbdb.Row, error) {
	p := patterns()
	var found []nbdb.Row
	seen := map[string]bool{}
	add := func(rows []nbdb.Row) {
		for _, row := range rows {
			if !seen[row.ID()] {
				seen[row.ID()] = true
				found = append(found, row)
			}
		}
	}

	var datapath string // from the latest line that names one; the flows that follow belong to it
	for line := range strings.Lines(text) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		line = strings.TrimSpace(line)
		if m := p.datapath.FindStringSubmatch(line); m != nil {
			datapath = m[1]
		}

		// Names, alone or in a log line.
		add(x.byName[strings.TrimLeft(line, "$@")])
		for _, m := range p.name.FindAllStringSubmatch(line, -1) {
			add(x.byName[m[1]])
		}

		// Stage hints and UUIDs. An ACL's label is its stage hint in decimal.
		if m := p.hint.FindStringSubmatch(line); m != nil {
			add(x.findHinted(datapath, m[1]))
			add(x.findHintedByFlow(datapath, m[1]))
		} else if label, err := strconv.ParseUint(line, 10, 32); err == nil {
			add(x.byID[fmt.Sprintf("%08x", label)])
		}
		for _, uuid := range p.uuid.FindAllString(line, -1) {
			add(x.byID[uuid])
		}

		// Logical flows, as ovn-trace and ovn-sbctl lflow-list print them.
		for _, pattern := range []*regexp.Regexp{p.tracedFlow, p.listedFlow} {
			if m := pattern.FindStringSubmatch(line); m != nil {
				group := func(name string) string { return m[pattern.SubexpIndex(name)] }
				add(x.findFlowACLs(datapath, group("pipeline")+group("priority"), group("match")))
			}
		}
	}
	return found, nil
}

// findHinted returns the rows behind the logical flows with a stage hint. ovn-northd merges the identical
// flows of different switches and keeps the hint of any one of them, which may be that of another VPC.
// So a hint stands for all equal ACL rows that apply to the datapath, or to any if that is unknown.
func (x *rowIndex) findHinted(datapath, hint string) (found []nbdb.Row) {
	_, isKnown := x.switchACLs[datapath]
	applied := map[string]bool{}
	for name, uuids := range x.switchACLs {
		if name == datapath || !isKnown {
			for _, uuid := range uuids {
				applied[uuid] = true
			}
		}
	}

	for _, row := range x.byID[hint] {
		hinted, isACL := row.(*nbdb.ACL)
		if !isACL || !isKnown || applied[hinted.UUID] {
			found = append(found, row)
		}
		if !isACL {
			continue
		}

		for _, other := range x.byFlow[flowOf(hinted)] {
			if other.UUID != hinted.UUID && applied[other.UUID] && haveEqualFlows(hinted, other) {
				found = append(found, other)
			}
		}
	}
	return found
}

// findHintedByFlow is like findHinted for a hint whose row is not in the index.
func (x *rowIndex) findHintedByFlow(datapath, hint string) (found []nbdb.Row) {
	_, isKnown := x.switchACLs[datapath]
	for _, flow := range x.flows {
		isOnDatapath := flow.Switch == datapath || !isKnown
		if flow.Hint != hint || !isOnDatapath {
			continue
		}

		pipeline := "out"
		if flow.IsIngress {
			pipeline = "in"
		}
		found = append(found, x.findFlowACLs(flow.Switch, fmt.Sprint(pipeline, flow.Priority), flow.Match)...)
	}
	return found
}

// flowOf returns the pipeline and the priority of an ACL row's logical flows, as in rowIndex.byFlow.
func flowOf(acl *nbdb.ACL) string {
	pipeline := "out"
	if acl.Direction == nbdb.ACLDirectionFromLport {
		pipeline = "in"
	}
	return fmt.Sprint(pipeline, acl.Priority+translate.ACLPriorityOffset)
}

// haveEqualFlows compares two rows with the same flowOf. A row that logs has its own name in its flows.
func haveEqualFlows(a, b *nbdb.ACL) bool {
	return a.Match == b.Match && a.Action == b.Action && maps.Equal(a.Options, b.Options) && !a.Log && !b.Log
}

// findFlowACLs returns the ACLs that a logical flow implements. A flow's match ends
// with its ACL's match. If the datapath is unknown, ACLs of all switches qualify.
func (x *rowIndex) findFlowACLs(datapath, flow, expr string) []nbdb.Row {
	var found []nbdb.Row
	applied, known := x.switchACLs[datapath]
	for _, acl := range x.byFlow[flow] {
		matches := expr == acl.Match || strings.HasSuffix(expr, "("+acl.Match+")") || strings.HasSuffix(expr, "&& "+acl.Match)
		if !matches {
			continue
		}
		if !known || slices.Contains(applied, acl.UUID) {
			found = append(found, acl)
		}
	}
	return found
}

func explainRow(row nbdb.Row, set *model.Set) api.Explanation {
	x := api.Explanation{
		Row:   row.ID(),
		Table: row.Table(),
		Key:   row.IDs()[translate.KeyKey],
		VPC:   row.IDs()[translate.KeyVPC],
	}
	if id, ok := translate.ResourceOf(row); ok {
		x.Resource = id.String()
	}
	if acl, ok := row.(*nbdb.ACL); ok {
		x.Name = nbdb.NameOf(row)
		x.Match = acl.Match
		x.Action = acl.Action
		x.Decision = DecisionOf(x.Key, acl.Action)
	}

	x.Description = describeRow(row)
	x.Locate(set)
	return x
}

// describeRow explains a row if its key is not enough.
func describeRow(row nbdb.Row) string {
	switch row := row.(type) {
	case *nbdb.LogicalRouterPolicy:
		if text := translate.DescribePolicy(row.IDs()[translate.KeyKey]); text != "" {
			return row.Action + ": " + text
		}
	case *nbdb.ACL:
		if translate.IsOpeningRow(row.IDs()[translate.KeyKey]) {
			return "applies ingress rules to the first packets of a connection, on the sender's hypervisor"
		}
		if rule, _ := translate.ParseRuleKey(row.IDs()[translate.KeyKey]); rule.ACL != "" && rule.SecurityGroup != "" {
			return "combined with " + api.Decision{SecurityGroup: rule.SecurityGroup, Direction: rule.Direction, Rule: rule.GroupRule}.Name()
		}
		if text := translate.DescribeACL(row.IDs()[translate.KeyKey]); text != "" {
			return string(RuleAction(row.Action)) + ": " + text
		}
	case *nbdb.NAT:
		if text := translate.DescribeNAT(row); text != "" {
			return text
		}
		return fmt.Sprintf("%s: %s for %s", row.Type, row.ExternalIP, row.LogicalIP)
	case *nbdb.LoadBalancer:
		return *cmp.Or(row.Protocol, new("tcp")) + " " + diag.Abbreviate(slices.Sorted(maps.Keys(row.Vips)))
	}
	return ""
}

// DecisionOf returns the rule or default that an ACL row implements, or nil.
func DecisionOf(key, action string) *api.Decision {
	row, ok := translate.ParseRuleKey(key)
	if !ok {
		return nil
	}
	if row.ACL == "" {
		return &api.Decision{
			SecurityGroup: row.SecurityGroup,
			Direction:     row.Direction,
			Rule:          row.GroupRule,
			Action:        RuleAction(action),
		}
	}
	return &api.Decision{ACL: row.ACL, Direction: row.Direction, Rule: row.Number, Action: RuleAction(action)}
}

// RuleAction converts the action of an ACL row to the action of a rule.
func RuleAction(action string) model.Action {
	switch action {
	case "drop":
		return model.Deny
	case "reject":
		return model.Reject
	}
	return model.Allow
}
