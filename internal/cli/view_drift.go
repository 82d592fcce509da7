package cli

import "github.com/ovn-vpc/ovn-vpc/server/api"

// showDrift prints the findings, the notes and a summary.
func (a *app) showDrift(r *api.DriftReport) {
	if a.output == outputJSON {
		a.printJSON(r)
		return
	}
	for _, f := range r.Findings {
		a.showFinding(string(f.Kind), red, f)
	}
	for _, f := range r.Notes {
		a.showFinding("note: "+string(f.Kind), cyan, f)
	}
	switch n := len(r.Findings); {
	case n == 0:
		a.printf("No drift.\n")
	case r.Repaired:
		a.printf("Repaired: %s.\n", plural(n, "finding"))
	default:
		a.printf("Drift: %s.\n", plural(n, "finding"))
	}
}

func (a *app) showFinding(word, color string, f api.DriftFinding) {
	a.printf("%s", a.colored(color, word))
	if f.Resource != "" {
		a.printf("  %s", printable(f.Resource))
	}
	if f.Table != "" {
		a.printf("  %s %s", f.Table, printable(rowName(f.Key, f.Name, f.Row)))
	}
	a.printf(": %s", printable(oneLine(f.Problem)))
	if len(f.Columns) > 0 {
		a.printf("; to repair it:")
	}
	a.printf("\n")
	for _, c := range f.Columns {
		a.showColumn("    ", c, false, func(uuid string) string { return uuid })
	}
}
