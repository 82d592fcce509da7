package view

import "github.com/ovn-vpc/ovn-vpc/model/api"

// PrintVerdicts prints a table of expectations, followed by the reasons for each failure.
func (p *Printer) PrintVerdicts(verdicts []api.Verdict) {
	if len(verdicts) == 0 {
		return
	}

	rows := [][]string{{"VPC", "NAME", "EXPECT", "FROM", "TO", "TRAFFIC", "HOLDS"}}
	for _, v := range verdicts {
		row := []string{v.VPC, v.Name, string(v.Expect), v.From, v.To, v.Traffic, formatBool(v.Holds)}
		if v.Unverified {
			row[len(row)-1] = "unknown"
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
	}
}
