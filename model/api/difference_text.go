package api

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Effect says what a change does to some traffic.
type Effect string

// The effects. They are named like the lists of a Difference.
const (
	EffectOpens   Effect = "opens"
	EffectCloses  Effect = "closes"
	EffectReplies Effect = "replies"
)

// Sign returns the first character of a line with this effect: "+", "-" or "~".
func (e Effect) Sign() string {
	switch e {
	case EffectOpens:
		return "+"
	case EffectCloses:
		return "-"
	}
	return "~"
}

// ChangeLine merges the changes that differ only in their ends, for people to read. It holds for each
// source with each destination. The ends are named as in an expectation, so "app" means the whole tier.
type ChangeLine struct {
	Effect  Effect     `json:"effect" doc:"What happens to the traffic."`
	VPC     string     `json:"vpc" doc:"The VPC whose tiers and groups the line names."`
	From    []string   `json:"from" doc:"The sources, such as outside, app, group/web, app[admin+web], app[no groups] or peer/ops."`
	To      []string   `json:"to" doc:"The destinations, named like the sources."`
	Traffic string     `json:"trafficText" doc:"Protocols and ports, followed by the addresses and the way if only some are affected."`
	By      []Decision `json:"by,omitempty" doc:"The deciding rules. The security group * means that the group differs from guest to guest."`
	Replies string     `json:"replies,omitempty" doc:"What happens to the replies, if that changes or if some are dropped."`
	Outside bool       `json:"outside,omitempty" doc:"True if one end is outside the VPC."`
	Forged  bool       `json:"forged,omitempty" doc:"True if the sources are attachments without port security, and the traffic needs a forged address."`

	// Changes has the exact changes that the line stands for, with the line's whole way as their Via.
	// A server does not send them.
	Changes []ReachChange `json:"-"`
}

// maxListedEnds is enough for a large VPC, such as one with six tiers in each of three zones.
const maxListedEnds = 20

// JoinEnds lists the sources, the destinations or the backends of a line. If there are more than 20, it only counts the others.
func JoinEnds(names []string) string {
	if len(names) <= maxListedEnds {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedEnds], ", "), len(names)-maxListedEnds)
}

// Summary returns a text such as "group/app -> group/db tcp 3306". It shortens long lists of ends and of addresses.
func (l ChangeLine) Summary() string {
	return fmt.Sprintf("%s -> %s %s", JoinEnds(l.From), JoinEnds(l.To), ShortenAddresses(l.Traffic))
}

// String returns the sign, the VPC and the summary, followed by the rules and the treatment of replies.
func (l ChangeLine) String() string {
	text := l.Effect.Sign() + " " + PrefixVPC(l.VPC, l.Summary())
	if l.Forged {
		subject := "these guests"
		if len(l.From) == 1 {
			subject = l.From[0]
		}
		text += fmt.Sprintf(" (%s can forge any address: port security is off)", subject)
	}
	if len(l.By) > 0 {
		text += "   by " + JoinDecisions(l.By)
	}
	if l.Replies != "" {
		text += ", replies " + l.Replies
	}
	return text
}

// String returns the Lines and the Notes. It does not look at Opens, Closes and Replies.
//
// The text continues that of Exposure.String. It omits the exposure, and the file positions which that text has.
// Each line is escaped, so that a line break in the name of a file cannot add a line.
func (d *Difference) String() string {
	located := locatedRules{}
	for _, line := range d.Exposure.Lines {
		located.omitKnownPositions(line)
	}

	var b strings.Builder
	for _, line := range d.Lines {
		b.WriteString(diag.Escape(located.omitKnownPositions(line).String()))
		if line.Outside && line.Effect == EffectOpens {
			b.WriteString("   OUTSIDE")
		}
		b.WriteString("\n")
	}
	for _, note := range d.Notes {
		fmt.Fprintln(&b, "note:", diag.Escape(note))
	}
	return b.String()
}

// String returns the Lines, each escaped with [diag.Escape].
func (d ExposureDifference) String() string {
	located := locatedRules{}
	var b strings.Builder
	for _, line := range d.Lines {
		fmt.Fprintln(&b, diag.Escape(located.omitKnownPositions(line).String()))
	}
	return b.String()
}

// locatedRules holds the rules whose file position a text has already given.
type locatedRules map[Decision]bool

// omitKnownPositions returns a line without the positions that an earlier line has, and records its other positions.
func (located locatedRules) omitKnownPositions(line ChangeLine) ChangeLine {
	line.By = slices.Clone(line.By)
	for i, rule := range line.By {
		if located[rule] {
			line.By[i].File = ""
		}
		located[rule] = true
	}
	return line
}

// CutChanges splits the text of a Difference or an ExposureDifference into at most limit changes and all notes,
// with their line ends. If there are more changes, rest counts them by sign. Otherwise it is "".
//
// Opened traffic comes first, so it could fill the limit. A third of the lines is therefore reserved for the other changes.
func CutChanges(text string, limit int) (lines []string, rest string) {
	var opened, others, notes []string
	for line := range strings.Lines(text) {
		switch {
		case strings.HasPrefix(line, "note:"):
			notes = append(notes, line)
		case strings.HasPrefix(line, EffectOpens.Sign()):
			opened = append(opened, line)
		default:
			others = append(others, line)
		}
	}

	reserved := min(len(others), limit/3)
	keptOpened := min(len(opened), limit-reserved)
	keptOthers := min(len(others), limit-keptOpened)

	lines = slices.Concat(opened[:keptOpened], others[:keptOthers], notes)
	return lines, countOmitted(slices.Concat(opened[keptOpened:], others[keptOthers:]))
}

// inboundOpening matches a line that opens traffic from outside or from a peer.
var inboundOpening = regexp.MustCompile(`^\+ (\S+: )?(outside -> |peer/)`)

// countOmitted returns a text such as "and 12 more: 9 opened (2 from outside), 3 closed", or "" for no lines.
func countOmitted(lines []string) string {
	if len(lines) == 0 {
		return ""
	}

	count := func(prefix string) (n int) {
		for _, line := range lines {
			if strings.HasPrefix(line, prefix) {
				n++
			}
		}
		return n
	}

	var counts []string
	if n := count(EffectOpens.Sign()); n > 0 {
		text := fmt.Sprintf("%d opened", n)
		inbound := 0
		for _, line := range lines {
			if inboundOpening.MatchString(line) {
				inbound++
			}
		}
		if inbound > 0 {
			text += fmt.Sprintf(" (%d from outside)", inbound)
		}
		counts = append(counts, text)
	}
	if n := count(EffectCloses.Sign()); n > 0 {
		counts = append(counts, fmt.Sprintf("%d closed", n))
	}
	if n := count(EffectReplies.Sign()); n > 0 {
		counts = append(counts, fmt.Sprintf("%d with changed replies", n))
	}
	return fmt.Sprintf("and %d more: %s", len(lines), strings.Join(counts, ", "))
}
