package explain

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// maxLookups is the number of names and UUIDs above which reading all rows is cheaper.
const maxLookups = 128

// mentionPatterns recognize the ways in which OVN refers to rows.
type mentionPatterns struct {
	name       *regexp.Regexp // name="..." in an ACL log
	datapath   *regexp.Regexp // the heading of a switch's or router's flows
	tracedFlow *regexp.Regexp // an ACL's flow in the output of ovn-trace
	listedFlow *regexp.Regexp // an ACL's flow in the output of ovn-sbctl lflow-list
	uuid       *regexp.Regexp
	hint       *regexp.Regexp // a line with only a stage hint, the first 8 digits of a UUID
	// rowName matches all names that ovn-vpc gives to rows.
	rowName *regexp.Regexp
}

var patterns = sync.OnceValue(func() mentionPatterns {
	return mentionPatterns{
		name:       regexp.MustCompile(`\bname="([^"]+)"`),
		datapath:   regexp.MustCompile(`(?:\bdp=|\bDatapath: )"([^"]+)"`),
		tracedFlow: regexp.MustCompile(`\bls_(?P<pipeline>in|out)_acl\w*(?: \([^)]*\))?: (?P<match>.*), priority (?P<priority>\d+)`),
		listedFlow: regexp.MustCompile(
			`\(ls_(?P<pipeline>in|out)_acl\w*\s*\), priority=(?P<priority>\d+)\s*, match=\((?P<match>.*)\), action=`),
		uuid:    regexp.MustCompile(`\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`),
		hint:    regexp.MustCompile(`^(?:0x)?([0-9a-f]{8})$`),
		rowName: regexp.MustCompile(`^[[:graph:]]+$`),
	}
})

// ListLookups returns queries for the rows that Text needs to explain a text. It returns false if Text needs
// all rows, because the text mentions many, or has a stage hint, a label or a flow, which no query can find.
func ListLookups(text string) (queries []nbdb.Query, ok bool) {
	p := patterns()
	names := map[string]bool{}
	uuids := map[string]bool{}
	addName := func(name string) {
		if p.rowName.MatchString(name) {
			names[name] = true
		}
	}

	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		_, err := strconv.ParseUint(line, 10, 32)
		isLabel := err == nil
		if isLabel || p.hint.MatchString(line) || p.tracedFlow.MatchString(line) || p.listedFlow.MatchString(line) {
			return nil, false
		}

		if isOnlyUUID := p.uuid.FindString(line) == line; !isOnlyUUID {
			addName(strings.TrimLeft(line, "$@"))
		}
		for _, m := range p.name.FindAllStringSubmatch(line, -1) {
			addName(m[1])
		}
		for _, uuid := range p.uuid.FindAllString(line, -1) {
			uuids[uuid] = true
		}

		if len(names)+len(uuids) > maxLookups {
			return nil, false
		}
	}

	for _, name := range slices.Sorted(maps.Keys(names)) {
		queries = append(queries, listNameLookups(name)...)
	}
	for _, uuid := range slices.Sorted(maps.Keys(uuids)) {
		for _, table := range translate.Tables() {
			queries = append(queries, nbdb.Query{Table: table, UUID: uuid})
		}
	}
	return queries, true
}

// ListUnknownHints returns the distinct stage hints in a text that belong to no row of the state, up to a limit.
func ListUnknownHints(text string, state *nbdb.State, limit int) (hints []string) {
	seen := map[string]bool{}
	for _, table := range translate.Tables() {
		for _, row := range state.Rows(table) {
			seen[row.ID()[:8]] = true
		}
	}

	for line := range strings.Lines(text) {
		if len(hints) == limit {
			break
		}
		if m := patterns().hint.FindStringSubmatch(strings.TrimSpace(line)); m != nil && !seen[m[1]] {
			seen[m[1]] = true
			hints = append(hints, m[1])
		}
	}
	return hints
}

// listNameLookups returns queries for the rows for which listRowNames may return a name.
func listNameLookups(name string) (queries []nbdb.Query) {
	add := func(table, name string) {
		queries = append(queries, nbdb.Query{Table: table, Where: map[string]any{"name": name}})
	}

	if len(name) <= translate.MaxACLName { // the database rejects a condition with a longer name
		add(nbdb.ACLTable, name)
	}
	add(nbdb.AddressSetTable, name)
	add(nbdb.PortGroupTable, name)
	for _, suffix := range []string{"_ip4", "_ip6"} {
		if group, found := strings.CutSuffix(name, suffix); found {
			add(nbdb.PortGroupTable, group)
		}
	}
	return queries
}
