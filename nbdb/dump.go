package nbdb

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
)

// Dump writes a fragment as text. Equal fragments give equal text. Each row is a
// paragraph with its non-default columns, followed by its edges:
//
//	Logical_Switch @tier/shop/web 0b7a...
//	    name = "shop/web"
//	    external_ids:ovn-vpc:key = "tier/shop/web"
//	    ports += [@address/shop/10.10.1.5]
//
// The paragraph starts with "to" if the fragment has only edges of the row. A
// reference is shown as the target's key if that is unique in the fragment.
func Dump(w io.Writer, f Fragment) error {
	rows, edges, pairs := indexRows(f.Rows), groupEdges(f.Edges), groupPairs(f.Edges)
	d := dumper{out: bufio.NewWriter(w), aliases: findAliases(f.Rows)}
	ids := slices.AppendSeq(slices.Collect(maps.Keys(rows)), maps.Keys(edges))
	ids = slices.AppendSeq(ids, maps.Keys(pairs))
	slices.SortFunc(ids, func(a, b rowID) int {
		return cmp.Or(compareTables(a.table, b.table), cmp.Compare(d.aliases[a.uuid], d.aliases[b.uuid]), cmp.Compare(a.uuid, b.uuid))
	})
	for i, id := range slices.Compact(ids) {
		if i > 0 {
			fmt.Fprintln(d.out)
		}
		if row := rows[id]; row != nil {
			d.writeRow(row)
		} else {
			fmt.Fprintln(d.out, "to", id.table, id.uuid)
		}
		for _, column := range sortedColumns(edges[id]) {
			fmt.Fprintf(d.out, "    %s += %s\n", column, d.formatValue(id.table, column, edges[id][column]))
		}
		for _, column := range sortedColumns(pairs[id]) {
			writePairs(d, column, "+=", pairs[id][column])
		}
	}
	return d.out.Flush()
}

type dumper struct {
	out     *bufio.Writer     // keeps its first error for Flush
	aliases map[string]string // UUID to "@key"
}

func findAliases(rows []Row) map[string]string {
	uses := map[string]int{}
	for _, r := range rows {
		uses[r.IDs()[keyLabel]]++
	}
	aliases := map[string]string{}
	for _, r := range rows {
		if key := r.IDs()[keyLabel]; uses[key] == 1 && formatKey(key) == key {
			aliases[r.ID()] = "@" + key
		}
	}
	return aliases
}

func (d dumper) writeRow(r Row) {
	fmt.Fprintln(d.out, strings.TrimSpace(r.Table()+" "+d.aliases[r.ID()]), r.ID())
	values := Columns(r)
	for _, column := range sortedColumns(values) {
		switch value := values[column].(type) {
		case map[string]string:
			writePairs(d, column, "=", value)
		case map[string]int:
			writePairs(d, column, "=", value)
		default:
			fmt.Fprintf(d.out, "    %s = %s\n", column, d.formatValue(r.Table(), column, value))
		}
	}
}

func writePairs[V any](d dumper, column, operator string, pairs map[string]V) {
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		fmt.Fprintf(d.out, "    %s:%s %s %s\n", column, formatKey(key), operator, d.formatValue("", column, pairs[key]))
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
		if findReference(table, column).Target != "" {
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
