// Package northd_test checks that ovn-northd handles changes that its incremental processing can get wrong, such as
// the concurrent creation and deletion of switches and routers (docs/design/deletions.md).
package northd_test

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	vpcDocument     = "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %s}, spec: {cidrs: [10.0.0.0/16]}}"
	networkDocument = "{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: %[1]s}," +
		" spec: {physicalNetwork: %[1]s, cidrs: [203.0.113.0/24], chassis: [a, b]}}"
)

// writer is an engine with a connection of its own, like that of a server or a CLI.
type writer struct {
	*engine.Engine
	ctx context.Context
}

func newWriter(t *testing.T, s *sandbox.Sandbox) writer {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(testflag.Size(5*time.Minute, 30*time.Minute)))
	t.Cleanup(cancel)
	client, err := nbdb.Dial(ctx, nbdb.Options{Remotes: s.NB()})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return writer{engine.New(client, "default", "test"), ctx}
}

func (w writer) create(document, name string) error {
	set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: fmt.Appendf(nil, document, name)})
	if err := api.Invalid(found); err != nil {
		return err
	}
	_, err := w.Apply(w.ctx, set, false, api.WaitNone)
	return err
}

func (w writer) delete(kind model.Kind, name string) error {
	_, err := w.Delete(w.ctx, []model.ID{{Kind: kind, Name: name}}, false, api.WaitNone)
	return err
}

// requireProcessed waits until ovn-northd has processed all changes. It fails as soon as ovn-northd has exited.
func (w writer) requireProcessed(t *testing.T, s *sandbox.Sandbox) {
	t.Helper()
	nbCfg, err := w.Bump(w.ctx)
	require.NoError(t, err)
	for processed := false; !processed; {
		limited, cancel := context.WithTimeout(w.ctx, time.Second)
		processed = w.NB.WaitCfg(limited, "sb_cfg", nbCfg) == nil
		cancel()
		running, err := s.Running()
		require.NoError(t, err)
		require.True(t, running, "ovn-northd has aborted")
		require.NoError(t, w.ctx.Err())
	}
}

func TestNorthdSurvivesCreationAndDeletionInOneRun(t *testing.T) {
	for kind, document := range map[model.Kind]string{model.KindVPC: vpcDocument, model.KindExternalNetwork: networkDocument} {
		t.Run(string(kind), func(t *testing.T) {
			s := labtest.NewTestSandbox(t, sandbox.Options{})
			w := newWriter(t, s)
			require.NoError(t, w.create(document, "n0"))
			for i := range 4 {
				w.requireProcessed(t, s)
				w.requireProcessed(t, s) // the first wait may end before the recomputes that follow a change
				require.NoError(t, s.Signal(w.ctx, "northd", syscall.SIGSTOP))
				assert.NoError(t, w.create(document, fmt.Sprint("n", i+1)))
				assert.NoError(t, w.delete(kind, fmt.Sprint("n", i)))
				require.NoError(t, s.Signal(w.ctx, "northd", syscall.SIGCONT))
			}
			w.requireProcessed(t, s)
		})
	}
}

func TestNorthdSurvivesResolverAndTierInOneTransaction(t *testing.T) {
	const withResolver = "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16], dns: {enabled: true}}}"
	withTier := fmt.Sprintf(vpcDocument, "v") +
		"\n---\n{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.0.1.0/24]}}"
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	w := newWriter(t, s)
	for _, documents := range []string{withTier, withResolver, withTier, withResolver} {
		set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(documents)})
		require.NoError(t, api.Invalid(found))
		_, err := w.Apply(w.ctx, set, true, api.WaitNone)
		require.NoError(t, err)
		w.requireProcessed(t, s)
		w.requireProcessed(t, s) // the first wait may end before the recomputes that follow a change
	}
}

func TestNorthdSurvivesConcurrentWriters(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	require.NoError(t, newWriter(t, s).create(vpcDocument, "first"))
	var wg sync.WaitGroup
	for i := range 6 {
		w := newWriter(t, s)
		name := fmt.Sprint("v", i)
		wg.Go(func() {
			for range testflag.Size(20, 200) {
				if !assert.NoError(t, w.create(vpcDocument, name)) || !assert.NoError(t, w.delete(model.KindVPC, name)) {
					return
				}
			}
		})
	}
	wg.Wait()
	newWriter(t, s).requireProcessed(t, s)
}

func TestNorthdSurvivesServicesLeavingTheGatewayAddress(t *testing.T) {
	const documents = `
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.0.1.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: t}}
---
{apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: p, vpc: v}, spec: {address: 203.0.113.10, ports: [80], attachment: a}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: v}, spec: {network: public, addresses: [%s]}}
`
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	w := newWriter(t, s)
	require.NoError(t, w.create(networkDocument, "public"))
	require.NoError(t, w.create(vpcDocument, "v"))
	for _, address := range []string{"203.0.113.10", "203.0.113.12", "203.0.113.10", "203.0.113.12", "203.0.113.10"} {
		require.NoError(t, w.create(documents, address))
		w.requireProcessed(t, s)
	}
}
