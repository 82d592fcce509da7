// Package nbdump writes northbound rows as text, for golden files and comparisons in tests.
package nbdump

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Write writes a fragment as text. Equal fragments give equal text. Each row is a
// paragraph with its non-default columns, followed by its edges:
//
//	Logical_Switch @tier/shop/web 0b7a...
//	    name = "shop/web"
//	    external_ids:ovn-vpc:key = "tier/shop/web"
//	    ports += [@address/shop/10.10.1.5]
//
// The paragraph starts with "to" if the fragment has only edges of the row. A
// reference is shown as the target's key if that is unique in the fragment.
func Write(w io.Writer, f nbdb.Fragment) error {
	d := dumper{out: bufio.NewWriter(w), aliases: findAliases(f.Rows)}
	paragraphs := groupByRow(f)
	tables := nbdb.Tables()
	ids := slices.SortedFunc(maps.Keys(paragraphs), func(a, b rowID) int {
		return cmp.Or(
			cmp.Compare(slices.Index(tables, a.table), slices.Index(tables, b.table)),
			cmp.Compare(a.table, b.table),
			cmp.Compare(d.aliases[a.uuid], d.aliases[b.uuid]),
			cmp.Compare(a.uuid, b.uuid))
	})
	for i, id := range ids {
		if i > 0 {
			fmt.Fprintln(d.out)
		}
		p := paragraphs[id]
		if p.row != nil {
			d.writeRow(p.row)
		} else {
			fmt.Fprintln(d.out, "to", id.table, id.uuid)
		}
		for _, column := range sortedColumns(p.sets) {
			fmt.Fprintf(d.out, "    %s += %s\n", column, d.formatValue(id.table, column, p.sets[column]))
		}
	}
	return d.out.Flush()
}

type rowID struct{ table, uuid string }

// paragraph holds a row and its edges, by column.
type paragraph struct {
	row  nbdb.Row // nil if the fragment has only edges of the row
	sets map[string][]string
}

func groupByRow(f nbdb.Fragment) map[rowID]*paragraph {
	paragraphs := map[rowID]*paragraph{}
	paragraphOf := func(id rowID) *paragraph {
		if paragraphs[id] == nil {
			paragraphs[id] = &paragraph{sets: map[string][]string{}}
		}
		return paragraphs[id]
	}
	for _, row := range f.Rows {
		paragraphOf(rowID{row.Table(), row.ID()}).row = row
	}
	for _, e := range f.Edges {
		p := paragraphOf(rowID{e.Table, e.From})
		if !slices.Contains(p.sets[e.Column], e.Target) {
			p.sets[e.Column] = append(p.sets[e.Column], e.Target)
		}
	}
	return paragraphs
}

// sortedColumns returns name first, external_ids last, and the other columns alphabetically.
func sortedColumns[V any](columns map[string]V) []string {
	rank := map[string]int{"name": -1, "external_ids": 1}
	return slices.SortedFunc(maps.Keys(columns), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank[a], rank[b]), cmp.Compare(a, b))
	})
}

type dumper struct {
	out     *bufio.Writer     // keeps its first error for Flush
	aliases map[string]string // UUID to "@key"
}

func findAliases(rows []nbdb.Row) map[string]string {
	uses := map[string]int{}
	for _, r := range rows {
		uses[r.IDs()[translate.KeyKey]]++
	}
	aliases := map[string]string{}
	for _, r := range rows {
		if key := r.IDs()[translate.KeyKey]; uses[key] == 1 && formatKey(key) == key {
			aliases[r.ID()] = "@" + key
		}
	}
	return aliases
}

func (d dumper) writeRow(r nbdb.Row) {
	fmt.Fprintln(d.out, strings.TrimSpace(r.Table()+" "+d.aliases[r.ID()]), r.ID())
	values := nbdb.Columns(r)
	for _, column := range sortedColumns(values) {
		switch value := values[column].(type) {
		case map[string]string:
			writePairs(d, column, value)
		case map[string]int:
			writePairs(d, column, value)
		default:
			fmt.Fprintf(d.out, "    %s = %s\n", column, d.formatValue(r.Table(), column, value))
		}
	}
}

func writePairs[V any](d dumper, column string, pairs map[string]V) {
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		fmt.Fprintf(d.out, "    %s:%s = %s\n", column, formatKey(key), d.formatValue("", column, pairs[key]))
	}
}

func (d dumper) formatValue(table, column string, value any) string {
	switch v := value.(type) {
	case []string:
		elements := make([]string, len(v))
		for i, element := range v {
			elements[i] = d.formatValue(table, column, element)
		}
		slices.Sort(elements)
		return "[" + strings.Join(elements, ", ") + "]"
	case string:
		if (nbdb.Edge{Table: table, Column: column}).TargetTable() != "" {
			return cmp.Or(d.aliases[v], v)
		}
		return quoteString(v)
	}
	return fmt.Sprint(value)
}

// quoteString uses backquotes if that avoids escapes.
func quoteString(s string) string {
	if strings.ContainsAny(s, `"\`) && strconv.CanBackquote(s) {
		return "`" + s + "`"
	}
	return strconv.Quote(s)
}

// formatKey quotes a key only if it would be ambiguous.
func formatKey(key string) string {
	if key == "" || strings.ContainsFunc(key, func(r rune) bool {
		return !unicode.IsGraphic(r) || unicode.IsSpace(r) || strings.ContainsRune(",[]\"`", r)
	}) {
		return strconv.Quote(key)
	}
	return key
}
