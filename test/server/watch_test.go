package server_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	// The leak test opens 10,000 watches in total. The server allows 1,000 at a time per client.
	rounds, watchesPerRound = 20, 500
	// goroutineTolerance allows for the test's idle connections and for runtime goroutines.
	goroutineTolerance = 10
	// warmUpRounds let the heap grow to the size at which the server collects garbage.
	warmUpRounds = 2
	// maxMemoryGrowth limits the growth after those rounds, in bytes. A leak of a few KB per
	// watch would exceed it.
	maxMemoryGrowth = 48 << 20
	// memoryMetric is the memory that Go has obtained from the OS. It excludes the race detector's.
	memoryMetric = "go_memstats_sys_bytes"
)

func TestClosedWatchesDoNotLeak(t *testing.T) {
	testflag.LongOnly(t)
	t.Setenv("GOGC", "100") // make sets GOGC=400, which would hide a leak
	f := newFleet(t, 1, sandbox.Options{NoNorthd: true})
	s, c, ctx := f.servers[0], f.clients[0], t.Context()
	require.NoError(t, f.runCLI(ctx, "apply", "-f", "../../examples/three-tier", "--nb", f.sandbox.NB()))
	before, err := s.Metrics(ctx)
	require.NoError(t, err)
	var memory float64
	for round := range rounds {
		require.NoError(t, runWatchRound(ctx, s.URL(), func() error {
			patch := map[string]any{"metadata": map[string]any{"labels": map[string]string{"round": fmt.Sprint(round)}}}
			_, err := c.Patch(ctx, model.ID{Kind: model.KindVPC, Name: vpc}, patch, client.WriteOptions{})
			return err
		}), "round %d", round)
		if round == warmUpRounds-1 {
			after, err := s.Metrics(ctx)
			require.NoError(t, err)
			memory = after[memoryMetric]
		}
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		after, err := s.Metrics(ctx)
		require.NoError(t, err)
		require.Zero(t, after["ovn_vpc_watch_subscribers"])
		require.InDelta(t, before["go_goroutines"], after["go_goroutines"], goroutineTolerance)
		require.LessOrEqual(t, after[memoryMetric], memory+maxMemoryGrowth)
	}, waitTimeout, 200*time.Millisecond)
	after, err := s.Metrics(ctx)
	require.NoError(t, err)
	t.Logf("goroutines: %.0f before, %.0f after; memory in MiB: %.1f before, %.1f after the warm-up, %.1f after all",
		before["go_goroutines"], after["go_goroutines"],
		before[memoryMetric]/(1<<20), memory/(1<<20), after[memoryMetric]/(1<<20))
	f.requireHealthy()
}

// runWatchRound opens many watches, makes a change, and closes each watch when it sees the change.
func runWatchRound(ctx context.Context, url string, change func() error) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	transport := &http.Transport{DisableKeepAlives: true}
	errs := make(chan error, watchesPerRound)
	var synced sync.WaitGroup
	synced.Add(watchesPerRound)
	for range watchesPerRound {
		go func() { errs <- watchUntilModified(ctx, transport, url, &synced) }()
	}
	synced.Wait()
	err := change()
	for range watchesPerRound {
		if e := <-errs; err == nil {
			err = e
		}
	}
	return err
}

func watchUntilModified(ctx context.Context, transport *http.Transport, url string, synced *sync.WaitGroup) error {
	markSynced := sync.OnceFunc(synced.Done)
	defer markSynced()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/watch", nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("watching: %s", resp.Status)
	}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		switch event, _ := strings.CutPrefix(lines.Text(), "event: "); event {
		case "synced":
			markSynced()
		case "modified":
			return nil
		}
	}
	return fmt.Errorf("watch closed before the change arrived: %w", ctx.Err())
}

// A watch on a chassis reports only attachments that arrive on it, change there, or leave it.
func TestWatchFiltersByChassis(t *testing.T) {
	f := newFleet(t, 1, sandbox.Options{NoNorthd: true})
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, f.runCLI(ctx, "apply", "-f", "../../examples/three-tier", "--nb", f.sandbox.NB()))
	c := f.clients[0]
	put := func(name, chassis, migratingTo, hostname string) {
		t.Helper()
		spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
		spec.Tier, spec.Chassis, spec.MigratingTo, spec.Hostname = "web", chassis, migratingTo, hostname
		_, err := c.Put(ctx, &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{VPC: vpc, Name: name}, Spec: spec}, client.WriteOptions{})
		require.NoError(t, err)
	}
	remove := func(name string) {
		t.Helper()
		_, err := c.DeleteOne(ctx, model.ID{Kind: model.KindAttachment, VPC: vpc, Name: name}, client.WriteOptions{})
		require.NoError(t, err)
	}
	put("n1", "hv1", "", "")
	put("n2", "hv2", "", "")
	put("n3", "", "", "")
	events := watchEvents(ctx, c, api.Filter{Chassis: "hv1"})
	expectEvents := func(expected ...string) {
		t.Helper()
		for _, want := range expected {
			require.Equal(t, want, <-events)
		}
	}
	expectEvents("added n1", "synced")
	put("n2", "hv2", "", "two") // changes on other chassis cause no events
	put("n3", "hv3", "", "")
	put("n4", "hv2", "hv3", "")
	remove("n4")
	_, err := c.Tiers().Patch(ctx, vpc, "web", map[string]any{"spec": map[string]any{"acl": "default-allow"}}, client.WriteOptions{})
	require.NoError(t, err)
	put("n1", "hv1", "", "one")
	expectEvents("modified n1")
	put("n1", "hv1", "hv2", "one") // migrate away from hv1
	expectEvents("modified n1")
	put("n1", "hv2", "", "one")
	expectEvents("deleted n1")
	put("n2", "hv2", "hv1", "two") // migrate to hv1
	expectEvents("added n2")
	put("n2", "hv1", "", "two")
	expectEvents("modified n2")
	put("n1", "hv2", "", "again")
	remove("n1")
	remove("n2")
	expectEvents("deleted n2")
}

// watchEvents delivers the events of a watch as "TYPE NAME" until the context is done.
func watchEvents(ctx context.Context, c *client.Client, filter api.Filter) <-chan string {
	events := make(chan string)
	go func() {
		defer close(events)
		for event, err := range c.Watch(ctx, client.WatchOptions{Filter: filter}) {
			if err != nil {
				return
			}
			text := string(event.Type)
			if event.Object.Resource != nil {
				text += " " + event.Object.Resource.Metadata.Name
			}
			select {
			case events <- text:
			case <-ctx.Done():
				return
			}
		}
	}()
	return events
}
