package nb_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// requireWritesRejected asserts that the servers and the CLI fail a write with the given reason and
// without retrying, and that reads still work.
func (f *fixture) requireWritesRejected(reason string) {
	t, ctx := f.t, f.t.Context()
	t.Helper()
	for i, c := range f.clients {
		before, err := f.servers[i].Metrics(ctx)
		require.NoError(t, err)
		_, err = c.Put(ctx, newAttachment("rejected"), client.WriteOptions{})
		var httpErr *client.Error
		require.ErrorAs(t, err, &httpErr)
		require.Equal(t, http.StatusServiceUnavailable, httpErr.Status)
		require.Equal(t, "urn:ovn-vpc:problem:rejected", httpErr.Type)
		require.Contains(t, httpErr.Detail, reason)
		after, err := f.servers[i].Metrics(ctx)
		require.NoError(t, err)
		require.Equal(t, before["ovn_vpc_replans_total"], after["ovn_vpc_replans_total"], "the write must not be retried")
		_, err = f.servers[i].Get(ctx, "/readyz")
		require.NoError(t, err)
		_, err = c.GetOne(ctx, attachmentID("existing"))
		require.NoError(t, err)
		_, err = c.GetOne(ctx, attachmentID("rejected"))
		var notFound *api.NotFoundError
		require.ErrorAs(t, err, &notFound)
	}
	err := f.applyYAML(ctx, resourceYAML("Attachment", "rejected", vpc, "tier: web"))
	require.ErrorContains(t, err, reason)
	require.ErrorContains(t, err, "Nothing was changed")
	var exit *exec.ExitError
	require.ErrorAs(t, err, &exit)
	require.Equal(t, 1, exit.ExitCode())
	require.NotContains(t, err.Error(), "planning again")
}

// requireWritesAccepted puts the named attachment through every server.
func (f *fixture) requireWritesAccepted(name string) {
	f.t.Helper()
	for _, c := range f.clients {
		_, err := c.Put(f.t.Context(), newAttachment(name), client.WriteOptions{})
		require.NoError(f.t, err)
	}
}

// startOVSDBServer runs a shell script and then ovsdb-server in a new mount namespace, until the
// test ends.
func startOVSDBServer(t *testing.T, dir, script string, args ...string) *os.Process {
	t.Helper()
	testflag.SkipIfShort(t, "needs OVN and root")
	bin, err := sandbox.FindBinaries(labtest.Root(), "ovsdb-server", "ovsdb-tool")
	require.NoError(t, err)
	_, err = bin.Run(t.Context(), "ovsdb-tool", "create", filepath.Join(dir, "nb.db"), labtest.Root()+"/usr/share/ovn/ovn-nb.ovsschema")
	require.NoError(t, err)
	argv, err := bin.Argv("ovsdb-server", append([]string{"--unixctl=" + dir + "/ctl", "--remote=punix:" + dir + "/sock"}, args...)...)
	require.NoError(t, err)
	cmd := exec.Command("unshare", append([]string{"--mount", "sh", "-c", script + `; exec "$@"`, "sh"}, argv...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "OVS_RUNDIR="+dir)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait() // always reports the kill
	})
	require.Eventually(t, func() bool {
		_, err := bin.Run(t.Context(), "ovsdb-client", "--timeout=1", "list-dbs", "unix:"+dir+"/sock")
		return err == nil
	}, waitTimeout, pollInterval)
	return cmd.Process
}

func TestFullDiskIsReported(t *testing.T) {
	t.Parallel() // the test is mostly idle
	dir := labtest.TempDir(t)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "disk"), 0o700))
	process := startOVSDBServer(t, dir, "mount -t tmpfs -o size=400k tmpfs disk && cp nb.db disk", dir+"/disk/nb.db")
	// The tmpfs is visible only in the server's mount namespace.
	disk := filepath.Join("/proc", strconv.Itoa(process.Pid), "root", dir, "disk")
	bin, err := sandbox.FindBinaries(labtest.Root(), "ovn-nbctl")
	require.NoError(t, err)
	_, err = bin.Run(t.Context(), "ovn-nbctl", "--db=unix:"+dir+"/sock", "init")
	require.NoError(t, err)
	f, ctx := newFixture(t, "unix:"+dir+"/sock"), t.Context()
	f.createVPC()
	f.requireWritesAccepted("existing")
	numFaults := 2
	for range numFaults {
		fillDisk(t, filepath.Join(disk, "filler"))
		acknowledged := 0
		for ; ; acknowledged++ { // writes succeed until the file's last page is full
			_, err := f.clients[0].Create(ctx, newAttachment(""), client.CreateOptions{})
			if err != nil {
				break
			}
		}
		f.requireWritesRejected("I/O error")
		objects, err := f.clients[1].Get(ctx, api.Filter{Kind: model.KindAttachment})
		require.NoError(t, err)
		require.NoError(t, os.Remove(filepath.Join(disk, "filler")))
		f.requireWritesAccepted("existing")
		after, err := f.clients[1].Get(ctx, api.Filter{Kind: model.KindAttachment})
		require.NoError(t, err)
		require.Len(t, after, len(objects))
		require.Greater(t, len(objects), acknowledged)
	}
	f.requireWritesAccepted("another")
	err = f.runCLI(ctx, "drift", "--exit-code")
	require.NoError(t, err)
	f.requireCleanLogs()
	faults.Audit(t, numFaults, filepath.Join(disk, "nb.db"))
}

// fillDisk writes to a file until the file system is full.
func fillDisk(t *testing.T, path string) {
	t.Helper()
	file, err := os.Create(path)
	require.NoError(t, err)
	defer file.Close()
	for err == nil {
		_, err = file.Write(make([]byte, 512))
	}
	require.True(t, errors.Is(err, syscall.ENOSPC), "%v", err)
}

func TestReadOnlyDatabaseIsReported(t *testing.T) {
	t.Parallel() // the test is mostly idle
	sb := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	active := newFixture(t, sb.NB())
	active.createVPC()
	active.requireWritesAccepted("existing")
	dir := filepath.Join(sb.Dir(), "replica")
	require.NoError(t, os.Mkdir(dir, 0o700))
	startOVSDBServer(t, dir, ":", "--sync-from="+sb.NB(), dir+"/nb.db")
	f, ctx := newFixture(t, "unix:"+dir+"/sock"), t.Context()
	for _, c := range f.clients {
		require.Eventually(t, func() bool {
			_, err := c.GetOne(ctx, attachmentID("existing"))
			return err == nil
		}, waitTimeout, pollInterval)
	}
	f.requireWritesRejected("read only mode")
	active.requireWritesAccepted("another")
	bin, err := sandbox.FindBinaries(labtest.Root(), "ovs-appctl")
	require.NoError(t, err)
	_, err = bin.Run(context.WithoutCancel(ctx), "ovs-appctl", "-t", dir+"/ctl", "ovsdb-server/disconnect-active-ovsdb-server")
	require.NoError(t, err)
	f.requireWritesAccepted("existing")
	f.requireWritesAccepted("more")
	err = f.runCLI(ctx, "drift", "--exit-code")
	require.NoError(t, err)
	f.requireCleanLogs()
	faults.Audit(t, 1, databasePath(sb.Dir(), "nb"), filepath.Join(dir, "nb.db"))
}
