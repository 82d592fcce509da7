package view

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintExplanations prints a table that maps OVN rows to resources and rules.
func (p *Printer) PrintExplanations(explanations []api.Explanation) {
	rows := [][]string{{"ROW", "TABLE", "RESOURCE", "DETAIL", "SOURCE"}}
	for _, e := range explanations {
		detail := cmp.Or(e.Description, e.Name, e.Key)
		if e.Decision != nil {
			detail = strings.TrimSuffix(fmt.Sprintf("%s: %s, %s", e.Decision.Name(), e.Decision.Action, e.Description), ", ")
		}

		source := ""
		if e.File != "" {
			source = fmt.Sprintf("%s:%d", e.File, e.Line)
		}
		rows = append(rows, []string{e.Row, e.Table, e.Resource, detail, source})
	}

	p.printTable("", rows)
}
