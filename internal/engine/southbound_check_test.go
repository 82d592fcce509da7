package engine_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	northdProblem   = "cannot verify: ovn-northd has not processed the current state"
	restoredProblem = "cannot verify: the southbound database does not have the state"
)

// newVerifyFixture returns a fixture with ovn-northd and one expectation, which holds.
func newVerifyFixture(t *testing.T) *fixture {
	f := newNorthdFixture(t)
	f.applyAndWait(expectClosed)
	return f
}

// verify uses an engine with other options, as a server does for each request.
func (f *fixture) verify() *api.VerifyReport {
	f.t.Helper()
	report, err := f.With(engine.Options{}).Analyzer().Verify(f.ctx, nil, "")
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

// countProbes returns the number of increments of nb_cfg during a call.
func (f *fixture) countProbes(during func()) int {
	f.t.Helper()
	read := func() int {
		nbCfg, err := strconv.Atoi(strings.TrimSpace(f.nbctl("get", "NB_Global", ".", "nb_cfg")))
		require.NoError(f.t, err)
		return nbCfg
	}
	before := read()
	during()
	return read() - before
}

func (f *fixture) readDatabaseFile(name string) []byte {
	data, err := os.ReadFile(filepath.Join(f.sandbox.Dir(), name))
	require.NoError(f.t, err)
	return data
}

// serveDatabaseFile starts another ovsdb-server, and returns a client for it.
func (f *fixture) serveDatabaseFile(database string, data []byte, flags ...string) *nbdb.Client {
	dir := labtest.TempDir(f.test)
	file := filepath.Join(dir, "copy.db")
	socket := filepath.Join(dir, "copy.sock")
	require.NoError(f.t, os.WriteFile(file, data, 0o600))
	binaries, err := sandbox.FindBinaries(labtest.Root(), dir, "ovsdb-server")
	require.NoError(f.t, err)
	server := sandbox.Daemon{Name: "copy", Program: "ovsdb-server", Dir: dir, Binaries: binaries,
		Args: append(flags, "--remote=punix:"+socket, file)}
	require.NoError(f.t, server.Start(f.ctx))
	f.test.Cleanup(func() { require.NoError(f.t, server.Stop(context.Background())) })
	client, err := nbdb.Dial(f.ctx, nbdb.Options{Remotes: "unix:" + socket, Database: database})
	require.NoError(f.t, err)
	f.test.Cleanup(client.Close)
	return client
}

func TestVerifyProbesOnlyAfterChanges(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	verifyConcurrently := func() {
		var group sync.WaitGroup
		reports := make([]*api.VerifyReport, 8)
		errs := make([]error, len(reports))
		for i := range reports {
			group.Go(func() { reports[i], errs[i] = f.With(engine.Options{}).Analyzer().Verify(f.ctx, nil, "") })
		}
		group.Wait()
		require.NoError(t, errors.Join(errs...))
		for _, report := range reports {
			require.True(t, report.Holds(), report.Expectations[0].Problem)
		}
	}
	require.Equal(t, 1, f.countProbes(verifyConcurrently))
	require.Zero(t, f.countProbes(verifyConcurrently))

	f.applyAndWait(attachment("a", "app"))
	require.Equal(t, 1, f.countProbes(verifyConcurrently))

	f.sbctl("chassis-add", "hv1", "geneve", "hv1")
	f.bind("a", "hv1")
	f.nbctl("--wait=sb", "sync")
	require.Zero(t, f.countProbes(f.requireVerified), "a port's status and other probes are no changes")

	f.nbctl("ls-add", "unmanaged")
	require.Equal(t, 1, f.countProbes(f.requireVerified))
	f.nbctl("set", "Logical_Switch", "unmanaged", "other_config:mcast_snoop=true")
	require.Equal(t, 1, f.countProbes(f.requireVerified))

	f.db.Database.(*nbdb.Client).Close()
	f.nbctl("ls-del", "unmanaged")
	require.Equal(t, 1, f.countProbes(f.requireVerified), "a change while the engine is disconnected")

	f.nbctl("--wait=sb", "set", "NB_Global", ".", "nb_cfg=0", "sb_cfg=0")
	require.Equal(t, 1, f.countProbes(f.requireVerified), "the last probe is void after a reset of nb_cfg")

	f.apply(attachment("b", "app"))
	require.Zero(t, f.countProbes(func() {
		report, err := f.Analyzer().Verify(f.ctx, load(shop), "")
		require.NoError(t, err)
		require.True(t, report.Holds())
		require.Empty(t, report.Diagnostics)
	}), "a preview needs no probe")
}

func TestVerifyIsUnknownWhileNorthdIsFrozen(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	f.requireVerified()
	require.NoError(t, f.sandbox.Signal(f.ctx, "northd", syscall.SIGSTOP))
	require.Zero(t, f.countProbes(f.requireVerified), "the current state was processed earlier")

	f.apply(attachment("a", "app"))
	f.SetProbeLimits(shortLimit, shortLimit)
	require.Equal(t, 1, f.countProbes(func() {
		f.requireUnverified(northdProblem)
		f.apply(attachment("b", "app"))
		f.requireUnverified(northdProblem)
	}), "probes must not pile up")

	f.SetProbeLimits(time.Minute, time.Hour)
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
	f.nbctl("acl-del", "shop/db", "to-lport", "32767", "ip")
	f.requireUnverified(northdProblem)
}

func TestVerifyProbesAfterItsReads(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	f.requireVerified()
	require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
	writer := f.newPeer()
	f.db.beforeSelect = func() {
		f.db.beforeSelect = nil
		writer.apply(attachment("a", "app"))
	}
	f.requireUnverified(northdProblem)
}

func TestVerifyIsUnknownWithRestoredSouthbound(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	backup := f.readDatabaseFile("sb.db")
	f.requireVerified()

	require.NoError(t, f.sandbox.Stop(f.ctx, "northd", "sb"))
	f.requireUnverified("cannot verify: the southbound database cannot be read")

	f.SB = ovs.Southbound{Client: f.serveDatabaseFile(nbdb.Southbound, backup)}
	f.requireUnverified(restoredProblem)

	schemaRecord := bytes.Join(bytes.SplitAfter(backup, []byte("\n"))[:2], nil) // see ovsdb(5)
	f.SB = ovs.Southbound{Client: f.serveDatabaseFile(nbdb.Southbound, schemaRecord)}
	f.requireUnverified(restoredProblem)
}

func TestVerifyIsUnknownWithAnotherSouthbound(t *testing.T) {
	t.Parallel()
	f := newVerifyFixture(t)
	other := newNorthdFixture(t)
	other.nbctl("--wait=sb", "set", "NB_Global", ".", "nb_cfg=100")
	f.SB = other.SB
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
	useBackupServer()
	f.requireUnverified(northdProblem) // an unanswered increment is visible without a probe

	f.SB = nil
	requireWarning("no southbound database is configured")
}
