package view

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// FormatReachTable returns a table of the allowed traffic.
func FormatReachTable(r *api.ReachResult) string {
	rows := [][]string{{"FROM", "TO", "TRAFFIC"}}
	for _, row := range summary.MergeTerms(r) {
		rows = append(rows, []string{api.JoinEnds(row.From), api.JoinEnds(row.To), api.ShortenAddresses(row.Traffic)})
	}
	return alignColumns(rows)
}

// FormatReachRuleTable returns a table of the allowed traffic and the rules that allow it.
func FormatReachRuleTable(r *api.ReachResult) string {
	rows := [][]string{{"FROM", "TO", "TRAFFIC", "EGRESS RULE", "INGRESS RULE", "REPLIES"}}
	for _, row := range summary.MergeParts(r) {
		rows = append(rows, []string{
			api.JoinEnds(row.From), api.JoinEnds(row.To), api.ShortenAddresses(row.Traffic),
			formatDecisions(row.By, model.Egress), formatDecisions(row.By, model.Ingress), cmp.Or(row.Replies, "allowed"),
		})
	}
	return alignColumns(rows)
}

// formatDecisions returns the decisions of one direction, or "-" if there are none.
func formatDecisions(decisions []api.Decision, direction model.Direction) string {
	selected := slices.DeleteFunc(slices.Clone(decisions), func(d api.Decision) bool { return d.Direction != direction })
	return cmp.Or(api.JoinDecisions(selected), "-")
}

func alignColumns(rows [][]string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = diag.Escape(cell)
		}
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // writing to a strings.Builder cannot fail
	return b.String()
}

// FormatMermaid returns a Mermaid flowchart (https://mermaid.js.org/syntax/flowchart.html). If
// there are several VPCs, each is a subgraph. Unfiltered traffic within a tier is omitted.
func FormatMermaid(results ...*api.ReachResult) string {
	var b strings.Builder
	b.WriteString("flowchart LR\n")
	for i, r := range results {
		if len(results) > 1 {
			fmt.Fprintf(&b, "  subgraph v%d[\"%s\"]\n", i, r.VPC)
		}

		declare := func(id string, e api.Endpoint) { fmt.Fprintf(&b, "  %s[\"%s\"]\n", id, e) }
		names := declareNodes(r, nodePrefix(i, results), declare)
		for _, p := range r.Paths {
			if !p.InTier && !p.NewGuestsOnly {
				fmt.Fprintf(&b, "  %s -->|\"%s\"| %s\n", names[p.From], joinTerms(p, "<br>"), names[p.To])
			}
		}

		if len(results) > 1 {
			b.WriteString("  end\n")
		}
	}
	return b.String()
}

// FormatDOT is like FormatMermaid, but returns a Graphviz graph
// (https://graphviz.org/doc/info/lang.html).
func FormatDOT(results ...*api.ReachResult) string {
	var b strings.Builder
	name := "VPCs"
	if len(results) == 1 {
		name = results[0].VPC
	}
	fmt.Fprintf(&b, "digraph %q {\n  rankdir=LR;\n", name)

	for i, r := range results {
		if len(results) > 1 {
			fmt.Fprintf(&b, "  subgraph %q {\n  label=%q;\n", "cluster_"+r.VPC, r.VPC)
		}

		declare := func(id string, e api.Endpoint) { fmt.Fprintf(&b, "  %s [label=%q];\n", id, e) }
		names := declareNodes(r, nodePrefix(i, results), declare)
		for _, p := range r.Paths {
			if !p.InTier && !p.NewGuestsOnly {
				fmt.Fprintf(&b, "  %s -> %s [label=%q];\n", names[p.From], names[p.To], joinTerms(p, "\n"))
			}
		}

		if len(results) > 1 {
			b.WriteString("  }\n")
		}
	}
	b.WriteString("}\n")
	return b.String()
}

// joinTerms returns the label of a path's arrow.
func joinTerms(p api.ReachPath, separator string) string {
	return api.ShortenAddresses(strings.Join(p.Terms(), separator))
}

// nodePrefix returns the prefix for the node IDs of results[i].
func nodePrefix(i int, results []*api.ReachResult) string {
	if len(results) == 1 {
		return "n"
	}
	return fmt.Sprintf("v%dn", i)
}

// declareNodes assigns node IDs to the endpoints in order of appearance, and calls declare for
// each.
func declareNodes(r *api.ReachResult, prefix string, declare func(id string, e api.Endpoint)) map[api.Endpoint]string {
	names := map[api.Endpoint]string{}
	for _, p := range r.Paths {
		if p.NewGuestsOnly {
			continue
		}
		for _, e := range []api.Endpoint{p.From, p.To} {
			if names[e] == "" {
				names[e] = prefix + strconv.Itoa(len(names))
				declare(names[e], labelClass(r, e))
			}
		}
	}
	return names
}

// labelClass returns an endpoint as a diagram names it. If some guests of the tier app have a security group,
// they get a node such as "app[web]". The rest of the tier is then labeled "app[no groups]", because a reader
// would take "app" for the whole tier.
func labelClass(r *api.ReachResult, e api.Endpoint) api.Endpoint {
	hasMembers := slices.ContainsFunc(r.Classes, func(class api.Class) bool { return class.Endpoint != e && e.Contains(class.Endpoint) })
	if hasMembers {
		e.Groups = api.NoGroups
	}
	return e
}
