package view

import (
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// TableOptions controls the layout of resource tables.
type TableOptions struct {
	Wide      bool // include the columns of -o wide
	ShowKind  bool // print the kind above each table or, with NoHeaders, before each name
	NoHeaders bool // print only the rows
}

// PrintResources prints one table per kind. The objects must be grouped by kind.
func (p *Printer) PrintResources(objects []api.Object, opts TableOptions) {
	if len(objects) == 0 {
		p.Noticef("No resources found.")
		return
	}

	for start := 0; start < len(objects); {
		kind := objects[start].Resource.Kind
		end := start
		for end < len(objects) && objects[end].Resource.Kind == kind {
			end++
		}

		p.printTableTitle(kind, start == 0, opts)
		rows := formatTable(opts.columns(kind), objects[start:end])
		if opts.NoHeaders {
			rows = rows[1:]
		}
		p.printTable("", rows)
		start = end
	}
}

func (p *Printer) printTableTitle(kind model.Kind, isFirst bool, opts TableOptions) {
	if !isFirst && !opts.NoHeaders {
		p.Printf("\n")
	}
	if opts.ShowKind && !opts.NoHeaders {
		p.Printf("%s:\n", pluralizeKind(kind))
	}
}

func (opts TableOptions) columns(kind model.Kind) []column {
	columns := slices.DeleteFunc(columnsFor(kind), func(c column) bool { return c.wide && !opts.Wide })
	if opts.ShowKind && opts.NoHeaders {
		name := slices.IndexFunc(columns, func(c column) bool { return c.title == "NAME" })
		columns[name].cell = func(o api.Object) string { return strings.ToLower(string(kind)) + "/" + o.Resource.Metadata.Name }
	}
	return columns
}

// formatTable returns the header and one row for each object.
func formatTable(columns []column, objects []api.Object) [][]string {
	rows := make([][]string, len(objects)+1)
	for _, c := range columns {
		rows[0] = append(rows[0], c.title)
		for i, o := range objects {
			rows[i+1] = append(rows[i+1], c.cell(o))
		}
	}
	return rows
}
