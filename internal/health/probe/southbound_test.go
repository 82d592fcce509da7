package probe_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	northdProblem   = "cannot verify: ovn-northd has not processed the current state"
	restoredProblem = "cannot verify: the southbound database does not have the state"
)

// newVerifyFixture returns a fixture in which ovn-northd has processed everything.
func newVerifyFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.nbctl("--wait=sb", "sync")
	return f
}

func (f *fixture) verify() *api.VerifyReport {
	f.t.Helper()
	report, err := f.Analyzer().Verify(f.ctx, nil, "")
	require.NoError(f.t, err)
	require.Len(f.t, report.Expectations, 1)
	return report
}

func (f *fixture) requireVerified() {
	f.t.Helper()
	report := f.verify()
	require.True(f.t, report.Holds(), report.Expectations[0].Problem)
	require.Empty(f.t, report.Diagnostics)
}

func (f *fixture) requireUnverified(problem string) {
	f.t.Helper()
	verdict := f.verify().Expectations[0]
	require.Contains(f.t, verdict.Problem, problem)
	require.True(f.t, verdict.Unverified)
	require.False(f.t, verdict.Holds)
}

func (f *fixture) readDatabaseFile(name string) []byte {
	data, err := os.ReadFile(filepath.Join(f.sandbox.Dir(), name))
	require.NoError(f.t, err)
	return data
}

// serveDatabaseFile starts another ovsdb-server, and returns a client for it.
func (f *fixture) serveDatabaseFile(database string, data []byte, flags ...string) *nbdb.Client {
	dir := labtest.TempDir(f.t)
	file := filepath.Join(dir, "copy.db")
	socket := filepath.Join(dir, "copy.sock")
	require.NoError(f.t, os.WriteFile(file, data, 0o600))
	binaries, err := sandbox.FindBinaries(labtest.Root(), "ovsdb-server")
	require.NoError(f.t, err)
	server := sandbox.Daemon{Name: "copy", Program: "ovsdb-server", Dir: dir, Binaries: binaries,
		Args: append(flags, "--remote=punix:"+socket, file)}
	require.NoError(f.t, server.Start(f.ctx))
	f.t.Cleanup(func() { require.NoError(f.t, server.Stop(context.Background())) })
	client, err := nbdb.Dial(f.ctx, nbdb.Options{Remotes: "unix:" + socket, Database: database})
	require.NoError(f.t, err)
	f.t.Cleanup(client.Close)
	return client
}

func TestConcurrentVerificationsShareOneProbe(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	reports := make([]*api.VerifyReport, 8)
	errs := make([]error, len(reports))
	var incrementing sync.WaitGroup
	incrementing.Add(len(reports))
	f.db.beforeCommit = func() { // each has read the state before any increment commits
		incrementing.Done()
		incrementing.Wait()
	}
	require.Equal(t, 1, f.countProbes(func() {
		var verifying sync.WaitGroup
		for i := range reports {
			verifying.Go(func() { reports[i], errs[i] = f.Analyzer().Verify(f.ctx, nil, "") })
		}
		verifying.Wait()
	}))
	require.NoError(t, errors.Join(errs...))
	for _, report := range reports {
		require.True(t, report.Holds(), report.Expectations[0].Problem)
	}
}

func TestVerifyProbesOnceUnlessItHasFiles(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	require.Equal(t, 1, f.countProbes(f.requireVerified))

	f.nbctl("--wait=sb", "set", "NB_Global", ".", "nb_cfg=0", "sb_cfg=0")
	require.Equal(t, 1, f.countProbes(f.requireVerified), "after a reset of nb_cfg")

	require.Zero(t, f.countProbes(func() {
		report, err := f.Analyzer().Verify(f.ctx, f.load(shop), "")
		require.NoError(t, err)
		require.True(t, report.Holds())
		require.Empty(t, report.Diagnostics)
	}))
}

func TestVerifyIsUnknownWhileNorthdIsFrozen(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	f.requireVerified()
	require.NoError(t, f.sandbox.Signal(f.ctx, "northd", syscall.SIGSTOP))
	f.setLimits(shortLimit, shortLimit)
	require.Equal(t, 1, f.countProbes(func() {
		f.requireUnverified(northdProblem)
		f.apply(attachment("b"), api.WaitNone)
		f.requireUnverified(northdProblem)
	}), "probes must not pile up")

	f.setLimits(time.Minute, time.Hour)
	require.NoError(t, f.sandbox.Signal(f.ctx, "northd", syscall.SIGCONT))
	f.requireVerified()
}

func TestVerifyWaitsForBusyNorthd(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	f.freezeNorthdUntilDiagnosed()
	f.requireVerified()
}

// The specs and the rows are the same as at the last probe, but the southbound database is not.
func TestVerifyIsUnknownAfterUnprocessedUndo(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	f.requireVerified()
	f.nbctl("--wait=sb", "acl-add", "shop/db", "to-lport", "32767", "ip", "allow")
	require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
	f.setLimits(shortLimit, time.Hour)
	f.nbctl("acl-del", "shop/db", "to-lport", "32767", "ip")
	f.requireUnverified(northdProblem)
}

func TestVerifyProbesAfterItsReads(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	f.setLimits(shortLimit, time.Hour)
	writer := f.newPeer()
	f.db.beforeSelect = func() {
		f.db.beforeSelect = nil
		require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
		writer.apply(attachment("a"), api.WaitNone)
	}
	f.requireUnverified(northdProblem)
}

// frozenSouthbound has an old nb_cfg, but otherwise is the live database.
type frozenSouthbound struct {
	engine.Southbound
	frozen engine.Southbound
}

func (s frozenSouthbound) ReadCfg(ctx context.Context) (nbCfg int, initialized bool, err error) {
	return s.frozen.ReadCfg(ctx)
}

func TestVerifyIsUnknownWithRestoredSouthbound(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	backup := f.readDatabaseFile("sb.db")
	f.requireVerified()

	live := f.SB
	f.setLimits(shortLimit, time.Hour)
	schemaRecord := bytes.Join(bytes.SplitAfter(backup, []byte("\n"))[:2], nil) // see ovsdb(5)
	for _, data := range [][]byte{backup, schemaRecord} {
		f.SB = frozenSouthbound{live, sbdb.Southbound{Client: f.serveDatabaseFile(nbdb.Southbound, data)}}
		f.requireUnverified(restoredProblem)
	}

	f.SB = live
	require.NoError(t, f.sandbox.Stop(f.ctx, "northd", "sb"))
	f.requireUnverified("cannot verify: the southbound database cannot be read")
}

func TestVerifyIsUnknownWithAnotherSouthbound(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	other := newFixture(t)
	other.nbctl("--wait=sb", "set", "NB_Global", ".", "nb_cfg=100")
	f.SB = other.SB
	f.setLimits(shortLimit, time.Hour)
	f.requireUnverified(restoredProblem)
}

func TestVerifyWarnsAboutSkippedCheck(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	requireWarning := func(reason string) {
		t.Helper()
		report := f.verify()
		require.True(t, report.Holds(), report.Expectations[0].Problem)
		require.Len(t, report.Diagnostics, 1)
		require.Equal(t, "did not check that ovn-northd has processed the current state: "+reason, report.Diagnostics[0].Problem)
	}
	useBackupServer := func() {
		f.NB = f.serveDatabaseFile(nbdb.Northbound, f.readDatabaseFile("nb.db"), "--sync-from=unix:missing")
	}
	useBackupServer()
	requireWarning("the northbound database is read-only")

	require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
	f.nbctl("set", "NB_Global", ".", "nb_cfg=100")
	f.setLimits(shortLimit, time.Hour)
	useBackupServer()
	f.requireUnverified(northdProblem) // an unanswered increment is visible without a probe

	f.SB = nil
	requireWarning("no southbound database is configured")
}
