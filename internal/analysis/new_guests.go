package analysis

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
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

// verbs describe the traffic to and from a new guest.
type verbs struct{ inbound, outbound string }

var (
	allowedVerbs = verbs{inbound: "be reached from", outbound: "reach"}
	closedVerbs  = verbs{inbound: "no longer be reached from", outbound: "no longer reach"}
)

// add records allowed or closed traffic, if an endpoint has no guests. It reports whether that is so.
func (s newGuestSummary) add(tiers groupTiers, from, to api.Endpoint, traffic string, v verbs) bool {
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
		record(to, v.inbound, from)
	case tiers.hasNoGuests(from):
		record(from, v.outbound, to)
	default:
		return false
	}
	return true
}

func (s newGuestSummary) formatNotes() (notes []string) {
	for _, tier := range slices.Sorted(maps.Keys(s)) {
		var clauses []string
		for _, verb := range []string{allowedVerbs.inbound, allowedVerbs.outbound, closedVerbs.inbound, closedVerbs.outbound} {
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
		r.Paths[i].NewGuestsOnly = summary.add(tiers, path.From, path.To, path.Traffic, allowedVerbs)
	}
	r.Notes = append(summary.formatNotes(), r.Notes...)
}

// markNewGuestChanges sets NewGuestsOnly in the opened and closed traffic, and adds the notes.
func (c Change) markNewGuestChanges(d *api.Difference) {
	c.markCreatedMembers(d)
	summary := newGuestSummary{}
	mark := func(tiers groupTiers, changes []api.ReachChange, exposures []api.Exposure, v verbs) {
		for i, change := range changes {
			if !change.NewGuestsOnly && change.Via != api.ViaResolver { // the resolver forwards for members too
				changes[i].NewGuestsOnly = summary.add(tiers, change.FromEndpoint, change.ToEndpoint, change.DescribeTraffic(), v)
			}
		}
		for i, e := range exposures {
			if !e.NewGuestsOnly && e.Attachment == "" {
				change := e.AsChange()
				exposures[i].NewGuestsOnly = summary.add(tiers, change.FromEndpoint, change.ToEndpoint, change.DescribeTraffic(), v)
			}
		}
	}
	tiersAfter := findGroupTiers(c.After, c.VPC)
	mark(tiersAfter, d.Opens, d.Exposure.Opens, allowedVerbs)

	// Closed traffic can concern a guest that leaves its last group, or one that joins its first group.
	tiersThroughout := findGroupTiers(c.Before, c.VPC)
	maps.DeleteFunc(tiersThroughout, func(name string, _ bool) bool { return !tiersAfter[name] })
	mark(tiersThroughout, d.Closes, d.Exposure.Closes, closedVerbs)
	d.Notes = append(d.Notes, summary.formatNotes()...)
}

// markCreatedMembers sets NewGuestsOnly in the traffic that closes for the attachments that the change creates.
// A new member is compared with a free address. Its groups seem to close traffic, although no guest has had that traffic.
func (c Change) markCreatedMembers(d *api.Difference) {
	var names []string
	var addresses []netip.Addr
	for _, r := range getExisting(c.After, c.Changed) {
		spec, isAttachment := r.Spec.(*model.AttachmentSpec)
		if isAttachment && len(spec.SecurityGroups) > 0 && r.Scope() == c.VPC && c.Before.Get(r.ID()) == nil {
			names = append(names, r.Metadata.Name)
			addresses = append(addresses, spec.Addresses...)
		}
	}
	if len(names) == 0 || len(d.Closes) == 0 {
		return
	}
	created := iputil.SetOf(iputil.HostPrefixes(addresses))
	isCreated := func(set *netipx.IPSet) bool { return set != nil && iputil.IsEmpty(iputil.Subtract(set, created)) }
	for i, change := range d.Closes {
		d.Closes[i].NewGuestsOnly = isCreated(change.Packets.From) || isCreated(change.Packets.To)
	}
	for i, e := range d.Exposure.Closes {
		d.Exposure.Closes[i].NewGuestsOnly = isCreated(e.Packets.To)
	}
	d.Notes = append(d.Notes, fmt.Sprintf(`new guests (%s) get all traffic that their groups and ACLs allow; "ovn-vpc reach" lists it`,
		diag.Abbreviate(names)))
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
