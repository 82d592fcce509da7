package nb_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The connection breaks during the reply to a transaction. Servers and commands
// must make the change once and report success.
func TestLostReplyCommitsOnce(t *testing.T) {
	t.Parallel() // the test is mostly idle
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	p := newProxy(t, strings.TrimPrefix(sandbox.NB(), "unix:"))
	f, ctx := newFixture(t, p.remote()), t.Context()
	f.createVPC()
	numFaults, want := testflag.Cases(12, 36), map[string]bool{}
	for n := range numFaults {
		c, name := f.clients[n%2], fmt.Sprintf("a%d", n)
		p.cutNextResponse(n * 7 / 5 * (n % 3)) // every third response is dropped entirely
		switch n % 6 {
		case 0, 1:
			got, err := c.Put(ctx, newAttachment(name), client.WriteOptions{CreateOnly: n%2 == 0})
			require.NoError(t, err, n)
			require.True(t, got.Created, n)
			want[name] = true
		case 2:
			// Without a name or an idempotency key, a repeated transaction would create a
			// duplicate.
			got, err := c.Create(ctx, newAttachment(""), client.CreateOptions{})
			require.NoError(t, err, n)
			want[got.Resource.Metadata.Name] = true
		case 3:
			labels := map[string]any{"metadata": map[string]any{"labels": map[string]string{"n": name}}}
			_, err := c.Patch(ctx, model.ID{Kind: model.KindTier, VPC: vpc, Name: "web"}, labels, client.WriteOptions{})
			require.NoError(t, err, n)
		case 4:
			require.NoError(t, f.applyYAML(ctx, resourceYAML("Attachment", name, vpc, "tier: web")), n)
			want[name] = true
		case 5:
			name = fmt.Sprintf("a%d", n-5)
			if n%12 == 5 {
				_, err := c.DeleteOne(ctx, attachmentID(name), client.WriteOptions{})
				require.NoError(t, err, n)
			} else {
				err := f.runCLI(ctx, "delete", "attachment", vpc+"/"+name)
				require.NoError(t, err, n)
			}
			delete(want, name)
		}
		require.Equal(t, n+1, p.disarmAndCount(), "the proxy did not cut a response")
	}
	objects, err := f.clients[0].Get(ctx, api.Filter{Kind: model.KindAttachment})
	require.NoError(t, err)
	have := map[string]bool{}
	for _, o := range objects {
		have[o.Resource.Metadata.Name] = true
	}
	require.Equal(t, want, have)
	err = f.runCLI(ctx, "drift", "--exit-code")
	require.NoError(t, err)
	f.requireCleanLogs()
	faults.Audit(t, numFaults, databasePath(sandbox.Dir(), "nb"))
}

func TestWritesSurviveBrokenConnections(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel() // the test is mostly idle
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	p := newProxy(t, strings.TrimPrefix(sandbox.NB(), "unix:"))
	f := newFixture(t, p.remote())
	f.createVPC()
	w := f.startWorkload()
	for range testflag.Cases(2, 5) {
		before := p.disarmAndCount()
		p.cutRandomly(100_000) // the schema alone takes 20,000 bytes
		<-time.After(2 * time.Second)
		require.Eventually(t, func() bool { return p.disarmAndCount() > before }, waitTimeout, pollInterval, "the proxy did not cut a connection")
		p.cutRandomly(0)
		f.waitForRecovery(t.Context())
	}
	cuts := p.disarmAndCount()
	w.stopAndVerify(sandbox.NBCtl)
	faults.Audit(t, cuts, databasePath(sandbox.Dir(), "nb"))
}
