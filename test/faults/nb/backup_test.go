package nb_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/audit"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/informer"
)

// After the database file is replaced by an older one, reads, watches and new
// allocations must reflect the backup.
func TestServersFollowRestoredBackup(t *testing.T) {
	t.Parallel() // the test is mostly idle
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f, ctx := newFixture(t, sandbox.NB()), t.Context()
	f.createVPC()
	create := func(n int, key string) *client.StoredResource {
		t.Helper()
		got, err := f.clients[n%2].Create(ctx, newAttachment(""), client.CreateOptions{IdempotencyKey: key})
		require.NoError(t, err)
		require.False(t, got.Replayed)
		return got
	}
	var kept, lost []*client.StoredResource
	for n := range 6 {
		kept = append(kept, create(n, fmt.Sprint("kept", n)))
	}
	watchCtx, stopWatches := context.WithCancel(ctx)
	defer stopWatches()
	informers := make([]*informer.Informer, len(f.clients))
	for i, c := range f.clients {
		informers[i] = &informer.Informer{}
		go func() { assert.NoError(t, informers[i].Run(watchCtx, c)) }()
	}
	file, backup := databasePath(sandbox.Dir(), "nb"), filepath.Join(t.TempDir(), "backup.db")
	require.NoError(t, sandbox.Stop(ctx, "nb"))
	copyFile(t, file, backup)
	require.NoError(t, sandbox.Start(ctx))
	f.waitForRecovery(ctx)

	for n := range 6 {
		lost = append(lost, create(n, fmt.Sprint("lost", n)))
	}
	deleted := kept[0].Resource.ID()
	_, err := f.clients[0].DeleteOne(ctx, deleted, client.WriteOptions{})
	require.NoError(t, err)
	change := f.changeTierAndHoldNextChange(sandbox.NB())

	r := f.monitorReadiness()
	require.NoError(t, sandbox.Stop(ctx, "nb"))
	later := filepath.Join(t.TempDir(), "later.db")
	copyFile(t, file, later)
	copyFile(t, backup, file)
	require.NoError(t, sandbox.Start(ctx))
	f.requireRestored(kept, lost, deleted)
	f.waitForRecovery(ctx)
	r.stopAndVerify(nil)
	f.verifyInformers(informers) // check now, before the lost names are used again
	require.ErrorIs(t, change.Commit(ctx), held.ErrStale)

	for n := range 6 {
		// The restore also removed the idempotency keys, so they create new attachments.
		kept = append(kept, create(n+1, fmt.Sprint("lost", n)))
	}
	requireUniqueAddresses(t, kept)
	f.verifyInformers(informers)
	err = f.runCLI(ctx, "drift", "--exit-code")
	require.NoError(t, err)
	f.requireCleanLogs()
	faults.Audit(t, 1, file, later)
}

// ovsdb-client restore gives every row a new UUID while the servers stay connected.
func TestServersRecoverFromRestoreWithNewUUIDs(t *testing.T) {
	t.Parallel()
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f, ctx := newFixture(t, sandbox.NB()), t.Context()
	f.createVPC()
	kept, err := f.clients[0].Put(ctx, newAttachment("kept"), client.WriteOptions{})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "backup.db")
	copyFile(t, databasePath(sandbox.Dir(), "nb"), file)
	backup, err := os.Open(file)
	require.NoError(t, err)
	defer backup.Close()
	restore := sandbox.Binaries().Command(ctx, "ovsdb-client", "restore", sandbox.NB())
	restore.Stdin = backup
	out, err := restore.CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, c := range f.clients {
		_, err = c.Put(ctx, newAttachment("rejected"), client.WriteOptions{})
		require.ErrorContains(t, err, "drift --repair")
	}

	err = f.runCLI(ctx, "drift", "--repair")
	require.NoError(t, err)
	f.waitForRecovery(ctx)
	for _, c := range f.clients {
		got, err := c.GetOne(ctx, attachmentID("kept"))
		require.NoError(t, err)
		require.Equal(t, kept.Version, got.Version)
	}
	// The invariants do not hold between the restore and the end of the repair.
	report, err := audit.Check(databasePath(sandbox.Dir(), "nb"))
	require.NoError(t, err)
	require.Empty(t, report.Standing)
}

// requireRestored asserts that the first successful response of each server reflects the backup:
// kept exists, including the attachment that was deleted after the backup, and lost does not.
func (f *fixture) requireRestored(kept, lost []*client.StoredResource, deleted model.ID) {
	t, ctx := f.t, f.t.Context()
	t.Helper()
	for i, c := range f.clients {
		var objects []api.Object
		require.Eventually(t, func() bool {
			var err error
			objects, err = c.Get(ctx, api.Filter{Kind: model.KindAttachment})
			return err == nil
		}, waitTimeout, pollInterval)
		require.Len(t, objects, len(kept), "server %d", i)
		_, err := c.GetOne(ctx, lost[0].Resource.ID())
		var notFound *api.NotFoundError
		require.ErrorAs(t, err, &notFound)
		restored, err := c.GetOne(ctx, deleted)
		require.NoError(t, err)
		require.Equal(t, kept[0].Version, restored.Version)
	}
}

// verifyInformers waits until each informer matches the resources that its server lists.
func (f *fixture) verifyInformers(informers []*informer.Informer) {
	f.t.Helper()
	for i, c := range f.clients {
		require.EventuallyWithT(f.t, func(t *assert.CollectT) {
			listed, err := informer.ListVersions(f.t.Context(), c)
			require.NoError(t, err)
			require.NoError(t, informers[i].Verify(listed))
		}, waitTimeout, 4*pollInterval, "server %d: watch cache differs from the listed resources", i)
	}
}

func requireUniqueAddresses(t *testing.T, all []*client.StoredResource) {
	t.Helper()
	holders := map[netip.Addr]string{}
	for _, stored := range all {
		address := stored.Resource.Spec.(*model.AttachmentSpec).Addresses[0]
		require.Empty(t, holders[address], "%s is also allocated to %s", address, stored.Resource.Metadata.Name)
		holders[address] = stored.Resource.Metadata.Name
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(to, data, 0o640))
}

// changeTierAndHoldNextChange changes the tier, and returns a held change that depends on the first one.
func (f *fixture) changeTierAndHoldNextChange(remotes string) *held.Change {
	t, ctx := f.t, f.t.Context()
	t.Helper()
	require.NoError(t, f.applyYAML(ctx, resourceYAML("Tier", "web", vpc, "cidrs: [10.10.0.0/17], dhcp: {leaseTime: 600}")))
	next := resourceYAML("Tier", "web", vpc, "cidrs: [10.10.0.0/17], dhcp: {leaseTime: 700}")
	set, diags := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(next)})
	require.Empty(t, diags)
	db, err := nbdb.Dial(ctx, nbdb.Options{Remotes: remotes})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	change, err := held.Apply(ctx, engine.New(db, "default", "cli"), set, false)
	require.NoError(t, err)
	return change
}
