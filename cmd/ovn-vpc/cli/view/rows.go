package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// This file prints changes to OVN's rows and columns, for "plan --rows" and for the findings of "drift".

// rowNames maps row UUIDs to display names.
type rowNames map[string]string

// resolve returns the name of the row with UUID s, or s if there is no such row.
func (n rowNames) resolve(s string) string { return cmp.Or(n[s], s) }

// formatValue formats a column value, replacing a known UUID with the row's name.
func (n rowNames) formatValue(v any) string {
	if s, ok := v.(string); ok {
		v = n.resolve(s)
	}
	return formatValue(v)
}

// formatRowName identifies a row by its name and ownership key, or by its UUID if it has neither.
func formatRowName(key, name, uuid string) string {
	if key != "" && name != "" && name != key {
		return name + " (" + key + ")"
	}
	return cmp.Or(key, name, uuid)
}

// printTransactions prints the changes to OVN rows, omitting the store's own records.
func (p *Printer) printTransactions(transactions []txn.Transaction) {
	names := rowNames{}
	for _, tx := range transactions {
		// A row that only gains or loses references is not in tx.Rows. Its name is in a precondition.
		for _, precondition := range tx.Preconditions {
			names[precondition.Row] = cmp.Or(names[precondition.Row], precondition.Name)
		}
		for _, r := range tx.Rows {
			names[r.UUID] = formatRowName(r.Key, r.Name, r.UUID)
		}
	}

	// The store keeps its records in rows of store.Table that have a key but no name.
	isEntry := func(r txn.RowChange) bool { return r.Table == store.Table && r.Name == "" }
	for i, tx := range transactions {
		tx.Rows = slices.DeleteFunc(slices.Clone(tx.Rows), isEntry)
		tx.Entries = slices.DeleteFunc(slices.Clone(tx.Entries), func(e txn.EntryChange) bool { return e.Table == store.Table })
		p.Printf("  Transaction %d of %d: %s\n", i+1, len(transactions), FormatCount(tx.Size(), "row change"))
		p.printRowChanges(tx, names)
	}
}

func (p *Printer) printRowChanges(tx txn.Transaction, names rowNames) {
	actions := map[txn.Op]api.Action{txn.Insert: api.ActionCreate, txn.Update: api.ActionUpdate, txn.Delete: api.ActionDelete}

	for _, r := range tx.Rows {
		style := styleFor(actions[r.Op])
		p.Printf("    %s %s %s\n", p.colorize(style.color, style.symbol), r.Table, names.resolve(r.UUID))
		if r.Op == txn.Delete {
			continue
		}
		for _, c := range r.Columns {
			p.printColumnChange("        ", c, r.Op, names)
		}
	}

	// An edge changes a set column, such as the ports of a switch.
	for _, edge := range tx.Edges {
		p.Printf("    %s %s %s\n", p.colorize(yellow, "~"), edge.Table, names.resolve(edge.From))
		p.printSetDiff("        "+edge.Column, edge.Remove, edge.Add, names)
	}

	for _, entry := range tx.Entries {
		p.Printf("    %s %s %s\n", p.colorize(yellow, "~"), entry.Table, names.resolve(entry.Row))
		p.printSetDiff("        external_ids", entry.Remove, nil, names)
		p.printMapDiff("        external_ids", nil, entry.Set)
	}
}

// printColumnChange prints sets and maps element by element, and scalars as "old -> new".
func (p *Printer) printColumnChange(indent string, c txn.ColumnChange, op txn.Op, names rowNames) {
	oldSet, wasSet := c.Old.([]string)
	newSet, isSet := c.New.([]string)
	oldMap, wasMap := c.Old.(map[string]string)
	newMap, isMap := c.New.(map[string]string)
	switch label := indent + c.Column; {
	case wasSet || isSet:
		p.printSetDiff(label, oldSet, newSet, names)
	case wasMap || isMap:
		p.printMapDiff(label, oldMap, newMap)
	case op == txn.Insert:
		p.Printf("%s: %s\n", label, names.formatValue(c.New))
	default:
		p.Printf("%s: %s -> %s\n", label, names.formatValue(c.Old), names.formatValue(c.New))
	}
}

func (p *Printer) printSetDiff(label string, before, after []string, names rowNames) {
	printElements := func(sign coloredText, set, except []string) {
		var elements []string
		for _, e := range set {
			if !slices.Contains(except, e) {
				elements = append(elements, names.formatValue(e))
			}
		}
		slices.Sort(elements)
		for _, e := range elements {
			p.Printf("%s: %s %s\n", label, sign, e)
		}
	}
	printElements(p.colorize(green, "+"), after, before)
	printElements(p.colorize(red, "-"), before, after)
}

func (p *Printer) printMapDiff(label string, before, after map[string]string) {
	union := map[string]string{}
	maps.Copy(union, before)
	maps.Copy(union, after)

	for _, key := range slices.Sorted(maps.Keys(union)) {
		oldValue, existed := before[key]
		newValue, exists := after[key]
		switch {
		case !existed:
			p.Printf("%s: %s %s=%s\n", label, p.colorize(green, "+"), key, formatValue(newValue))
		case !exists:
			p.Printf("%s: %s %s=%s\n", label, p.colorize(red, "-"), key, formatValue(oldValue))
		case oldValue != newValue:
			p.Printf("%s:%s: %s -> %s\n", label, key, formatValue(oldValue), formatValue(newValue))
		}
	}
}
