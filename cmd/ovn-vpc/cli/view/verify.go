package view

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintVerdicts prints a table of expectations, followed by the reasons for each failure and each
// skipped cross-check.
func (p *Printer) PrintVerdicts(verdicts []api.Verdict) {
	if len(verdicts) == 0 {
		return
	}
	rows := [][]string{{"VPC", "NAME", "EXPECT", "FROM", "TO", "TRAFFIC", "HOLDS"}}
	if verdicts[0].OVN != nil {
		rows[0] = append(rows[0], "OVN")
	}
	for _, v := range verdicts {
		row := []string{v.VPC, v.Name, string(v.Expect), v.From, v.To, v.Traffic, formatBool(v.Holds)}
		if v.Unverified {
			row[len(row)-1] = "unknown"
		}
		if v.OVN != nil {
			row = append(row, formatCrossCheck(v.OVN))
		}
		rows = append(rows, row)
	}
	p.printTable("", rows)
	for _, v := range verdicts {
		name := v.VPC + "/" + v.Name
		for _, reason := range v.Reasons() {
			p.Printf("%s: %s\n", name, reason)
		}
		if v.Note != "" {
			p.Printf("%s: note: %s\n", name, v.Note)
		}
		for _, mismatch := range v.Mismatches() {
			p.Printf("%s\n", p.colorize(red, name+": "+mismatch))
		}
		if v.OVN != nil && v.OVN.Packets == 0 {
			p.Printf("%s: ovn-trace skipped: %s\n", name, explainSkip(v.OVN))
		}
	}
}

func formatCrossCheck(r *api.CrossCheckResult) string {
	switch {
	case r.Packets == 0:
		return "skipped"
	case len(r.Mismatches) > 0:
		return fmt.Sprintf("disagrees (%d of %s)", len(r.Mismatches), FormatCount(r.Packets, "packet"))
	case r.Total > r.Packets:
		return fmt.Sprintf("agrees (%d of %d packets traced)", r.Packets, r.Total)
	}
	return fmt.Sprintf("agrees (%s)", FormatCount(r.Packets, "packet"))
}

// explainSkip returns the reason why a cross-check traced no packets.
func explainSkip(r *api.CrossCheckResult) string {
	if r.Total > 0 {
		return "the source and the destination are the same port"
	}
	return "an endpoint has no attachment, or the traffic uses a gateway or NAT or cannot be traced"
}
