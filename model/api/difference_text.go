package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// String returns the changes for people to read: "+" for Opens, "-" for Closes and "~" for Replies. The Notes follow.
// The traffic that opens from outside or from a peer comes first, because it is the most dangerous. The changes with NewGuestsOnly are
// left to the Notes.
//
// The text continues that of Exposure.String. It omits the exposure, and the file positions which that text has.
func (d *Difference) String() string {
	w := newChangeWriter()
	for _, e := range slices.Concat(d.Exposure.Opens, d.Exposure.Closes) {
		if e.NewGuestsOnly {
			continue
		}
		for _, rule := range ListDecisions(e.Rule, e.GroupRule) {
			w.located[rule] = true
		}
	}
	var fromOutside, fromPeers, others []ReachChange
	for _, c := range omitCoveredForgeries(omitNewGuests(d.Opens)) {
		switch c.FromEndpoint.Kind {
		case EndpointOutside:
			fromOutside = append(fromOutside, c)
		case EndpointPeer:
			fromPeers = append(fromPeers, c)
		default:
			others = append(others, c)
		}
	}
	for _, c := range slices.Concat(fromOutside, fromPeers, others) {
		line := w.format(c)
		if c.Outside {
			line += "   OUTSIDE"
		}
		fmt.Fprintln(w, "+", line)
	}
	for _, c := range omitNewGuests(d.Closes) {
		fmt.Fprintln(w, "-", w.format(c))
	}
	for _, c := range d.Replies {
		if c.Replies == "" {
			c.Replies = "allowed"
		}
		fmt.Fprintln(w, "~", w.format(c))
	}
	for _, note := range d.Notes {
		fmt.Fprintln(w, "note:", note)
	}
	return w.String()
}

// String returns the changes for people to read: "+" for Opens and "-" for Closes.
// Changes that differ only in the attachment share a line.
func (d ExposureDifference) String() string {
	w := newChangeWriter()
	for _, c := range omitNewGuests(mergeBackends(d.Opens)) {
		fmt.Fprintln(w, "+", w.format(c))
	}
	for _, c := range omitNewGuests(mergeBackends(d.Closes)) {
		fmt.Fprintln(w, "-", w.format(c))
	}
	return w.String()
}

func omitNewGuests(changes []ReachChange) []ReachChange {
	return slices.DeleteFunc(slices.Clone(changes), func(c ReachChange) bool { return c.NewGuestsOnly })
}

// CutChanges splits the text of a Difference or an ExposureDifference into at most limit changes and all notes, with their line ends.
// If there are more changes, rest says how many, and how many of those open traffic from outside. Otherwise it is "".
func CutChanges(text string, limit int) (lines []string, rest string) {
	var notes []string
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "note:") {
			notes = append(notes, line)
		} else {
			lines = append(lines, line)
		}
	}
	if len(lines) <= limit {
		return append(lines, notes...), ""
	}
	rest = fmt.Sprintf("and %d more", len(lines)-limit)
	inbound := 0
	for _, line := range lines[limit:] {
		if strings.HasPrefix(line, "+ "+string(EndpointOutside)+" -> ") || strings.HasPrefix(line, "+ "+string(EndpointPeer)+"/") {
			inbound++
		}
	}
	if inbound > 0 {
		rest += fmt.Sprintf(", of which %d open traffic from outside", inbound)
	}
	return append(lines[:limit], notes...), rest
}

// changeWriter collects lines, and gives the file position of each rule only once.
type changeWriter struct {
	strings.Builder
	located map[Decision]bool
}

func newChangeWriter() *changeWriter { return &changeWriter{located: map[Decision]bool{}} }

// format returns the text of a change, without the positions that an earlier line has.
func (w *changeWriter) format(c ReachChange) string {
	c.By = slices.Clone(c.By)
	for i, rule := range c.By {
		if w.located[rule] {
			c.By[i].File = ""
		}
		w.located[rule] = true
	}
	return c.String()
}

// mergeBackends returns one change for each group of exposures whose text differs only in the attachment.
func mergeBackends(exposures []Exposure) []ReachChange {
	var groups []Exposure
	var backends [][]string // parallel to groups
	indexes := map[string]int{}
	for _, e := range exposures {
		anonymous := e
		if e.Attachment != "" {
			anonymous.Attachment = "*"
		}
		key := e.Network + " " + anonymous.AsChange().String()
		i, found := indexes[key]
		if !found {
			i = len(groups)
			indexes[key] = i
			groups = append(groups, e)
			backends = append(backends, nil)
		}
		backends[i] = append(backends[i], e.Attachment)
	}
	changes := make([]ReachChange, len(groups))
	for i, e := range groups {
		slices.Sort(backends[i])
		e.Attachment = diag.Abbreviate(slices.Compact(backends[i]))
		changes[i] = e.AsChange()
	}
	return changes
}

// omitCoveredForgeries omits each forged change whose line would say nothing new. Such lines have
// no source addresses, so "all except tcp 443" from some addresses adds nothing to "all" from others.
func omitCoveredForgeries(changes []ReachChange) []ReachChange {
	keys := make([]string, len(changes)) // the text without the traffic
	similar := map[string][]int{}
	for i, c := range changes {
		if c.ForgedBy != "" && !c.Protocols.Empty() {
			c.Traffic = ""
			keys[i] = c.String()
			similar[keys[i]] = append(similar[keys[i]], i)
		}
	}
	var kept []ReachChange
	for i, c := range changes {
		isCovered := slices.ContainsFunc(similar[keys[i]], func(k int) bool {
			other := changes[k].Protocols.Set
			if c.Protocols.Equal(other) {
				return k < i
			}
			return c.Protocols.Minus(other).Empty()
		})
		if !isCovered {
			kept = append(kept, c)
		}
	}
	return kept
}
