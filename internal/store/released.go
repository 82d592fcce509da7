package store

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The store remembers the IP and MAC addresses that resources have released (given up). Allocation gives them back to
// the same resource, and to others last. The markers of VPCs and external networks hold these lists:
//
//	marker/VPC/shop                                TIME       KEEP SIZE VALUES
//	  released/Attachment/web-1                  = 1790000000 1024 35   10.0.1.5 0a:58:0a:00:01:05
//	  released/FloatingIP/www                    = 1790000000 1024 35   203.0.113.7
//	marker/ExternalNetwork/public
//	  released/203.0.113.7                       = 1790000000 1024 0    vpc=shop offering=small
//
// A VPC's list disappears with the VPC. A network's list tells all VPCs what to choose last. For an IP address, it
// also names the VPC that has released the address, and that VPC's offering; see model.Quarantine.
//
// A marker is in every snapshot of its scope, so a list costs no read. Unlike a record, it has no tokens, so an attach
// does not write it. The fields have no preconditions: a wrong field can spoil a choice or a quarantine, but claims keep
// addresses unique.
//
// Format 3 had fields like those of a network in the records of tiers and networks. They still count, and are never written.

const releasedPrefix = "released/"

// These prefixes mark the words of a field that are not values.
const (
	vpcWordPrefix      = "vpc="
	offeringWordPrefix = "offering="
)

// These limits bound a list. See release.maxNewerReleases.
const (
	keepAfterEdit  = 128
	keepAfterApply = 1024
	maxReleaseAge  = 30 * 24 * time.Hour

	// maxEarlierValues limits the values that a resource's field keeps from earlier releases.
	maxEarlierValues = 16

	// maxQuarantined limits the releases of one quarantineGroup that a list keeps although it has no room.
	// Without a limit, a tenant could fill the list with the addresses of an IPv6 pool.
	maxQuarantined = 1024
)

// release is one field of a list.
type release struct {
	time    int64 // Unix time
	keep    int   // keepAfterEdit or keepAfterApply
	vpcSize int   // the number of resources that the VPC had left
	values  []model.HeldValue

	// vpc and offering are those of a model.Release. Formats 3 and 4 lack them, so those releases have no quarantine.
	vpc, offering string
}

// parseRelease decodes the text of a field. Missing or corrupt numbers count as 0.
func parseRelease(text string) (r release) {
	words := strings.Fields(text)
	for i, word := range words {
		switch i {
		case 0:
			r.time, _ = strconv.ParseInt(word, 10, 64)
		case 1:
			r.keep, _ = strconv.Atoi(word)
		case 2:
			r.vpcSize, _ = strconv.Atoi(word)
		default:
			r.parseWord(word)
		}
	}
	return r
}

// parseWord decodes one of the words that follow the numbers.
func (r *release) parseWord(word string) {
	if vpc, ok := strings.CutPrefix(word, vpcWordPrefix); ok {
		r.vpc = vpc
	} else if offering, ok := strings.CutPrefix(word, offeringWordPrefix); ok {
		r.offering = offering
	} else {
		r.values = append(r.values, model.ParseHeldValue(word))
	}
}

func (r release) String() string {
	text := fmt.Sprint(r.time, r.keep, r.vpcSize)
	for _, value := range r.values {
		text += " " + value.String()
	}
	if r.vpc != "" {
		text += " " + vpcWordPrefix + r.vpc
	}
	if r.offering != "" {
		text += " " + offeringWordPrefix + r.offering
	}
	return text
}

func (r release) isQuarantined(now time.Time) bool {
	return r.vpc != "" && now.Sub(time.Unix(r.time, 0)) < model.Quarantine
}

// quarantineGroup identifies the releases that can push each other out of a list before their quarantine ends.
// A tenant can make up the names of VPCs, but not its offering.
type quarantineGroup struct {
	offering string
	isIPv6   bool
}

// maxNewerReleases returns the number of newer fields at which a list forgets the release. size is the VPC's present size.
//
// A VPC that starts and stops guests all day thus has about keepAfterEdit fields, which never push out those of a
// prune. A VPC that shrinks has room for all that it has lost, even if the guests were deleted one by one.
func (r release) maxNewerReleases(now time.Time, size int) int {
	// Integers are faster than times, and a write checks every release.
	if r.time < now.Unix()-int64(maxReleaseAge/time.Second) {
		return keepAfterEdit
	}
	return max(r.keep, keepAfterEdit) + max(r.vpcSize-size, 0)
}

// findListOwner returns the VPC or the external network whose list covers the addresses within a resource.
func findListOwner(within model.ID) model.ID {
	if within.Scope() == model.SharedScope {
		return within
	}
	return model.VPCID(within.Scope())
}

// holderField returns the name of the field with the values that a resource has released.
func holderField(id model.ID) string { return releasedPrefix + string(id.Kind) + "/" + id.Name }

// Released returns the addresses that were released in a tier or an external network.
// The result may also have those of the VPC's other tiers, and addresses that are in use again.
func (s *Snapshot) Released(within model.ID) model.Releases {
	return releaseIndexes{s.entry(markerKey(findListOwner(within))).indexReleases(), s.entry(recordKey(within)).indexReleases()}
}

// LastRelease returns the release of a value for which model.Claim.HasQuarantine is true. It returns false if it knows none.
func (s *Snapshot) LastRelease(c model.Claim) (model.Release, bool) {
	r := parseRelease(s.entry(markerKey(c.Within)).field(releasedPrefix + c.Value))
	return model.Release{Time: time.Unix(r.time, 0), VPC: r.vpc, Offering: r.offering}, r.vpc != ""
}

// Former returns the values that a resource, or an earlier one with its name, has released. The latest come first.
func (s *Snapshot) Former(id model.ID) []model.HeldValue {
	return parseRelease(s.entry(markerKey(findListOwner(id))).field(holderField(id))).values
}

// FormerOfKind returns the values that the resources of a kind have released in a VPC. The latest come first.
func (s *Snapshot) FormerOfKind(vpc string, kind model.Kind) (values []model.HeldValue) {
	prefix := holderField(model.ID{Kind: kind})
	for r := range s.entry(markerKey(model.VPCID(vpc))).indexReleases().newestFirst.Scan {
		if strings.HasPrefix(r.field, prefix) {
			values = append(values, r.values...)
		}
	}
	return values
}

// ExpectRevert announces that the batch applies files. Somebody may revert those days later, so the addresses that
// the batch releases are remembered for longer.
func (b *Batch) ExpectRevert() { b.expectsRevert = true }

// writeReleased updates the lists for the batch's records. before has the resources without the batch's changes.
func (b *Batch) writeReleased(before *model.Graph) {
	template := release{time: b.now.Unix(), keep: keepAfterEdit}
	if b.expectsRevert {
		template.keep = keepAfterApply
	}

	b.listEdits = map[model.ID][]string{}
	grown := map[model.ID]bool{} // the owners of the lists with new fields
	for _, u := range b.updates {
		if b.writeHolderField(before, u, template) {
			grown[findListOwner(u.id)] = true
		}

		for _, c := range b.listReleasedClaims(u.before) {
			owner := findListOwner(c.Within)
			if c.IsWithinShared() {
				field := template
				if c.HasQuarantine() {
					field.vpc = u.id.Scope()
					field.offering = model.OfferingNameOf(b.snap.Graph, field.vpc)
				}
				b.setListField(owner, releasedPrefix+c.Value, field.String())
			}
			grown[owner] = true
		}

		// A public address that is in use again needs no place in the list.
		for _, c := range b.graph.StoredClaims(u.after) {
			if c.IsWithinShared() {
				b.deleteListField(c.Within, releasedPrefix+c.Value)
			}
		}
	}

	for owner := range grown {
		b.trimList(owner)
	}
}

// listReleasedClaims returns the addresses of a replaced resource that nobody holds any more. r may be nil.
func (b *Batch) listReleasedClaims(r *model.Resource) []model.Claim {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(r.Claims(), func(c model.Claim) bool { return !c.DelayReuse || len(b.graph.Holders(c)) > 0 })
}

// writeHolderField adds the values that a resource releases to its field, and removes those that it has again.
// It reports whether the resource releases any.
func (b *Batch) writeHolderField(before *model.Graph, u recordUpdate, template release) bool {
	owner := findListOwner(u.id)
	name := holderField(u.id)
	field := parseRelease(b.currentEntry(markerKey(owner)).field(name))

	held := b.graph.HeldValues(u.after)
	released := subtractValues(before.HeldValues(u.before), held)
	earlier := subtractValues(field.values, slices.Concat(held, released))

	if len(released) > 0 {
		field = template
		field.vpcSize = b.graph.Count(owner, model.IndexAll)
		earlier = earlier[:min(len(earlier), maxEarlierValues)]
	}
	field.values = slices.Concat(released, earlier)

	if len(field.values) == 0 {
		b.deleteListField(owner, name)
	} else {
		b.setListField(owner, name, field.String())
	}
	return len(released) > 0
}

// subtractValues removes from a the addresses that b has too.
func subtractValues(a, b []model.HeldValue) []model.HeldValue {
	return slices.DeleteFunc(a, func(value model.HeldValue) bool {
		return slices.ContainsFunc(b, func(other model.HeldValue) bool { return other.Address == value.Address })
	})
}

// setListField does nothing if the owner of the list is deleted.
func (b *Batch) setListField(owner model.ID, name, text string) {
	key := markerKey(owner)
	if marker := b.currentEntry(key); marker != nil && marker.field(name) != text {
		b.editFields(key)[name] = text
		b.listEdits[owner] = append(b.listEdits[owner], name)
	}
}

func (b *Batch) deleteListField(owner model.ID, name string) {
	if key := markerKey(owner); b.currentEntry(key).field(name) != "" {
		delete(b.editFields(key), name)
		b.listEdits[owner] = append(b.listEdits[owner], name)
	}
}

// trimList forgets the releases for which a list has no room. Releases of the same second do not count against each
// other, so a change never forgets what it has released itself.
func (b *Batch) trimList(owner model.ID) {
	marker := b.currentEntry(markerKey(owner))
	if marker == nil {
		return
	}
	index := b.committedEntry(marker.key).indexReleases()
	index.update(marker.fields, b.listEdits[owner])
	size := b.graph.Count(owner, model.IndexAll)

	quarantined := map[quarantineGroup]int{}
	kept := 0
	newer := 0 // those of the kept releases that are newer than r
	var previousTime int64
	for r := range index.newestFirst.Scan {
		if r.time < previousTime {
			newer = kept
		}
		previousTime = r.time

		// A tenant must not end the quarantine of another tenant's address by releasing many addresses itself.
		isProtected := false
		if r.isQuarantined(b.now) {
			group := quarantineGroup{offering: r.offering, isIPv6: strings.Contains(r.field, ":")}
			quarantined[group]++
			isProtected = quarantined[group] <= maxQuarantined
		}

		// The other releases can seem newer than our own if a clock was wrong.
		if isProtected || r.time == b.now.Unix() || newer < r.maxNewerReleases(b.now, size) {
			kept++
		} else {
			b.deleteListField(owner, r.field)
		}
	}
}
