// Package server_test tests ovn-vpc server processes under load: concurrent writes through several
// servers and the CLI, server crashes, and large numbers of watches.
package server_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/informer"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var calls = flag.Int("calls", testflag.Size(600, 1500), "number of attach and detach calls; use 5000 for a full run")

const (
	vpc = "shop"

	numWorkers     = 64
	maxAttachments = 8  // per worker
	changeInterval = 25 // calls between changes to a tier or ACL
	numKills       = 6  // server crashes per run

)

var workloadTimeout = testflag.Scale(10 * time.Minute) // for the whole workload

var waitTimeout = testflag.Scale(2 * time.Minute) // for an expected state to be reached

func tierNames() []string { return []string{"web", "app", "db", "cache"} }

// vpcSpec returns the n-th version of the VPC as YAML.
func vpcSpec(n int) string {
	text := fmt.Sprintf("apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata: {name: %s}\nspec: {cidrs: [10.10.0.0/16]}\n", vpc)
	for i, name := range tierNames() {
		text += fmt.Sprintf("---\napiVersion: ovn-vpc/v1\nkind: Tier\nmetadata: {name: %s, vpc: %s, labels: {round: %q}}\n"+
			"spec: {cidrs: [10.10.%d.0/24], acl: %s, dhcp: {leaseTime: %d}}\n", name, vpc, fmt.Sprint(n), i+1, aclNames()[n%2], 3600+n%7)
	}
	for _, name := range aclNames() {
		text += fmt.Sprintf("---\napiVersion: ovn-vpc/v1\nkind: ACL\nmetadata: {name: %s, vpc: %s}\n"+
			"spec: {rules: [{protocol: tcp, ports: [%d]}, {tiers: [web, db]}, {number: 100, action: deny, cidrs: [192.0.2.%d/32]}]}\n",
			name, vpc, 8000+n, n%256)
	}
	return text
}

func aclNames() []string { return []string{"day", "night"} }

// workload is the state of one run of the load test.
type workload struct {
	*fleet
	ledger  ledger
	started atomic.Int64 // attach and detach calls so far
	changes atomic.Int64
	dir     string
}

// Workers create and delete attachments through three servers. Meanwhile tiers and ACLs change
// through the servers and the CLI, and servers are killed. No acknowledged write may be lost.
func TestAcknowledgedWritesSurviveServerCrashes(t *testing.T) {
	testflag.FullOnly(t)
	w := &workload{fleet: newFleet(t, 3, sandbox.Options{}), ledger: ledger{live: map[string]*allocation{}}, dir: t.TempDir()}
	ctx, cancel := context.WithTimeout(t.Context(), workloadTimeout)
	defer cancel()
	require.NoError(t, w.applyVersion(ctx, 0, "--nb", w.sandbox.NB()))
	watchCtx, stopWatches := context.WithCancel(t.Context())
	informers, watches := make([]*informer.Informer, len(w.clients)), sync.WaitGroup{}
	for i, c := range w.clients {
		informers[i] = &informer.Informer{}
		watches.Go(func() {
			if err := informers[i].Run(watchCtx, c); err != nil {
				t.Error(err)
			}
		})
	}
	start := time.Now()
	var workers sync.WaitGroup
	for range numWorkers {
		workers.Go(func() {
			if err := w.runWorker(ctx); err != nil {
				t.Error(err)
				cancel() // stop the other workers
			}
		})
	}
	workers.Wait()
	elapsed := time.Since(start)
	require.False(t, t.Failed())
	w.logStats(elapsed)
	w.verifyDatabases()
	w.verifyInformers(informers)
	stopWatches()
	watches.Wait()
	w.requireHealthy()
	faults.Audit(t, numKills, filepath.Join(w.sandbox.Dir(), "nb.db"))
}

// runWorker attaches and detaches until all calls are used up. At fixed call numbers it first kills
// a server or changes the VPC's structure.
func (w *workload) runWorker(ctx context.Context) error {
	var owned []*allocation
	for {
		n := int(w.started.Add(1))
		if n > *calls {
			return nil
		}
		if interval := max(1, *calls/numKills); n%interval == interval/2 {
			if err := w.crashRandomServer(ctx); err != nil {
				return err
			}
		}
		if n%changeInterval == 0 {
			if err := w.changeStructure(ctx, n/changeInterval); err != nil {
				return fmt.Errorf("change %d: %w", n/changeInterval, err)
			}
			w.changes.Add(1)
		}
		if len(owned) < maxAttachments && (len(owned) == 0 || random.IntN(100) < 55) {
			alloc, err := w.createAttachment(ctx, fmt.Sprintf("call-%d", n))
			if err != nil {
				return fmt.Errorf("attach %d: %w", n, err)
			}
			owned = append(owned, alloc)
			continue
		}
		i := random.IntN(len(owned))
		if err := w.deleteAttachment(ctx, owned[i]); err != nil {
			return fmt.Errorf("detach %s: %w", owned[i].name, err)
		}
		owned = slices.Delete(owned, i, i+1)
	}
}

// createAttachment lets the server choose the name and the address. The idempotency key prevents
// duplicates when the call is retried on another server.
func (w *workload) createAttachment(ctx context.Context, key string) (*allocation, error) {
	spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
	spec.Tier = tierNames()[random.IntN(len(tierNames()))]
	r := &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{VPC: vpc}, Spec: spec}
	var got *client.StoredResource
	err := w.callWithFailover(ctx, func(c *client.Client) (err error) {
		got, err = c.Create(ctx, r, client.CreateOptions{IdempotencyKey: key})
		return err
	})
	if err != nil {
		return nil, err
	}
	addresses := got.Resource.Spec.(*model.AttachmentSpec).Addresses
	if len(addresses) != 1 {
		return nil, fmt.Errorf("got addresses %v, want exactly one", addresses)
	}
	return w.ledger.recordAttach(got.Resource.Metadata.Name, addresses[0]), nil
}

func (w *workload) deleteAttachment(ctx context.Context, alloc *allocation) error {
	w.ledger.beginDetach(alloc)
	attempts := 0
	err := w.callWithFailover(ctx, func(c *client.Client) error {
		attempts++
		_, err := c.DeleteOne(ctx, model.ID{Kind: model.KindAttachment, VPC: vpc, Name: alloc.name}, client.WriteOptions{})
		return err
	})
	var notFound *api.NotFoundError
	if attempts > 1 && errors.As(err, &notFound) {
		err = nil // an earlier attempt deleted the attachment
	}
	if err == nil {
		w.ledger.finishDetach(alloc)
	}
	return err
}

// changeStructure changes a tier or an ACL. n selects one of seven methods.
func (w *workload) changeStructure(ctx context.Context, n int) error {
	tier, acl := tierNames()[n%len(tierNames())], aclNames()[n%len(aclNames())]
	switch n % 7 {
	case 0:
		return w.applyVersion(ctx, n, "--nb", w.sandbox.NB())
	case 1:
		return w.runCLI(ctx, "patch", "tier", vpc+"/"+tier, "--set", "acl="+acl, "--nb", w.sandbox.NB())
	case 2:
		return w.callWithFailover(ctx, func(c *client.Client) error {
			_, err := c.Tiers().Patch(ctx, vpc, tier, map[string]any{"spec": map[string]any{"acl": "default-allow"}}, client.WriteOptions{})
			return err
		})
	case 3:
		return w.callWithFailover(ctx, func(c *client.Client) error {
			_, err := c.Patch(ctx, model.ID{Kind: model.KindTier, VPC: vpc, Name: tier},
				map[string]any{"spec": map[string]any{"dhcp": map[string]any{"leaseTime": 600 + n}}}, client.WriteOptions{})
			return err
		})
	case 4:
		return w.callWithFailover(ctx, func(c *client.Client) error {
			_, err := c.Patch(ctx, model.ID{Kind: model.KindACL, VPC: vpc, Name: acl},
				map[string]any{"spec": map[string]any{"rules": []any{map[string]any{"protocol": "udp", "ports": []int{n}}}}}, client.WriteOptions{})
			return err
		})
	case 5:
		extra := model.NewSpec(model.KindTier).(*model.TierSpec)
		extra.CIDRs = []netip.Prefix{netip.MustParsePrefix("10.10.200.0/24")}
		return w.callWithFailover(ctx, func(c *client.Client) error {
			r := &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{VPC: vpc, Name: "extra"}, Spec: extra}
			_, err := c.Put(ctx, r, client.WriteOptions{})
			return err
		})
	}
	err := w.callWithFailover(ctx, func(c *client.Client) error {
		_, err := c.DeleteOne(ctx, model.ID{Kind: model.KindTier, VPC: vpc, Name: "extra"}, client.WriteOptions{})
		return err
	})
	var notFound *api.NotFoundError
	if errors.As(err, &notFound) {
		return nil // the worker that creates the tier has not done so yet
	}
	return err
}

// applyVersion applies the n-th version of the VPC with the CLI.
func (w *workload) applyVersion(ctx context.Context, n int, flags ...string) error {
	file := filepath.Join(w.dir, fmt.Sprintf("%d.yaml", n))
	if err := os.WriteFile(file, []byte(vpcSpec(n)), 0o600); err != nil {
		return fmt.Errorf("writing the spec: %w", err)
	}
	return w.runCLI(ctx, append([]string{"apply", "-f", file}, flags...)...)
}

func (w *workload) logStats(elapsed time.Duration) {
	m := w.totalMetrics()
	w.t.Logf("%d calls and %d changes in %.1f s (%.0f/s), %d kills, %d retries; "+
		"transactions %.0f, plans %.0f, replans %.0f, conflicts %.0f, calls per transaction %.1f",
		*calls, w.changes.Load(), elapsed.Seconds(), float64(*calls)/elapsed.Seconds(), w.kills, w.retries.Load(), m["ovn_vpc_transactions_total"],
		m["ovn_vpc_plans_total"], m["ovn_vpc_replans_total"], m["ovn_vpc_conflicts_total"],
		m["ovn_vpc_group_commit_calls_sum"]/m["ovn_vpc_group_commit_calls_count"])
}

// verifyDatabases asserts that both databases contain exactly the acknowledged attachments.
func (w *workload) verifyDatabases() {
	require.NoError(w.t, w.ledger.checkNoOverlap())
	objects, err := w.clients[0].Get(w.t.Context(), api.Filter{Kind: model.KindAttachment})
	require.NoError(w.t, err)
	owners, ids := map[netip.Addr]string{}, []string{}
	for _, o := range objects {
		spec, name := o.Resource.Spec.(*model.AttachmentSpec), o.Resource.Metadata.Name
		require.Len(w.t, spec.Addresses, 1, name)
		require.Empty(w.t, owners[spec.Addresses[0]], "%s is also allocated to %s", spec.Addresses[0], name)
		owners[spec.Addresses[0]] = name
		alloc := w.ledger.live[name]
		require.NotNil(w.t, alloc, "%s exists, but was deleted or never acknowledged", name)
		require.Equal(w.t, alloc.address, spec.Addresses[0], name)
		ids = append(ids, spec.InterfaceID)
	}
	require.Len(w.t, objects, len(w.ledger.live), "an acknowledged attachment was lost")
	slices.Sort(ids)
	_, err = w.sandbox.NBCtl(w.t.Context(), "--wait=sb", "sync")
	require.NoError(w.t, err)
	for _, db := range []struct {
		table, column string
		ctl           func(context.Context, ...string) (string, error)
	}{{"Logical_Switch_Port", "name", w.sandbox.NBCtl}, {"Port_Binding", "logical_port", w.sandbox.SBCtl}} {
		out, err := db.ctl(w.t.Context(), "--bare", "--columns="+db.column, "find", db.table, `type=""`)
		require.NoError(w.t, err)
		names := strings.Fields(out)
		slices.Sort(names)
		require.Equal(w.t, ids, names, db.table)
	}
}

// verifyInformers waits until each informer matches the resources that its server lists.
func (w *workload) verifyInformers(informers []*informer.Informer) {
	for i, m := range informers {
		require.EventuallyWithT(w.t, func(t *assert.CollectT) {
			listed, err := informer.ListVersions(w.t.Context(), w.clients[i])
			require.NoError(t, err)
			require.NoError(t, m.Verify(listed))
		}, waitTimeout, 200*time.Millisecond, "server %d: watch cache differs from the listed resources", i)
		n := m.Stats()
		w.t.Logf("watch of server %d: %d events, %d resumes, %d resets", i, n.Events, n.Resumed, n.Resets)
		require.Positive(w.t, n.Resumed)
	}
}
