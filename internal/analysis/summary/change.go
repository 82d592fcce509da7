package summary

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file summarizes the traffic that a plan opens and closes. It turns each change into an entry for merge
// (summary.go), and each resulting block into a line. An exposure is traffic from an external network to a guest,
// and its entrance is the way in, such as a floating IP or a load balancer.

// AddLines sets the Lines of a difference and of its exposure. It returns the lines that it leaves
// out because they concern only guests that may be added later, with the most dangerous first.
//
// isChanged reports whether the plan changes a rule.
func AddLines(d *api.Difference, isChanged func(api.Decision) bool) (omitted []api.ChangeLine) {
	list := func(effect api.Effect, changes []api.ReachChange, classes []api.Class) (kept []api.ChangeLine) {
		changes = JoinPeerAddresses(omitUnchangedRules(changes, isChanged), d.Peers)
		for _, line := range MergeChanges(effect, changes, classes) {
			if line.Changes[0].NewGuestsOnly { // then all changes of the line are like that
				omitted = append(omitted, line)
			} else {
				kept = append(kept, line)
			}
		}
		return kept
	}

	d.Exposure.Lines = slices.Concat(
		list(api.EffectOpens, asChanges(d.Exposure.Opens), d.OpeningClasses),
		list(api.EffectCloses, asChanges(d.Exposure.Closes), d.ClosingClasses),
	)
	d.Lines = slices.Concat(
		list(api.EffectOpens, omitCoveredForgeries(d.Opens), d.OpeningClasses),
		list(api.EffectCloses, d.Closes, d.ClosingClasses),
		list(api.EffectReplies, d.Replies, d.OpeningClasses),
	)
	return omitted
}

// omitUnchangedRules returns the changes with fewer rules: if a changed rule decides a change, the result names no
// other rules for it. The argument is not modified.
//
// Suppose that a group in ten tiers gets a rule. Its traffic also passes an old rule in the ACL of each tier.
// If the lines named those rules, each tier would need its own line.
func omitUnchangedRules(changes []api.ReachChange, isChanged func(api.Decision) bool) []api.ReachChange {
	isUnchanged := func(d api.Decision) bool { return !isChanged(d) }
	hasBoth := func(c api.ReachChange) bool {
		return slices.ContainsFunc(c.By, isChanged) && slices.ContainsFunc(c.By, isUnchanged)
	}
	if !slices.ContainsFunc(changes, hasBoth) {
		return changes // the list can have 100,000 changes, so avoid a copy
	}

	copies := slices.Clone(changes)
	for i, c := range copies {
		if hasBoth(c) {
			copies[i].By = slices.DeleteFunc(slices.Clone(c.By), isUnchanged)
		}
	}
	return copies
}

func asChanges(exposures []api.Exposure) (changes []api.ReachChange) {
	for i := range exposures {
		changes = append(changes, AsChange(&exposures[i]))
	}
	return changes
}

// AsChange describes an exposure as traffic from outside to its tier, which an api.Opening can cover.
// The exposure must have its Packets, which a server does not send.
func AsChange(e *api.Exposure) api.ReachChange {
	c := api.ReachChange{
		FromEndpoint:  api.Endpoint{Kind: api.EndpointOutside},
		ToEndpoint:    api.Endpoint{Kind: api.EndpointTier, Name: e.Tier, Groups: e.Groups},
		Traffic:       e.TargetTraffic,
		Protocols:     e.TargetProtocols,
		From:          e.Sources,
		To:            e.Destinations,
		Via:           e.DescribeEntrance(),
		Outside:       true,
		By:            api.ListDecisions(e.Rule, e.GroupRule),
		Replies:       e.Replies,
		NewGuestsOnly: e.NewGuestsOnly,
		Exposure:      e,
	}

	// The rules see the packets after NAT.
	c.Packets = api.PacketSet{Traffic: e.TargetProtocols.Set, From: e.Packets.From, To: e.Packets.To}
	if e.TargetAddress.IsValid() {
		c.Packets.To = iputil.SetOf([]netip.Prefix{iputil.HostPrefix(e.TargetAddress)})
	}
	c.Possible = traffic.All().Only(e.Family())
	return c
}

// FormatOpening returns the text of the api.Opening that approves a line. It has the VPC and the summary,
// with no list shortened.
// The line must be a result of this package, because a server does not send its Changes.
func FormatOpening(l api.ChangeLine) string {
	first := l.Changes[0]
	if l.Forged { // the line stands for all source addresses
		first.From = nil
	}
	text := fmt.Sprintf("%s -> %s %s", strings.Join(l.From, ", "), strings.Join(l.To, ", "), first.DescribeTraffic())
	return api.PrefixVPC(l.VPC, text)
}

// MergeChanges returns the lines for changes that have the same effect. Traffic that opens
// from outside or from a peer comes first, because it is the most dangerous.
func MergeChanges(effect api.Effect, changes []api.ReachChange, classes []api.Class) (lines []api.ChangeLine) {
	entries := make([]*entry, len(changes))
	for i, c := range changes {
		entries[i] = newChangeEntry(c)
		entries[i].index = i
	}
	markPartlyExposedClasses(entries, changes, classes)

	for _, b := range merge(entries, classes) {
		first := changes[b.entries[0].index]
		line := api.ChangeLine{
			Effect:  effect,
			From:    b.from.names,
			To:      b.to.names,
			Traffic: b.entries[0].facts.traffic,
			By:      b.listDecisions(),
			Replies: first.Replies,
			Outside: first.Outside,
			Forged:  first.ForgedBy != "",
		}
		if line.Forged {
			line.From = first.Forgers
		}
		if effect == api.EffectReplies {
			line.Replies = cmp.Or(line.Replies, "allowed")
		}

		// A line of exposures names all their entrances. Only its text for people is shortened.
		way := first.Via
		if first.Exposure != nil {
			way = describeEntrances(b, changes, func(names []string) string { return strings.Join(names, ", ") })
			first.Via = describeEntrances(b, changes, api.JoinEnds)
			line.Traffic = first.DescribeTraffic()
		}
		line.Changes = make([]api.ReachChange, len(b.entries))
		for i, e := range b.entries {
			line.Changes[i] = changes[e.index]
			line.Changes[i].Via = way
		}
		lines = append(lines, line)
	}

	if effect == api.EffectOpens {
		// The danger is 1 for outside, 0 for a peer, and -1 for all other sources.
		sources := []api.EndpointKind{api.EndpointPeer, api.EndpointOutside}
		danger := func(l api.ChangeLine) int { return slices.Index(sources, l.Changes[0].FromEndpoint.Kind) }
		slices.SortStableFunc(lines, func(a, b api.ChangeLine) int { return cmp.Compare(danger(b), danger(a)) })
	}
	return lines
}

func newChangeEntry(c api.ReachChange) *entry {
	e := &entry{
		from:          c.FromEndpoint,
		to:            c.ToEndpoint,
		by:            omitAllowingDefaults(c.By),
		newGuestsOnly: c.NewGuestsOnly,
		facts: facts{
			replies: c.Replies,
			from:    newSide(c.FromEndpoint, c.From != nil),
			to:      newSide(c.ToEndpoint, c.To != nil),
		},
	}

	switch {
	case c.ForgedBy != "": // name the guests without port security, instead of all addresses that they can forge
		e.facts.from = side{kind: api.EndpointAttachment, naming: namedAlone, name: c.ForgedBy}
		c.From = nil
	case c.Via == api.ViaResolver: // the source is the whole tier
		e.facts.from.naming = namedByLabel
	case c.Exposure != nil:
		// If "web" loses a rule, the exposure of app[base+web] names only the default of the first group, "base".
		// That would blame the wrong group, so name none in particular.
		if len(c.ToEndpoint.ListGroups()) > 1 {
			e.by = generalize(e.by)
		}

		// This text only decides which entries merge. MergeChanges replaces it by a readable one.
		c.Via = classifyEntrance(c.Exposure)
	}

	e.facts.traffic = c.DescribeTraffic()
	return e
}

// markPartlyExposedClasses keeps a line from naming a group, if only some of its members are backends or have a floating IP.
func markPartlyExposedClasses(entries []*entry, changes []api.ReachChange, classes []api.Class) {
	type key struct {
		line  lineKey
		class api.Endpoint
	}
	keys := map[int]key{}                // by the index of the entry
	exposed := map[key]map[string]bool{} // the names of the exposed attachments
	for i, e := range entries {
		if exposure := changes[i].Exposure; exposure != nil && exposure.Attachment != "" {
			k := key{e.key(), e.to}
			keys[i] = k
			if exposed[k] == nil {
				exposed[k] = map[string]bool{}
			}
			exposed[k][exposure.Attachment] = true
		}
	}

	members := map[api.Endpoint]int{}
	for _, class := range classes {
		members[class.Endpoint] = class.Members
	}
	for i, k := range keys {
		if len(exposed[k]) != members[k.class] {
			entries[i].facts.to.naming = namedByTier
		}
	}
}

// omitAllowingDefaults returns the decisions that are worth naming. A default that allows the traffic is not
// among them if a rule decides too. Otherwise one ingress rule would get a line for each source's egress default.
func omitAllowingDefaults(decisions []api.Decision) []api.Decision {
	isRule := func(d api.Decision) bool { return d.Rule != 0 }
	isAllowingDefault := func(d api.Decision) bool {
		isHiddenByPeer := d.ACL == "" && d.SecurityGroup == ""
		return !isRule(d) && d.Action == model.Allow && !isHiddenByPeer
	}

	if slices.ContainsFunc(decisions, isRule) {
		return slices.DeleteFunc(slices.Clone(decisions), isAllowingDefault)
	}
	return api.OmitBuiltinAllow(decisions)
}

// classifyEntrance returns a text that is equal for the floating IPs, load balancers and so on that may share a line.
func classifyEntrance(e *api.Exposure) string {
	return fmt.Sprintln(e.Network, e.Family(), e.Kind, e.Through, e.NextHopOf)
}

// describeEntrances returns the way into the VPC for a block of exposures, such as
// "LoadBalancer www (203.0.113.50 tcp 80 to web-1, web-2)". It names each entrance once.
// join lists the entrances, and the receivers of each.
func describeEntrances(b block, changes []api.ReachChange, join func([]string) string) string {
	var entrances []api.Exposure
	receivers := map[string][]string{} // by the text of the entrance
	for _, e := range b.entries {
		exposure := *changes[e.index].Exposure
		key := describeWithReceiver(exposure, "*")
		if receivers[key] == nil {
			entrances = append(entrances, exposure)
		}
		receivers[key] = append(receivers[key], cmp.Or(exposure.Attachment, exposure.Address))
	}

	var texts []string
	for _, entrance := range entrances {
		names := slices.Sorted(slices.Values(receivers[describeWithReceiver(entrance, "*")]))
		texts = append(texts, describeWithReceiver(entrance, join(slices.Compact(names))))
	}
	return join(texts)
}

// describeWithReceiver describes an entrance with another text in place of the attachment, or of the prefix of a routed tier.
func describeWithReceiver(e api.Exposure, receiver string) string {
	if e.Attachment == "" {
		e.Address = receiver
	} else {
		e.Attachment = receiver
	}
	return e.DescribeEntrance()
}

// omitCoveredForgeries omits each forged change whose line would say nothing new. Such lines have
// no source addresses, so "all except tcp 443" from some addresses adds nothing to "all" from others.
func omitCoveredForgeries(changes []api.ReachChange) []api.ReachChange {
	if !slices.ContainsFunc(changes, func(c api.ReachChange) bool { return c.ForgedBy != "" }) {
		return changes
	}

	keys := make([]string, len(changes)) // all but the traffic and the source addresses
	similar := map[string][]int{}
	for i, c := range changes {
		if c.ForgedBy != "" && !c.Protocols.Empty() {
			c.Traffic = ""
			c.From = nil
			keys[i] = c.String()
			similar[keys[i]] = append(similar[keys[i]], i)
		}
	}

	var kept []api.ReachChange
	for i, c := range changes {
		isCovered := slices.ContainsFunc(similar[keys[i]], func(k int) bool {
			other := changes[k].Protocols.Set
			if c.Protocols.Equal(other) {
				return k < i // of equal changes, the first stays
			}
			return c.Protocols.Minus(other).Empty()
		})
		if !isCovered {
			kept = append(kept, c)
		}
	}
	return kept
}
