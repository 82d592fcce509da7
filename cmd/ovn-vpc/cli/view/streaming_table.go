package view

import (
	"cmp"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// streamingTable aligns rows that are printed as they arrive. Its columns keep their width between
// rows, and only grow. The zero value is an empty table.
type streamingTable struct {
	widths []int // in characters
}

// widen makes room for rows. To align a batch, pass all of its rows before printing any.
func (t *streamingTable) widen(rows ...[]string) {
	for _, cells := range rows {
		for i, cell := range cells {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(diag.Escape(cell)))
		}
	}
}

// printRow prints a row that was passed to widen. As in Printer.printTable, empty cells are shown as "-".
func (t *streamingTable) printRow(p *Printer, cells []string) {
	for i, cell := range cells {
		text := diag.Escape(cmp.Or(cell, "-"))
		if i < len(cells)-1 {
			p.Printf("%-*s   ", t.widths[i], text)
		} else {
			p.Printf("%s\n", text)
		}
	}
}
