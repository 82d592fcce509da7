package plan_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
)

// TestPlanGolden applies an archive's before*.yaml and plans its after*.yaml,
// with pruning if the archive's comment contains "prune".
func TestPlanGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "plan", func(t *testing.T, archive *txtar.Archive) []byte {
		db, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}).NB()})
		require.NoError(t, err)
		defer db.Close()
		e, out := engine.New(oldestSchema{db}, "default", "cli"), &printer{keys: map[string]string{}}
		prune := strings.Contains(string(archive.Comment), "prune")
		printPlan := func(set *model.Set) string {
			p, err := e.Plan(t.Context(), set, prune)
			require.NoError(t, err)
			return out.printPlan(p)
		}
		apply := func(set *model.Set) {
			_, err := e.Apply(t.Context(), set, prune, api.WaitNone)
			require.NoError(t, err)
		}
		before := loadFiles(t, archive, "before")
		printPlan(before) // the printer learns the keys of the rows
		apply(before)

		after := loadFiles(t, archive, "after")
		text := printPlan(after)
		slices.Reverse(after.Resources)
		require.Equal(t, text, printPlan(after), "the plan depends on the order of the documents")

		apply(after)
		report, err := e.Drift(t.Context(), "", false, api.WaitNone)
		require.NoError(t, err)
		require.Empty(t, report.Findings)
		return []byte(text)
	})
}

// oldestSchema makes the plans those for OVN 23.03, which every version accepts. Otherwise they would depend on the installed OVN.
type oldestSchema struct{ *nbdb.Client }

func (oldestSchema) SchemaVersion() string { return "7.0.0" }

func loadFiles(t *testing.T, archive *txtar.Archive, prefix string) *model.Set {
	var inputs []manifest.Input
	for _, f := range archive.Files {
		if strings.HasPrefix(f.Name, prefix) {
			inputs = append(inputs, manifest.Input{Name: f.Name, Data: f.Data})
		}
	}
	set, found := manifest.Load(inputs...)
	require.Empty(t, found.String())
	return set
}

// printer formats plans with keys instead of UUIDs, and without random values.
type printer struct {
	keys map[string]string
	text strings.Builder
}

func (w *printer) printf(format string, args ...any) { fmt.Fprintf(&w.text, format+"\n", args...) }

func (w *printer) printPlan(p *api.Plan) string {
	w.text.Reset()
	for _, part := range p.VPCs {
		for _, c := range part.Changes {
			w.printf("%s", c)
			for _, f := range c.Fields {
				w.printf("    %s: %v -> %v", f.Field, f.Old, f.New)
			}
		}
		for _, t := range part.Transactions {
			w.printTransaction(t)
		}
	}
	var pairs []string
	for uuid, key := range w.keys {
		pairs = append(pairs, uuid, key)
	}
	return strings.NewReplacer(pairs...).Replace(w.text.String())
}

func (w *printer) printTransaction(t txn.Transaction) {
	w.printf("transaction")
	for _, p := range t.Preconditions {
		if p.Absent {
			w.printf("    precondition %s is absent", p.Name)
		} else if p.Table == store.Table {
			fields := slices.AppendSeq(slices.Collect(maps.Keys(p.Includes)), maps.Keys(p.Defaults))
			w.printf("    precondition %s %v", p.Name, slices.Sorted(slices.Values(fields)))
		}
	}
	for _, row := range t.Rows {
		w.keys[row.UUID] = row.Key
		if strings.HasPrefix(row.Key, "revision/") {
			w.keys[row.UUID] = "revision"
		}
		w.printf("    %s %s %s", row.Op, row.Table, row.UUID)
		for _, c := range row.Columns {
			if row.Op == txn.Update {
				w.printf("        %s: %v -> %v", c.Column, c.Old, c.New)
			} else if row.Op == txn.Insert && row.Table != store.Table && c.Column != "external_ids" {
				w.printf("        %s = %v", c.Column, c.New)
			}
		}
	}
	for _, e := range t.Edges {
		w.printf("    mutate %s %s %s += %v -= %v", e.Table, e.From, e.Column, e.Add, e.Remove)
	}
	for _, e := range t.Entries {
		w.printf("    set %s %v", e.Row, slices.Sorted(maps.Keys(e.Set)))
	}
}
