package nbdb

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

func TestEveryModelRoundTrips(t *testing.T) {
	c, f := startWithSample(t), sample()
	want, err := StateOf(f)
	require.NoError(t, err)
	require.Equal(t, sample(), f, "StateOf must not modify its input")
	require.Equal(t, want, read(t, c))
	commit(t, c, Diff(f, Fragment{}, nil))
	require.Empty(t, listColumns(read(t, c)))
}

func TestCommitClassifiesErrors(t *testing.T) {
	c := startWithSample(t)
	session := c.lastSession()
	insert := func(r Row) error { return tryCommit(t, c, insertAll(Fragment{Rows: []Row{r}})) }
	require.Equal(t, &ConflictError{What: "Copp other already exists"}, insert(&Copp{UUID: uid(12), Name: "other"}))
	require.ErrorAs(t, insert(&Copp{UUID: uid(99), Name: "record"}), new(*ConstraintError))
	require.ErrorAs(t, insert(&LogicalSwitch{UUID: uid(99), Ports: []string{uid(98)}}), new(*ConstraintError))
	for _, name := range []string{"\x00", "\\\x00"} {
		require.ErrorContains(t, insert(&Copp{UUID: uid(99), Name: name}), "U+0000")
	}
	require.ErrorContains(t, tryCommit(t, c, txn.Transaction{Rows: []txn.RowChange{{Op: "drop"}}}), "unknown operation")
	require.NoError(t, insert(&Copp{UUID: uid(99)}))
	require.Same(t, session, c.lastSession())
}

func TestCommitIncrementsCfg(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	for i, tx := range []txn.Transaction{{}, insertAll(sample())} {
		cfg, err := c.Commit(testContext(t), tx, true)
		require.NoError(t, err)
		require.Equal(t, i+1, cfg)
	}
}

func TestPreconditionsSeeStateBeforeChanges(t *testing.T) {
	c := startWithSample(t)
	for _, test := range []struct {
		precondition txn.Precondition
		holds        bool
	}{
		{txn.Precondition{Row: uid(1), Defaults: pairs{"token": "0"}}, true},
		{txn.Precondition{Row: uid(1), Defaults: pairs{"token": "0"}}, false},
		{txn.Precondition{Row: uid(1), Defaults: pairs{"token": "1"}}, true},
		{txn.Precondition{Row: uid(99), Defaults: pairs{"token": "0"}}, false},
		{txn.Precondition{Row: uid(1), Includes: pairs{"token": "1"}}, true},
		{txn.Precondition{Row: uid(1), Includes: ids("tier/shop/web")}, false},
		{txn.Precondition{Row: uid(1)}, true},
		{txn.Precondition{Row: uid(99)}, false},
		{txn.Precondition{Row: uid(1), Absent: true}, false},
		{txn.Precondition{Row: uid(99), Absent: true}, true},
	} {
		test.precondition.Table = LogicalSwitchTable
		err := tryCommit(t, c, txn.Transaction{Preconditions: []txn.Precondition{test.precondition},
			Entries: []txn.EntryChange{{Table: LogicalSwitchTable, Row: uid(1), Set: pairs{"token": "1"}, Remove: []string{keyLabel}}}})
		if test.holds {
			require.NoError(t, err, "%+v", test.precondition)
		} else {
			require.ErrorAs(t, err, new(*ConflictError), "%+v", test.precondition)
		}
	}
}

func TestUpdateRequiresOldValuesAndPreservesUnmanagedData(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	have := Fragment{Rows: []Row{&LogicalRouter{UUID: uid(1), Name: "a", Enabled: new(false),
		Options: pairs{"changed": "1", "removed": "1", "other": "1"}, ExternalIDs: pairs{"other": "1"}}}}
	want := Fragment{Rows: []Row{&LogicalRouter{UUID: uid(1), Options: pairs{"changed": "2", "added": "2"}, ExternalIDs: ids("a")}}}
	require.ErrorAs(t, tryCommit(t, c, Diff(have, want, nil)), new(*ConflictError))
	commit(t, c, insertAll(have))
	for _, columns := range []map[string][]string{{"enabled": nil}, {"options": {"changed", "removed", "added"}}} {
		tx := Diff(have, want, Managed{LogicalRouterTable: columns})
		commit(t, c, tx)
		require.ErrorAs(t, tryCommit(t, c, tx), new(*ConflictError))
	}
	require.Equal(t, &LogicalRouter{UUID: uid(1), Name: "a", Options: pairs{"changed": "2", "added": "2", "other": "1"},
		ExternalIDs: pairs{"other": "1", keyLabel: "a"}}, Lookup[*LogicalRouter](read(t, c), uid(1)))
}

func TestDeleteRejectsUnlistedChildren(t *testing.T) {
	c := startWithSample(t)
	for _, row := range []Row{read(t, c).Get(LogicalRouterTable, uid(3)), read(t, c).Get(MeterTable, uid(10))} {
		children := map[string][]string{"missing_column": {uid(99)}}
		for _, ref := range References(row.Table()) {
			children[ref.Column] = nil
		}
		tx := txn.Transaction{Rows: []txn.RowChange{{Op: txn.Delete, Table: row.Table(), UUID: row.ID(), Children: children}}}
		for _, e := range EdgesOf(row) {
			children[e.Column] = []string{uid(99)}
			require.ErrorAs(t, tryCommit(t, c, tx), new(*ConflictError))
			children[e.Column] = []string{e.Target}
		}
		commit(t, c, tx)
		require.ErrorAs(t, tryCommit(t, c, tx), new(*ConflictError))
		tx.Rows[0].Children = nil
		commit(t, c, tx)
	}
}

func TestMutationsOfOneRowShareAnOperation(t *testing.T) {
	c := startWithSample(t)
	tx := insertAll(Fragment{Rows: []Row{&MeterBand{UUID: uid(99), Action: "drop", Rate: 1}}})
	tx.Edges = []txn.EdgeChange{{Table: MeterTable, From: uid(10), Column: "bands", Add: []string{uid(99)}, Remove: []string{uid(11)}}}
	tx.Entries = []txn.EntryChange{{Table: MeterTable, Row: uid(10), Set: ids("a")}, {Table: MeterTable, Row: uid(10), Set: ids("b")}}
	ops, _, err := buildOperations(modelSchema(), tx)
	require.NoError(t, err)
	require.Len(t, ops, 2)
	commit(t, c, tx)
	meter := Lookup[*Meter](read(t, c), uid(10))
	require.Equal(t, []string{uid(99)}, meter.Bands)
	require.Equal(t, ids("b"), meter.ExternalIDs)
}
