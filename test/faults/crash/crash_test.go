// Package crash_test kills commands while they write and checks the database.
package crash_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/nbdump"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// numRegularScenarios is the number of scenarios that share the requested number of kills.
	numRegularScenarios = 10
	// largeDivisor reduces the number of kills for large scenarios.
	largeDivisor = 40
)

var commandTimeout = testflag.Scale(3 * time.Minute)

// Commands are killed after a chosen part of an OVSDB message, or after a delay.
// The database must then be in a state that an undisturbed run passes through,
// and repeating the command must complete the change.
func TestKilledCommandCanBeRepeated(t *testing.T) {
	testflag.FullOnly(t)
	binary := program.Build(t, "../../..")
	for _, s := range allScenarios() {
		t.Run(s.name, func(t *testing.T) {
			if s.large {
				testflag.LongOnly(t)
			}
			newRunner(t, binary, s).runKills()
		})
	}
}

// runner executes one scenario on its own database.
type runner struct {
	scenario
	t           *testing.T
	sandbox     *sandbox.Sandbox
	engine      *engine.Engine
	binary      string
	args        []string
	proxy       *proxy
	remote      string // the proxy's address
	rng         *rand.Rand
	states      []string      // database dumps: the initial state, then one after each transaction
	duration    time.Duration // of an undisturbed run
	stateCounts []int         // how many kills left the database in each state
}

func newRunner(t *testing.T, binary string, s scenario) *runner {
	r := &runner{scenario: s, t: t, binary: binary, rng: rand.New(rand.NewPCG(testflag.Seed(), uint64(len(s.name))))}
	r.sandbox = labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: !s.northd})
	c, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: r.sandbox.NB()})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	r.engine = engine.New(c, "default", "cli")
	r.engine.Rand = testflag.Rand(t.Name()).Uint64
	r.proxy, r.remote = newProxy(t, labtest.TempDir(t), r.sandbox.NB())
	file := filepath.Join(t.TempDir(), "spec.yaml")
	require.NoError(t, os.WriteFile(file, []byte(s.spec), 0o600))
	for _, arg := range s.args {
		r.args = append(r.args, strings.ReplaceAll(arg, "SPEC", file))
	}
	return r
}

// numKills returns how often the scenario's command is killed.
func (s scenario) numKills() int {
	total := testflag.Cases(18, 40)
	switch {
	case s.rare:
		return max(1, total/largeDivisor)
	case s.large:
		return max(2, total/largeDivisor)
	}
	return max(2, (total+numRegularScenarios-1)/numRegularScenarios)
}

func (r *runner) runKills() {
	r.recordStates()
	writeCuts, otherCuts := r.proxy.cutPoints(r.rng)
	kills := r.numKills()
	for i := range kills {
		r.resetDatabase()
		switch i % 4 {
		case 0, 2:
			r.killAt(writeCuts[i/2%len(writeCuts)])
		case 1:
			r.killAfter(time.Duration((float64(i) + r.rng.Float64()) / float64(kills) * float64(r.duration)))
		case 3:
			r.killAt(otherCuts[i/4%len(otherCuts)])
		}
	}
	r.t.Logf("%d kills; kills per resulting state: %v (%d transactions)", kills, r.stateCounts, r.transactions)
	for _, report := range faults.Audit(r.t, kills, filepath.Join(r.sandbox.Dir(), "nb.db")) {
		require.Empty(r.t, report.Standing)
	}
}

// recordStates adds unmanaged rows, runs the command undisturbed, and records the state of the
// database after each transaction.
func (r *runner) recordStates() {
	r.runNBCtl("ls-add", "elsewhere", "--", "acl-add", "elsewhere", "to-lport", "1", "ip", "drop", "--", "lsp-add", "elsewhere", "theirs")
	r.resetDatabase()
	r.states = []string{r.dumpDatabase()}
	r.proxy.prepareRun(nil, nil, func() { r.states = append(r.states, r.dumpDatabase()) })
	start := time.Now()
	out, err := r.newCommand(r.remote).CombinedOutput()
	r.duration = time.Since(start)
	require.NoError(r.t, err, "%s", out)
	if r.northd {
		r.states = slices.Compact(r.states) // some transactions write only the deletion row, which has no owner
	}
	require.Len(r.t, r.states, r.transactions+1)
	require.Equal(r.t, r.states[r.transactions], r.dumpDatabase())
	require.Len(r.t, slices.Compact(slices.Sorted(slices.Values(r.states))), r.transactions+1, "every transaction must produce a new state")
	r.stateCounts = make([]int, len(r.states))
}

// resetDatabase restores the scenario's initial state. The transaction's comment names ovn-nbctl,
// so that the audit treats it as a manual change.
func (r *runner) resetDatabase() {
	operations := []any{nbdb.Northbound, map[string]any{"op": "comment", "comment": "ovn-nbctl: reset"}}
	owned := []any{[]any{"external_ids", "includes", []any{"map", []any{[]any{"ovn-vpc:owner", r.engine.Owner}}}}}
	for _, table := range ownedTables() {
		operations = append(operations, map[string]any{"op": "delete", "table": table, "where": owned})
	}
	text, err := json.Marshal(operations)
	require.NoError(r.t, err)
	out, err := r.sandbox.Binaries().Run(r.t.Context(), "ovsdb-client", "transact", r.sandbox.NB(), string(text))
	require.NoError(r.t, err)
	require.NotContains(r.t, out, "error")
	if r.northd {
		r.runNBCtl("--wait=sb", "sync")
	}
	set, diags := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(r.initial)})
	require.False(r.t, diags.HasErrors(), diags.String())
	_, err = r.engine.Apply(r.t.Context(), set, false, api.WaitNone)
	require.NoError(r.t, err)
	for _, args := range r.manualEdits {
		r.runNBCtl(args...)
	}
}

func (r *runner) runNBCtl(args ...string) {
	_, err := r.sandbox.NBCtl(r.t.Context(), args...)
	require.NoError(r.t, err)
}

func (r *runner) newCommand(nb string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(r.t.Context(), commandTimeout)
	r.t.Cleanup(cancel)
	return exec.CommandContext(ctx, r.binary, append(slices.Clone(r.args), "--nb", nb, "--timeout", commandTimeout.String())...)
}

// killAt kills the command when its OVSDB connection reaches a cut point.
func (r *runner) killAt(c cutPoint) {
	cmd := r.newCommand(r.remote)
	reached, exited := make(chan struct{}), make(chan struct{})
	r.proxy.prepareRun(&c, func() {
		close(reached)
		<-exited
	}, nil)
	require.NoError(r.t, cmd.Start())
	select {
	case <-reached:
		_ = cmd.Process.Kill() // verifyRecovery fails if the command had already exited
		err := cmd.Wait()
		close(exited)
		r.verifyRecovery(err, c.String())
	case <-time.After(commandTimeout):
		close(exited)
		r.t.Fatalf("timed out waiting to kill the command %s", c)
	}
}

// killAfter kills the command after a delay. If the command finishes first, killAfter tries again
// with half the delay.
func (r *runner) killAfter(d time.Duration) {
	r.proxy.prepareRun(nil, nil, nil)
	for {
		cmd := r.newCommand(r.remote)
		require.NoError(r.t, cmd.Start())
		timer := time.AfterFunc(d, func() { _ = cmd.Process.Kill() }) // the command may have exited
		err := cmd.Wait()
		timer.Stop()
		var exit *exec.ExitError
		if errors.As(err, &exit) && exit.ExitCode() < 0 {
			r.verifyRecovery(err, d.String()+" after its start")
			return
		}
		require.NoError(r.t, err)
		r.resetDatabase()
		d /= 2
	}
}

// verifyRecovery asserts that the killed command left one of the recorded states, and that running
// it again produces the final state.
func (r *runner) verifyRecovery(err error, when string) {
	require.ErrorContains(r.t, err, "signal: killed", when)
	require.Eventually(r.t, r.proxy.isIdle, commandTimeout, time.Millisecond)
	state := r.dumpDatabase()
	index := slices.Index(r.states, state)
	if index < 0 {
		require.Equal(r.t, r.states[0], state, "killed %s: the database is in none of the recorded states", when)
	}
	r.stateCounts[index]++
	rerun := r.newCommand(r.sandbox.NB())
	out, err := rerun.CombinedOutput()
	if r.rerunExitCode == 0 || rerun.ProcessState.ExitCode() != r.rerunExitCode || slices.Index(r.states, r.dumpDatabase()) != r.transactions {
		require.NoError(r.t, err, "killed %s: rerun failed: %s", when, out)
	}
	require.Equal(r.t, r.states[r.transactions], r.dumpDatabase(), "killed %s: wrong state after the rerun", when)
}

// dumpDatabase returns the database as text, without the values that differ between runs.
// For large scenarios it has only the names of ports and store rows; the audit checks the rest.
func (r *runner) dumpDatabase() string {
	var queries []nbdb.Query
	for _, table := range ownedTables() {
		q := nbdb.Query{Table: table}
		if r.large && (table == nbdb.LogicalSwitchPortTable || table == store.Table) {
			q.Columns = []string{"name"}
		}
		queries = append(queries, q)
	}
	results, err := r.engine.NB.Select(r.t.Context(), queries...)
	require.NoError(r.t, err)
	rows := slices.Concat(results...)
	var text bytes.Buffer
	// Revisions have random names, so they are only counted.
	fmt.Fprintln(&text, len(rows), "rows")
	rows = slices.DeleteFunc(rows, func(row nbdb.Row) bool { return strings.Contains(nbdb.NameOf(row), "/revision/") })
	for _, row := range rows {
		switch row := row.(type) {
		case *nbdb.Copp:
			// Versions, tokens and the history contain random IDs and times.
			maps.DeleteFunc(row.ExternalIDs, func(key, _ string) bool {
				field, _, _ := strings.Cut(key, "/")
				return slices.Contains([]string{"created", "version", "spec-version", "index", "released", "released-mac", "data"}, field)
			})
		case *nbdb.LogicalSwitchPort:
			row.Up = nil
		}
	}
	require.NoError(r.t, nbdump.Write(&text, nbdb.Fragment{Rows: rows}))
	return text.String()
}

// ownedTables returns the tables in which ovn-vpc owns rows.
func ownedTables() []string { return append(translate.Tables(), store.Table) }
