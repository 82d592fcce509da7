package nb_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Two servers and two CLI processes, each in its own VPC, empty a small pool while the database crashes.
func TestWritersNeverShareAPublicAddress(t *testing.T) {
	testflag.FullOnly(t)
	const writers, poolSize = 4, 20
	box := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f, ctx, rounds := newFixture(t, box.NB()), t.Context(), testflag.Cases(1, 4)
	text := resourceYAML("ExternalNetwork", "public", "",
		"physicalNetwork: p, cidrs: [203.0.113.0/24], pools: [203.0.113.10-203.0.113.29], chassis: [a, b]")
	for i := range writers {
		name := fmt.Sprint("v", i)
		text += resourceYAML("VPC", name, "", "cidrs: [10.0.0.0/16]") + resourceYAML("Gateway", "g", name, "network: public")
	}
	for range rounds {
		require.NoError(t, f.applyYAML(ctx, text))
		var acknowledged atomic.Int64
		var group sync.WaitGroup
		errs := make([]error, writers)
		for i := range writers {
			group.Go(func() { errs[i] = f.allocateUntilExhausted(ctx, i, &acknowledged) })
		}
		require.Eventually(t, func() bool { return acknowledged.Load() >= poolSize/2 }, waitTimeout, time.Millisecond)
		require.NoError(t, box.Signal(ctx, "nb", syscall.SIGKILL))
		require.Eventually(t, func() bool {
			_, err := box.NBCtl(ctx, "show")
			return box.Start(ctx) == nil && err == nil
		}, waitTimeout, pollInterval)
		group.Wait()
		require.NoError(t, errors.Join(errs...))
		require.EqualValues(t, poolSize-writers, acknowledged.Load())
		require.NoError(t, f.runCLI(ctx, "delete", "externalnetwork", "public", "--cascade"))
	}
	f.requireCleanLogs()
	faults.Audit(t, rounds, databasePath(box.Dir(), "nb"))
}

// allocateUntilExhausted creates floating IPs and load balancers, and repeats each failed request.
func (f *fixture) allocateUntilExhausted(ctx context.Context, writer int, acknowledged *atomic.Int64) (err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for n := 0; ctx.Err() == nil; {
		text := resourceYAML([]string{"FloatingIP", "LoadBalancer"}[n%2], fmt.Sprint("r", n), fmt.Sprint("v", writer),
			[]string{"", "scheme: public, listeners: [{port: 80}]"}[n%2])
		if writer < len(f.clients) {
			set, _ := manifest.Load(manifest.Input{Data: []byte(text)})
			_, err = f.clients[writer].Put(ctx, set.Resources[0], client.WriteOptions{})
			<-time.After(pollInterval) // otherwise the pool is empty before a CLI process has started
		} else {
			err = f.applyYAML(ctx, text)
		}
		switch {
		case err == nil:
			acknowledged.Add(1)
			n++
		case strings.Contains(err.Error(), "no free address left"):
			return nil
		}
	}
	return errors.Join(err, ctx.Err())
}
