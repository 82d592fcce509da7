package cost

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testDriftPass makes the calls of a server's drift pass. In a real server, they could not be told from the loading of its cache.
func testDriftPass(t *testing.T, path string) {
	const (
		maxScansPerVPC   = 0.33
		maxBytesPerOther = 4000
		small, large     = 6, 10
	)
	ctx := t.Context()
	f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
	f.Apply(CloudNetworkSpec + CloudSpecs(0, small))
	p := startProxy(t, f)
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: f.Remote})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	e := engine.New(nb, owner, "test")
	e.Cache = &store.Cache{}
	go func() { // the watch ends with the test, and always with an error
		_ = store.Store{DB: nb, Owner: owner, Cache: e.Cache}.Watch(ctx, func(_, _ *store.Snapshot, _ []model.ID) {})
	}()

	// measure returns the bytes that the check of one VPC has taken.
	measure := func(vpcs int) (bytes int) {
		require.Eventually(t, func() bool { return e.Cache.Ready(ctx) }, testflag.Scale(time.Minute), 10*time.Millisecond)
		sizes := readTableSizes(t, f)
		p.take()
		batches, err := e.ListDriftBatches(ctx)
		require.NoError(t, err)
		require.Len(t, batches, 1)
		require.Len(t, batches[0].Scopes, vpcs+1)
		scans := sizes.countScans(p.take())
		require.LessOrEqual(t, scans, 1.0)

		results, err := e.CheckDriftBatch(ctx, batches[0])
		require.NoError(t, err)
		for _, result := range results {
			require.Empty(t, result.Found)
		}
		scans += sizes.countScans(p.take())

		// A VPC that needs a repair is checked again by itself.
		_, err = e.ReconcileScope(ctx, batches[0].Inventory, VPC, true)
		require.NoError(t, err)
		bytes = p.take().Bytes

		t.Logf("%d VPCs: %.2f scans for each, and %d bytes for %s", vpcs, scans/float64(vpcs), bytes, VPC)
		require.LessOrEqual(t, scans/float64(vpcs), maxScansPerVPC)
		return bytes
	}
	before := measure(small)
	f.Apply(CloudSpecs(small, large))
	after := measure(large)
	require.Positive(t, before)
	require.LessOrEqual(t, (after-before)/(large-small), maxBytesPerOther)
}
