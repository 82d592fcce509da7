package view

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Event is a change that a watch has observed.
type Event struct {
	Type   string // added, modified or deleted
	Object api.Object
}

// EventTable prints events as rows of resource tables, with the type of the event in the last column.
// Its columns keep their width between calls, and only grow.
type EventTable struct {
	printer *Printer
	options TableOptions
	widths  map[model.Kind][]int
	kind    model.Kind // of the last row
}

// NewEventTable returns a table that has printed nothing yet.
func (p *Printer) NewEventTable(opts TableOptions) *EventTable {
	return &EventTable{printer: p, options: opts, widths: map[model.Kind][]int{}}
}

// Print prints one row for each event, and a header wherever the kind changes.
func (t *EventTable) Print(events []Event) {
	// Format all rows before printing any, so that the columns fit the whole batch.
	tables := make([][][]string, len(events)) // the header and the row of each event
	for i, e := range events {
		kind := e.Object.Resource.Kind
		if info, _ := kind.Info(); e.Object.Status == nil && info.NewStatus != nil {
			e.Object.Status = info.NewStatus() // the columns need one
		}
		tables[i] = formatTable(t.options.columns(kind), []api.Object{e.Object})
		for _, cells := range tables[i] {
			t.widen(kind, cells)
		}
	}

	for i, e := range events {
		if kind := e.Object.Resource.Kind; kind != t.kind {
			t.printer.printTableTitle(kind, t.kind == "", t.options)
			t.kind = kind
			if !t.options.NoHeaders {
				t.printRow(tables[i][0], "EVENT")
			}
		}
		t.printRow(tables[i][1], strings.ToUpper(e.Type))
	}
}

func (t *EventTable) widen(kind model.Kind, cells []string) {
	if t.widths[kind] == nil {
		t.widths[kind] = make([]int, len(cells))
	}
	for i, cell := range cells {
		t.widths[kind][i] = max(t.widths[kind][i], utf8.RuneCountInString(cell))
	}
}

func (t *EventTable) printRow(cells []string, last string) {
	for i, cell := range cells {
		t.printer.Printf("%-*s   ", t.widths[t.kind][i], cmp.Or(cell, "-"))
	}
	t.printer.Printf("%s\n", last)
}
