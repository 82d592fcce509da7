package nb_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/informer"
)

const (
	numWriters = 6
	// maxAttachments is the number of attachments above which a writer deletes its oldest.
	maxAttachments = 8
	// One in keepInterval attachments is never deleted and does not count toward maxAttachments.
	keepInterval = 10
	// maxStaleness limits how long a read may miss an acknowledged write. A partitioned leader
	// notices the partition within a few seconds.
	maxStaleness = 10 * time.Second
)

// allocation is the address of an attachment and the time when its creation was acknowledged.
type allocation struct {
	address netip.Addr
	at      time.Time
}

// workload writes, reads and watches attachments while faults are injected.
type workload struct {
	*fixture
	stopping atomic.Bool // workers finish their current call and exit
	workers  sync.WaitGroup
	calls    atomic.Int64
	retries  atomic.Int64
	round    atomic.Int64 // the last version that the CLI applied successfully

	mu          sync.Mutex
	live        map[string]allocation
	deleted     map[string]time.Time // acknowledged deletions
	staleness   time.Duration        // age of the oldest acknowledged write that a read missed
	errs        []error
	informers   []*informer.Informer
	stopWatches context.CancelFunc
	watches     sync.WaitGroup
}

// startWorkload starts the writers, readers and watches.
func (f *fixture) startWorkload() *workload {
	w := &workload{fixture: f, live: map[string]allocation{}, deleted: map[string]time.Time{}}
	ctx := f.t.Context()
	for i := range numWriters {
		w.startWorker(func() error { return w.runWriter(ctx, i) })
	}
	w.startWorker(func() error { return w.runCLIWriter(ctx) })
	watchCtx, stopWatches := context.WithCancel(ctx)
	w.stopWatches = stopWatches
	for i, c := range f.clients {
		w.startWorker(func() error { return w.runReader(ctx, i) })
		inf := &informer.Informer{}
		w.informers = append(w.informers, inf)
		w.watches.Go(func() { w.recordError(inf.Run(watchCtx, c)) })
	}
	return w
}

func (w *workload) startWorker(do func() error) { w.workers.Go(func() { w.recordError(do()) }) }

func (w *workload) recordError(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.errs = append(w.errs, err)
	}
}

func (w *workload) requireNoErrors() {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	require.NoError(w.t, errors.Join(w.errs...))
}

// runWriter creates and deletes attachments through the servers.
func (w *workload) runWriter(ctx context.Context, writer int) error {
	var owned []string
	for n := 0; !w.stopping.Load(); n++ {
		name, err := w.createAttachment(ctx, fmt.Sprintf("w%d-%d", writer, n), n%2 == 0)
		if err != nil {
			return fmt.Errorf("attach %s: %w", name, err)
		}
		if n%keepInterval > 0 {
			owned = append(owned, name)
		}
		for len(owned) > maxAttachments {
			if err := w.deleteAttachment(ctx, owned[0]); err != nil {
				return fmt.Errorf("detach %s: %w", owned[0], err)
			}
			owned = owned[1:]
		}
		<-time.After(time.Duration(random.IntN(int(pollInterval)))) // throttle to keep the VPC small
	}
	return nil
}

// createAttachment creates an attachment and returns its name. If named is false, name is used as
// the idempotency key and the server generates the name.
func (w *workload) createAttachment(ctx context.Context, name string, named bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	var got *client.StoredResource
	attempts, err := w.callWithFailover(ctx, func(ctx context.Context, c *client.Client) (err error) {
		if named {
			got, err = c.Put(ctx, newAttachment(name), client.WriteOptions{})
		} else {
			got, err = c.Create(ctx, newAttachment(""), client.CreateOptions{IdempotencyKey: name})
		}
		return err
	})
	w.calls.Add(1)
	w.retries.Add(int64(attempts - 1))
	if err != nil {
		return name, err
	}
	if attempts == 1 && (!got.Created || got.Replayed) {
		return name, fmt.Errorf("attachment already existed on the first attempt: created %t, replayed %t", got.Created, got.Replayed)
	}
	return got.Resource.Metadata.Name, w.recordCreation(got.Resource)
}

func (w *workload) recordCreation(r *model.Resource) error {
	addresses := r.Spec.(*model.AttachmentSpec).Addresses
	if len(addresses) != 1 {
		return fmt.Errorf("got addresses %v, want exactly one", addresses)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.live[r.Metadata.Name] = allocation{addresses[0], time.Now()}
	return nil
}

func (w *workload) deleteAttachment(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	w.mu.Lock()
	delete(w.live, name) // reads may or may not find it from now on
	w.mu.Unlock()
	attempts, err := w.callWithFailover(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.DeleteOne(ctx, attachmentID(name), client.WriteOptions{})
		return err
	})
	w.calls.Add(1)
	w.retries.Add(int64(attempts - 1))
	var notFound *api.NotFoundError
	if errors.As(err, &notFound) && attempts > 1 {
		err = nil // an earlier attempt deleted the attachment
	}
	if err == nil {
		w.mu.Lock()
		w.deleted[name] = time.Now()
		w.mu.Unlock()
	}
	return err
}

// runCLIWriter applies successive versions of a separate VPC, retrying each until it succeeds.
func (w *workload) runCLIWriter(ctx context.Context) error {
	for n := int64(1); !w.stopping.Load(); n++ {
		text := resourceYAML("VPC", "cli", "", "cidrs: [10.20.0.0/16]") +
			resourceYAML("Tier", "t", "cli", fmt.Sprintf("cidrs: [10.20.0.0/24], dhcp: {leaseTime: %d}", 600+n)) +
			resourceYAML("ACL", "l", "cli", fmt.Sprintf("rules: [{protocol: tcp, ports: [%d]}]", n)) +
			resourceYAML("Attachment", fmt.Sprintf("c%d", n%20), "cli", "tier: t")
		callCtx, cancel := context.WithTimeout(ctx, waitTimeout)
		err := w.applyYAML(callCtx, text)
		for err != nil && callCtx.Err() == nil {
			w.retries.Add(1)
			<-time.After(pollInterval)
			err = w.applyYAML(callCtx, text)
		}
		cancel()
		if err != nil {
			return err
		}
		w.calls.Add(1)
		w.round.Store(n)
	}
	return nil
}

// runReader checks that server i reflects the writes that any server has acknowledged.
func (w *workload) runReader(ctx context.Context, i int) error {
	for !w.stopping.Load() {
		name, since, exists := w.pickAttachment()
		if name != "" {
			callCtx, cancel := context.WithTimeout(ctx, waitTimeout)
			_, err := w.clients[i].GetOne(callCtx, attachmentID(name))
			cancel()
			var notFound *api.NotFoundError
			visible := err == nil
			if (visible || errors.As(err, &notFound)) && visible != exists {
				if err := w.recordStaleRead(name, exists, since); err != nil {
					return fmt.Errorf("server %d: %w", i, err)
				}
			}
		}
		<-time.After(pollInterval)
	}
	return nil
}

// pickAttachment returns a random attachment whose creation or deletion was acknowledged, or "".
func (w *workload) pickAttachment() (name string, since time.Time, exists bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, a := range w.live { // map order is random
		if since = a.at; random.IntN(2) == 0 {
			return name, since, true
		}
	}
	for name, since := range w.deleted {
		return name, since, false
	}
	return "", since, false
}

// recordStaleRead records that a read missed an acknowledged write, and returns an error if the
// write is older than maxStaleness. It ignores attachments whose deletion has started since.
func (w *workload) recordStaleRead(name string, exists bool, since time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, still := w.live[name]; exists && !still {
		return nil
	}
	age := time.Since(since)
	w.staleness = max(w.staleness, age)
	if age > maxStaleness {
		return fmt.Errorf("stale read of %s: write was acknowledged %s ago (should exist: %t)", name, age, exists)
	}
	return nil
}

// stopAndVerify stops the workload and asserts that the servers, the watches and the database
// contain exactly the acknowledged writes.
func (w *workload) stopAndVerify(nbctl func(context.Context, ...string) (string, error)) {
	w.t.Helper()
	w.stopping.Store(true)
	w.workers.Wait()
	w.requireNoErrors() // a failed writer may leave an attachment that it has not recorded

	ctx := w.t.Context()
	for i, c := range w.clients {
		objects, err := c.Get(ctx, api.Filter{Kind: model.KindAttachment, VPC: vpc})
		require.NoError(w.t, err)
		w.verifyAttachments(i, objects)
		tier, err := c.GetOne(ctx, model.ID{Kind: model.KindTier, VPC: "cli", Name: "t"})
		require.NoError(w.t, err)
		require.EqualValues(w.t, 600+w.round.Load(), tier.Resource.Spec.(*model.TierSpec).DHCP.LeaseTime)
	}
	w.verifyInformers(w.informers)
	w.stopWatches()
	w.watches.Wait()
	w.requireNoErrors()
	names, err := nbctl(ctx, "--bare", "--columns=name", "find", "Logical_Switch_Port", `type=""`)
	require.NoError(w.t, err)
	rows := slices.DeleteFunc(strings.Fields(names), func(name string) bool { return !strings.HasPrefix(name, vpc+"/") })
	require.Len(w.t, rows, len(w.live))
	err = w.runCLI(ctx, "drift", "--exit-code")
	require.NoError(w.t, err)
	w.requireCleanLogs()
	w.t.Logf("%d calls, %d retries; %d attachments remain, %d deleted; %d CLI applies; maximum read staleness %s",
		w.calls.Load(), w.retries.Load(), len(w.live), len(w.deleted), w.round.Load(), w.staleness.Round(time.Millisecond))
}

// verifyAttachments asserts that a server lists exactly the acknowledged attachments.
func (w *workload) verifyAttachments(server int, objects []api.Object) {
	w.t.Helper()
	have, owners := map[string]netip.Addr{}, map[netip.Addr]string{}
	for _, o := range objects {
		spec, name := o.Resource.Spec.(*model.AttachmentSpec), o.Resource.Metadata.Name
		require.Len(w.t, spec.Addresses, 1, name)
		require.Empty(w.t, owners[spec.Addresses[0]], "server %d: %s is also allocated to %s", server, spec.Addresses[0], name)
		have[name], owners[spec.Addresses[0]] = spec.Addresses[0], name
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	want := map[string]netip.Addr{}
	for name, a := range w.live {
		want[name] = a.address
		require.Equal(w.t, a.address, have[name], "server %d: %s is missing or has the wrong address", server, name)
	}
	for name := range maps.Keys(have) {
		require.Contains(w.t, want, name, "server %d: attachment exists, but was deleted or never acknowledged", server)
	}
}
