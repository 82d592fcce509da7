package summary

import (
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file summarizes the result of a reach query. A path is all allowed traffic between two endpoints. Its terms
// are the pieces of its text, such as "tcp 22 from 10.0.1.0/25", and its parts divide it by the rules that allow it.

// Row is traffic that is allowed from each of some sources to each of some destinations.
type Row struct {
	From, To []string // the names, as in api.ChangeLine
	Traffic  string   // such as "tcp 22 from 10.0.1.0/25", including any "via"
	// By and Replies are set only by MergeParts.
	By      []api.Decision
	Replies string
}

// MergeTerms returns the rows for the terms of all paths, except for those that concern no existing guest.
func MergeTerms(r *api.ReachResult) []Row {
	var entries []*entry
	for _, path := range r.Paths {
		for i, term := range path.Terms() {
			e := newPathEntry(path, term)
			if path.InTier && i == 0 { // any further terms pass the router, so ACLs do filter them
				e.facts.traffic += " (same tier, not filtered)"
			}
			entries = append(entries, e)
		}
	}
	return mergeRows(entries, r.Classes)
}

// MergeParts is like MergeTerms for the parts of the paths. It merges only parts that the same rules allow.
func MergeParts(r *api.ReachResult) []Row {
	var entries []*entry
	for _, path := range r.Paths {
		for _, part := range path.Parts {
			e := newPathEntry(path, part.String())
			e.facts.replies = part.Replies
			egress := api.ListDecisions(part.Egress, part.EgressGroup)
			ingress := api.ListDecisions(part.Ingress, part.IngressGroup)
			e.by = append(api.OmitBuiltinAllow(egress), api.OmitBuiltinAllow(ingress)...)
			entries = append(entries, e)
		}
	}
	return mergeRows(entries, r.Classes)
}

// newPathEntry returns the entry for a text such as "tcp 22 from 10.0.1.0/25".
func newPathEntry(path api.ReachPath, traffic string) *entry {
	packets, _, _ := strings.Cut(traffic, api.RepliesRemark)
	e := &entry{
		from:          path.From,
		to:            path.To,
		newGuestsOnly: path.NewGuestsOnly,
		facts: facts{
			traffic: traffic,
			from:    newSide(path.From, strings.Contains(packets, " from ")),
			to:      newSide(path.To, strings.Contains(packets, " to ")),
		},
	}
	if path.Forger != "" {
		e.facts.from.name = fmt.Sprintf("%s (forged by %s)", path.From, path.Forger)
	}
	return e
}

func mergeRows(entries []*entry, classes []api.Class) (rows []Row) {
	for i := range entries {
		entries[i].index = i
	}

	for _, b := range merge(entries, classes) {
		first := b.entries[0]
		if first.newGuestsOnly {
			continue
		}
		rows = append(rows, Row{
			From:    b.from.names,
			To:      b.to.names,
			Traffic: first.facts.traffic,
			By:      b.listDecisions(),
			Replies: first.facts.replies,
		})
	}
	return rows
}
