package view

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// TableOptions controls the layout of resource tables.
type TableOptions struct {
	Wide     bool // include the columns of -o wide
	ShowKind bool // print the kind above each table
}

// PrintResources prints one table per kind. The objects must be grouped by kind.
func (p *Printer) PrintResources(objects []api.Object, opts TableOptions) {
	if len(objects) == 0 {
		p.Noticef("No resources found.")
		return
	}
	for start := 0; start < len(objects); {
		kind, end := objects[start].Resource.Kind, start
		for end < len(objects) && objects[end].Resource.Kind == kind {
			end++
		}
		if start > 0 {
			p.Printf("\n")
		}
		if opts.ShowKind {
			p.Printf("%s:\n", pluralizeKind(kind))
		}
		columns := slices.DeleteFunc(columnsFor(kind), func(c column) bool { return c.wide && !opts.Wide })
		p.printResourceTable(columns, objects[start:end])
		start = end
	}
}

func (p *Printer) printResourceTable(columns []column, objects []api.Object) {
	rows := make([][]string, 1, len(objects)+1)
	for _, c := range columns {
		rows[0] = append(rows[0], c.title)
	}
	for _, o := range objects {
		var cells []string
		for _, c := range columns {
			cells = append(cells, c.cell(o))
		}
		rows = append(rows, cells)
	}
	p.printTable("", rows)
}
