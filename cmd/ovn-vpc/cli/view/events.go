package view

import (
	"strings"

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
	tables  map[model.Kind]*streamingTable
	kind    model.Kind // of the last row
}

// NewEventTable returns a table that has printed nothing yet.
func (p *Printer) NewEventTable(opts TableOptions) *EventTable {
	return &EventTable{printer: p, options: opts, tables: map[model.Kind]*streamingTable{}}
}

// Print prints one row for each event, and a header wherever the kind changes.
func (t *EventTable) Print(events []Event) {
	// Format all rows before printing any, so that the columns fit the whole batch.
	headers := make([][]string, len(events))
	rows := make([][]string, len(events))
	for i, e := range events {
		kind := e.Object.Resource.Kind
		if info, _ := kind.Info(); e.Object.Status == nil && info.NewStatus != nil {
			e.Object.Status = info.NewStatus() // the columns need one
		}
		cells := formatTable(t.options.columns(kind), []api.Object{e.Object})
		headers[i] = append(cells[0], "EVENT")
		rows[i] = append(cells[1], strings.ToUpper(e.Type))

		if t.tables[kind] == nil {
			t.tables[kind] = &streamingTable{}
		}
		t.tables[kind].widen(headers[i], rows[i])
	}

	for i, e := range events {
		kind := e.Object.Resource.Kind
		if kind != t.kind {
			t.printer.printTableTitle(kind, t.kind == "", t.options)
			t.kind = kind
			if !t.options.NoHeaders {
				t.tables[kind].printRow(t.printer, headers[i])
			}
		}
		t.tables[kind].printRow(t.printer, rows[i])
	}
}
