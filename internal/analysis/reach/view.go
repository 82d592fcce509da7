package reach

import (
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Table formats the paths in columns: from, to, traffic.
func Table(r *api.ReachResult) string {
	rows := [][]string{{"FROM", "TO", "TRAFFIC"}}
	for _, p := range r.Paths {
		text := p.Traffic
		if p.InTier {
			direct := p.Parts[0].Traffic // any further parts are routed
			text = direct + " (in the tier, not filtered)" + strings.TrimPrefix(text, direct)
		}
		rows = append(rows, []string{p.From.String(), p.To.String(), text})
	}
	return columns(rows)
}

// RuleTable formats one line for each part, with the rules that allow it.
func RuleTable(r *api.ReachResult) string {
	rows := [][]string{{"FROM", "TO", "TRAFFIC", "OUT BY", "IN BY", "REPLIES"}}
	for _, p := range r.Paths {
		for _, part := range p.Parts {
			replies := part.Replies
			if replies == "" {
				replies = "pass"
			}
			rows = append(rows, []string{p.From.String(), p.To.String(), part.String(), by(part.Egress), by(part.Ingress), replies})
		}
	}
	return columns(rows)
}

func by(d *api.Decision) string {
	if d == nil {
		return "-"
	}
	return d.String()
}

func columns(rows [][]string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	w.Flush() // into a strings.Builder, which takes all
	return b.String()
}

// Mermaid is a flowchart (https://mermaid.js.org/syntax/flowchart.html), of several
// VPCs with a box for each. What stays in a tier is left out.
func Mermaid(results ...*api.ReachResult) string {
	var b strings.Builder
	b.WriteString("flowchart LR\n")
	for i, r := range results {
		if len(results) > 1 {
			fmt.Fprintf(&b, "  subgraph v%d[\"%s\"]\n", i, r.VPC)
		}
		names := declareNodes(r, prefix(i, results), func(id string, e api.Endpoint) { fmt.Fprintf(&b, "  %s[\"%s\"]\n", id, e) })
		for _, p := range r.Paths {
			if !p.InTier {
				fmt.Fprintf(&b, "  %s -->|\"%s\"| %s\n", names[p.From], p.Traffic, names[p.To])
			}
		}
		if len(results) > 1 {
			b.WriteString("  end\n")
		}
	}
	return b.String()
}

// DOT is a graph for Graphviz (https://graphviz.org/doc/info/lang.html), of several
// VPCs with a box for each. What stays in a tier is left out.
func DOT(results ...*api.ReachResult) string {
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
		names := declareNodes(r, prefix(i, results), func(id string, e api.Endpoint) { fmt.Fprintf(&b, "  %s [label=%q];\n", id, e) })
		for _, p := range r.Paths {
			if !p.InTier {
				fmt.Fprintf(&b, "  %s -> %s [label=%q];\n", names[p.From], names[p.To], p.Traffic)
			}
		}
		if len(results) > 1 {
			b.WriteString("  }\n")
		}
	}
	b.WriteString("}\n")
	return b.String()
}

// prefix begins the names of a result's nodes.
func prefix(i int, results []*api.ReachResult) string {
	if len(results) == 1 {
		return "n"
	}
	return fmt.Sprintf("v%dn", i)
}

// declareNodes gives each end an identifier, in the order in which they come up.
func declareNodes(r *api.ReachResult, prefix string, declare func(id string, e api.Endpoint)) map[api.Endpoint]string {
	names := map[api.Endpoint]string{}
	for _, p := range r.Paths {
		for _, e := range []api.Endpoint{p.From, p.To} {
			if names[e] == "" {
				names[e] = prefix + strconv.Itoa(len(names))
				declare(names[e], e)
			}
		}
	}
	return names
}
