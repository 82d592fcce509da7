package oracle_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// An approval is a line of the plan, no more and no less. As in a team's file of approvals, the lines
// of the earlier edits stay approved.
func TestApprovalIsALineOfThePlan(t *testing.T) {
	seen := coverage{}
	var earlier []api.ChangeLine
	forEachEdit(t, 8, 100, func(e *edit) {
		diff, skipped := analysis.DiffReach(e.t.Context(), e.change)
		require.Empty(e.t, skipped)
		if diff == nil {
			return
		}

		e.checkOwnLinesSuffice(diff, seen)

		own := slices.DeleteFunc(slices.Concat(diff.Exposure.Lines, diff.Lines), func(l api.ChangeLine) bool { return l.Effect != api.EffectOpens })
		opened := slices.Clone(diff.Opens)
		for i := range diff.Exposure.Opens {
			opened = append(opened, summary.AsChange(&diff.Exposure.Opens[i]))
		}
		opened = slices.DeleteFunc(opened, func(c api.ReachChange) bool { return c.NewGuestsOnly })
		for range min(len(opened), 10) {
			e.checkUndescribedPacketIsRejected(diff, slices.Concat(earlier, own), oracle.Pick(e.before.rand, opened...), seen)
		}

		const maxEarlier = 50
		earlier = slices.Concat(own, earlier)
		earlier = earlier[:min(len(earlier), maxEarlier)]
	})
	seen.require(t, "line with  from ", "line with  to ", "line with  via ", "line with (except ", "line with can forge", "line with group/",
		"narrowed: dropped", "narrowed: from", "narrowed: to", "narrowed: traffic", "narrowed: via")
}

// checkApprovals returns the errors of the gate. The openings pass through their text, as on the way to a server.
func (e *edit) checkApprovals(diff *api.Difference, lines []string) diag.Diagnostics {
	var openings []api.Opening
	for _, line := range lines {
		given, err := api.ParseOpening(line)
		require.NoError(e.t, err)
		received, err := api.ParseOpening(given.String())
		require.NoError(e.t, err, line)
		openings = append(openings, received)
	}
	return analysis.CheckOpenings(e.t.Context(), api.VPCPlan{VPC: e.change.VPC, Reach: diff}, e.change, openings)
}

var suggestedOpening = regexp.MustCompile(`--allow-open '([^']*)', or change the spec$`)

var omittedAddresses = regexp.MustCompile(`[.:/][0-9a-f]* and \d+ more`)

// checkOwnLinesSuffice approves a plan by its printed lines, and by the suggestions in the gate's errors.
func (e *edit) checkOwnLinesSuffice(diff *api.Difference, seen coverage) {
	text := diff.Exposure.String() + diff.String()
	var printed []string
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "+ ") {
			continue
		}
		if omittedAddresses.MatchString(line) {
			_, err := api.ParseOpening(line)
			require.ErrorContains(e.t, err, "it is shortened")
			continue
		}
		printed = append(printed, line)
		for _, part := range []string{" from ", " to ", " via ", "(except ", "can forge", "group/"} {
			seen["line with "+part] += strings.Count(line, part)
		}
	}

	// In place of a shortened line, a user takes the whole line from the error.
	for _, line := range slices.Concat(diff.Exposure.Lines, diff.Lines) {
		if line.Effect == api.EffectOpens && omittedAddresses.MatchString(line.Summary()) {
			printed = append(printed, summary.FormatOpening(line))
		}
	}
	require.Empty(e.t, e.checkApprovals(diff, printed), text)

	var suggested []string
	for _, d := range e.checkApprovals(diff, nil) {
		match := suggestedOpening.FindStringSubmatch(d.Fix)
		require.NotNil(e.t, match, d.Fix)
		require.Contains(e.t, text, "+ "+api.ShortenAddresses(match[1]))
		suggested = append(suggested, match[1])
	}
	require.Empty(e.t, e.checkApprovals(diff, suggested), text)
}

// checkUndescribedPacketIsRejected picks one packet that a plan opens. It approves all lines as they are,
// except that it narrows those which describe the packet. The gate must reject the plan.
func (e *edit) checkUndescribedPacketIsRejected(diff *api.Difference, lines []api.ChangeLine, c api.ReachChange, seen coverage) {
	p, ok := e.pickPacket(c)
	if !ok {
		return
	}

	var approved []string
	for _, line := range lines {
		parts := splitLine(line)
		if !parts.describes(c, p) {
			approved = append(approved, summary.FormatOpening(line))
			continue
		}

		ends := parts.from + " -> " + parts.to
		const allAddresses = "0.0.0.0/0, ::/0"
		narrowed := map[string]string{
			"from":    fmt.Sprintf("%s all from %s (except %s)", ends, allAddresses, p.Src),
			"to":      fmt.Sprintf("%s all to %s (except %s)", ends, allAddresses, p.Dst),
			"traffic": fmt.Sprintf("%s %s", ends, traffic.All().Minus(p.Header.Set())),
			"via":     ends + " all via gateway another",
		}
		kind := oracle.Pick(e.before.rand, "dropped", "from", "to", "traffic", "via")
		if kind != "dropped" {
			approved = append(approved, narrowed[kind])
		}
		seen["narrowed: "+kind]++
	}
	require.NotEmpty(e.t, e.checkApprovals(diff, approved), "%s opens %s, but the gate accepts:\n%s", c, p, strings.Join(approved, "\n"))
}

// pickPacket returns a packet of a change, with addresses from the borders of its ranges.
func (e *edit) pickPacket(c api.ReachChange) (oracle.Packet, bool) {
	headers, _ := c.Packets.Traffic.Headers(50)
	header := oracle.Pick(e.before.rand, headers...)
	listOfFamily := func(set *netipx.IPSet) []netip.Addr {
		if set == nil { // the resolver forwards for the whole tier
			set = iputil.SetOf(e.after.actual.Tier(c.FromEndpoint.Name).Prefixes)
		}
		return slices.DeleteFunc(listBorders(set), func(a netip.Addr) bool { return iputil.FamilyOf(a) != header.Family })
	}

	sources := listOfFamily(c.Packets.From)
	destinations := listOfFamily(c.Packets.To)
	if len(sources) == 0 || len(destinations) == 0 {
		return oracle.Packet{}, false
	}
	return oracle.NewPacket(oracle.Pick(e.before.rand, sources...), oracle.Pick(e.before.rand, destinations...), header), true
}

// lineParts holds the texts of a line. It does not use api.ParseOpening, so that each checks the other.
type lineParts struct{ from, to, traffic, sources, destinations, via string }

var trafficParts = regexp.MustCompile(`^(.*?)(?: from (.*?))??(?: to (.*?))??(?: via (.*))?$`)

func splitLine(line api.ChangeLine) lineParts {
	match := trafficParts.FindStringSubmatch(line.Traffic)
	return lineParts{strings.Join(line.From, ", "), strings.Join(line.To, ", "), match[1], match[2], match[3], match[4]}
}

// describes reports whether a reader takes the line to include a packet of a change.
func (l lineParts) describes(c api.ReachChange, p oracle.Packet) bool {
	hasWay := l.via == "" || l.via == c.Via
	if c.Exposure != nil { // the line can name several entrances
		hasWay = hasWay || strings.Contains(l.via, fmt.Sprintf("%s %s (", c.Exposure.Kind, c.Exposure.Name))
	}
	namesForger := slices.ContainsFunc(strings.Split(l.from, ", "), func(name string) bool { return slices.Contains(c.Forgers, name) })
	hasEnds := (namesForger || namesEndpoint(l.from, c.FromEndpoint)) && namesEndpoint(l.to, c.ToEndpoint)

	set, _ := traffic.Parse(l.traffic)
	return hasWay && hasEnds && set.Contains(p.Header) && describesAddress(l.sources, p.Src) && describesAddress(l.destinations, p.Dst)
}

func namesEndpoint(list string, e api.Endpoint) bool {
	return slices.ContainsFunc(strings.Split(list, ", "), func(text string) bool {
		name, _ := api.ParseEndpoint(text)
		if name.Kind == "" {
			name.Kind = api.EndpointTier
		}
		return name.Contains(e)
	})
}

// describesAddress reads a text such as "10.1.0.0/24 (except 10.1.0.7)". An empty text has all addresses.
func describesAddress(text string, a netip.Addr) bool {
	isListed := func(list string) bool {
		return slices.ContainsFunc(strings.Split(list, ", "), func(item string) bool {
			prefix, _ := netip.ParsePrefix(item)
			r, _ := netipx.ParseIPRange(item)
			return item == a.String() || prefix.Contains(a) || r.Contains(a)
		})
	}
	included, excluded, _ := strings.Cut(strings.TrimSuffix(text, ")"), " (except ")
	return text == "" || isListed(included) && !isListed(excluded)
}
