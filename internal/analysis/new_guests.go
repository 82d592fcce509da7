package analysis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// In a result, the endpoint "data" stands for the addresses of that tier which no security group filters.
// If every guest of the tier has groups, those addresses are all free. The entry "outside -> data all" is then
// true of a guest that is added later without groups, but people read it as "the database is open".
//
// This file marks such entries as NewGuestsOnly. Output for people has one note instead of them, and
// shows their traffic when such a guest is really added; see gate_guests.go. Only then does the traffic need
// an approval. JSON and the expectations keep all entries.

const concernsOnlyNewGuests = "this concerns only a new guest without security groups"

// groupTiers holds the names of the tiers that have guests, all of them with security groups.
type groupTiers map[string]bool

func findGroupTiers(v model.View, vpc string) groupTiers {
	v = model.WithoutPreconditions(v) // see addPreconditions
	tiers := groupTiers{}
	for _, tier := range model.List(v, vpc, model.KindTier) {
		if members, unfiltered := countGuests(v, tier.ID()); members > 0 && unfiltered == 0 {
			tiers[tier.Metadata.Name] = true
		}
	}
	return tiers
}

// addPreconditions makes the plan's transaction fail if one of the tiers gets another guest.
//
// Suppose that Alice opens the ACL of "data", which needs no approval because groups filter all its guests.
// Meanwhile Bob adds a guest without groups, and his plan has the old ACL. Nobody would approve that guest's traffic.
func (g groupTiers) addPreconditions(v model.View, vpc string) {
	for name := range g {
		countGuests(v, model.ID{Kind: model.KindTier, VPC: vpc, Name: name})
	}
}

// hasNoGuests reports whether an endpoint of a result stands only for free addresses.
func (g groupTiers) hasNoGuests(e api.Endpoint) bool {
	return e.Kind == api.EndpointTier && e.Groups == "" && g[e.Name]
}

// formatNewGuestNote returns the note that replaces all entries with NewGuestsOnly. example is the most dangerous of them.
func formatNewGuestNote(example string) string {
	return "not listed: the traffic of a guest that is added later without security groups, such as " + example
}

// markNewGuestPaths sets NewGuestsOnly in the result of a query, and adds the note.
func markNewGuestPaths(r *api.ReachResult, v model.View, o api.ReachOptions) {
	tiers := findGroupTiers(v, r.VPC)
	for _, e := range slices.Concat(o.From, o.To) {
		if e.Groups == api.NoGroups { // the query asks for such a guest
			delete(tiers, e.Name)
		}
	}

	var marked []api.ReachPath
	for i, path := range r.Paths {
		if tiers.hasNoGuests(path.From) || tiers.hasNoGuests(path.To) {
			r.Paths[i].NewGuestsOnly = true
			marked = append(marked, path)
		}
	}
	if len(marked) == 0 {
		return
	}

	example := marked[0]
	if i := slices.IndexFunc(marked, func(p api.ReachPath) bool { return p.From.Kind == api.EndpointOutside }); i >= 0 {
		example = marked[i]
	}
	for _, e := range []*api.Endpoint{&example.From, &example.To} {
		if tiers.hasNoGuests(*e) {
			e.Groups = api.NoGroups
		}
	}
	note := formatNewGuestNote(fmt.Sprintf("%s -> %s %s", example.From, example.To, api.ShortenAddresses(example.Traffic)))
	r.Notes = slices.Insert(r.Notes, 0, note)
}

// markNewGuestChanges sets NewGuestsOnly in a difference.
func (c Change) markNewGuestChanges(d *api.Difference) {
	markChanges := func(tiers groupTiers, changes []api.ReachChange) {
		for i, change := range changes {
			// A rule may name the address of a member that is added later. The plan of that member will not
			// show the traffic if it has the same groups as another guest, so this plan must.
			// From and To are nil unless the change is limited to some addresses of the endpoint.
			fromAnyFreeAddress := tiers.hasNoGuests(change.FromEndpoint) && change.From == nil
			toAnyFreeAddress := tiers.hasNoGuests(change.ToEndpoint) && change.To == nil
			concernsMembers := change.Via == api.ViaResolver // the resolver forwards for the whole tier
			changes[i].NewGuestsOnly = (fromAnyFreeAddress || toAnyFreeAddress) && !concernsMembers
		}
	}
	markExposures := func(tiers groupTiers, exposures []api.Exposure) {
		for i, e := range exposures {
			exposures[i].NewGuestsOnly = e.Attachment == "" && e.Groups == "" && tiers[e.Tier]
		}
	}

	tiersAfter := findGroupTiers(c.After, c.VPC)
	tiersAfter.addPreconditions(c.After, c.VPC)
	markChanges(tiersAfter, d.Opens)
	markChanges(tiersAfter, d.Replies)
	markExposures(tiersAfter, d.Exposure.Opens)

	// Closed traffic can concern a guest that leaves its last group, or one that joins its first group.
	tiersThroughout := findGroupTiers(c.Before, c.VPC)
	maps.DeleteFunc(tiersThroughout, func(name string, _ bool) bool { return !tiersAfter[name] })
	markChanges(tiersThroughout, d.Closes)
	markExposures(tiersThroughout, d.Exposure.Closes)
}

// noteOmittedLines adds the note about the lines that concern only new guests. The plan that adds such a guest will show
// its traffic. So the note is needed only if that traffic comes from outside, or if the plan would otherwise be empty.
func noteOmittedLines(d *api.Difference, omitted []api.ChangeLine) {
	hasLines := len(d.Lines)+len(d.Exposure.Lines) > 0
	example := slices.IndexFunc(omitted, func(line api.ChangeLine) bool {
		opensFromOutside := line.Effect == api.EffectOpens && line.Changes[0].FromEndpoint.Kind != api.EndpointTier
		return opensFromOutside || !hasLines
	})
	if example >= 0 {
		line := omitted[example]
		d.Notes = append(d.Notes, formatNewGuestNote(line.Effect.Sign()+" "+line.Summary()))
	}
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
