package analysis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// In a result, the endpoint "data" stands for the addresses of that tier which no security group filters.
// If every guest of the tier has groups, those addresses are all free. The line "outside -> data all" is then
// true of a guest that is added later without groups, but people read it as "the database is open".
//
// This file marks such entries as NewGuestsOnly, and summarizes them in one note for each tier. Output
// for people shows the note instead of the entries. JSON and the gates keep all entries.

const concernsOnlyNewGuests = "this concerns only a new guest without security groups"

// groupTiers holds the names of the tiers that have guests, all of them with security groups.
type groupTiers map[string]bool

func findGroupTiers(v model.View, vpc string) groupTiers {
	v = model.Unguarded(v) // only the wording depends on the result
	tiers := groupTiers{}
	for _, tier := range model.List(v, vpc, model.KindTier) {
		members := v.Count(tier.ID(), model.IndexMembers)
		if members > 0 && members == v.Count(tier.ID(), model.IndexOf(model.KindAttachment)) {
			tiers[tier.Metadata.Name] = true
		}
	}
	return tiers
}

// hasNoGuests reports whether an endpoint of a result stands only for free addresses.
func (g groupTiers) hasNoGuests(e api.Endpoint) bool {
	return e.Kind == api.EndpointTier && e.Groups == "" && g[e.Name]
}

// newGuestSummary collects what a new guest without groups could do, by tier and then by one of the verbs below.
// The values name the other endpoint and the traffic, as in "outside (tcp 22)".
type newGuestSummary map[string]map[string][]string

// The verbs of a summary, in the order of a note.
const (
	verbReached    = "be reached from"
	verbReach      = "reach"
	verbNotReached = "no longer be reached from"
	verbNotReach   = "no longer reach"
)

// add records allowed or closed traffic, if an endpoint has no guests. It reports whether that is so.
func (s newGuestSummary) add(tiers groupTiers, from, to api.Endpoint, traffic string, isClosed bool) bool {
	inbound := verbReached
	outbound := verbReach
	if isClosed {
		inbound = verbNotReached
		outbound = verbNotReach
	}
	record := func(tier api.Endpoint, verb string, other api.Endpoint) {
		if s[tier.Name] == nil {
			s[tier.Name] = map[string][]string{}
		}
		entries := s[tier.Name][verb]
		entry := fmt.Sprintf("%s (%s)", other, traffic)
		if other.Kind == api.EndpointOutside { // comes first, so that a note never omits it
			s[tier.Name][verb] = slices.Insert(entries, 0, entry)
		} else {
			s[tier.Name][verb] = append(entries, entry)
		}
	}
	switch {
	case tiers.hasNoGuests(from) && tiers.hasNoGuests(to): // traffic between two new guests would only lengthen the notes
	case tiers.hasNoGuests(to):
		record(to, inbound, from)
	case tiers.hasNoGuests(from):
		record(from, outbound, to)
	default:
		return false
	}
	return true
}

func (s newGuestSummary) formatNotes() (notes []string) {
	for _, tier := range slices.Sorted(maps.Keys(s)) {
		var clauses []string
		for _, verb := range []string{verbReached, verbReach, verbNotReached, verbNotReach} {
			if entries := s[tier][verb]; len(entries) > 0 {
				clauses = append(clauses, "could "+verb+" "+diag.Abbreviate(entries))
			}
		}
		notes = append(notes, fmt.Sprintf("all guests in %s have security groups; a new guest without groups %s",
			tier, strings.Join(clauses, ", and ")))
	}
	return notes
}

// markNewGuestPaths sets NewGuestsOnly in the result of a query, and adds the notes.
func markNewGuestPaths(r *api.ReachResult, v model.View) {
	tiers := findGroupTiers(v, r.VPC)
	summary := newGuestSummary{}
	for i, path := range r.Paths {
		r.Paths[i].NewGuestsOnly = summary.add(tiers, path.From, path.To, path.Traffic, false)
	}
	r.Notes = append(summary.formatNotes(), r.Notes...)
}

// markNewGuestChanges sets NewGuestsOnly in the opened and closed traffic, and adds the notes.
func (c Change) markNewGuestChanges(d *api.Difference) {
	summary := newGuestSummary{}
	mark := func(v model.View, changes []api.ReachChange, exposures []api.Exposure, isClosed bool) {
		tiers := findGroupTiers(v, c.VPC)
		for i, change := range changes {
			if change.Via != api.ViaResolver { // the resolver forwards for members too
				changes[i].NewGuestsOnly = summary.add(tiers, change.FromEndpoint, change.ToEndpoint, change.DescribeTraffic(), isClosed)
			}
		}
		for i, e := range exposures {
			if e.Attachment == "" {
				change := e.AsChange()
				exposures[i].NewGuestsOnly = summary.add(tiers, change.FromEndpoint, change.ToEndpoint, change.DescribeTraffic(), isClosed)
			}
		}
	}
	mark(c.After, d.Opens, d.Exposure.Opens, false)
	mark(c.Before, d.Closes, d.Exposure.Closes, true)
	d.Notes = append(d.Notes, summary.formatNotes()...)
}

// noteNewGuestViolations sets the note of a verdict whose violations concern no existing guest.
func noteNewGuestViolations(verdict *api.Verdict, v model.View) {
	if len(verdict.Violations) == 0 {
		return
	}
	tiers := findGroupTiers(v, verdict.VPC)
	hasNoGuests := func(text, groups string) bool {
		e, err := api.ParseEndpoint(text)
		if e.Kind == "" { // a tier takes precedence over an attachment of the same name
			e.Kind = api.EndpointTier
		}
		e.Groups = groups
		return err == nil && tiers.hasNoGuests(e)
	}
	for _, violation := range verdict.Violations {
		if !hasNoGuests(verdict.From, violation.FromGroups) && !hasNoGuests(verdict.To, violation.ToGroups) {
			return
		}
	}
	verdict.Note = concernsOnlyNewGuests + ", so name a security group as group/NAME instead of the tier"
}
