package client_test

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const exampleResources = `
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec: {cidrs: [10.10.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec: {rules: [{number: 10, protocol: tcp, ports: [80]}]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: web, vpc: shop}
spec: {cidrs: [10.10.1.0/24], acl: web}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: web-1, vpc: shop}
spec: {tier: web, chassis: hv1}
`

// startExampleServer runs a real server on a new database that contains exampleResources.
// It panics on errors, because examples have no testing.T.
func startExampleServer() (url string, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	dir, err := os.MkdirTemp("", "ovn")
	panicOnError(err)
	sandbox, err := sandbox.Up(ctx, sandbox.Options{Dir: dir, Root: labtest.Root(), NoNorthd: true})
	panicOnError(err)
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: sandbox.NB()})
	panicOnError(err)

	e := engine.New(nb, "default", "server")
	set, diags := manifest.Load(manifest.Input{Name: "shop.yaml", Data: []byte(exampleResources)})
	panicOnError(api.Invalid(diags))
	_, err = e.Apply(ctx, set, false, api.WaitNone)
	panicOnError(err)

	s, err := server.New(server.Options{Engine: e, Insecure: true, Metrics: prometheus.NewRegistry(),
		Log: slog.New(slog.DiscardHandler), Now: time.Now, Rand: testflag.Rand("example").Uint64})
	panicOnError(err)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.Run(ctx); ctx.Err() == nil {
			panicOnError(err)
		}
	})
	web := httptest.NewServer(s)
	return web.URL, func() {
		web.Close()
		cancel()
		wg.Wait()
		nb.Close()
		panicOnError(sandbox.Purge(context.Background()))
		panicOnError(os.RemoveAll(dir))
	}
}

// newExampleClient calls startExampleServer and returns a client for the server.
func newExampleClient() (c *client.Client, stop func()) {
	url, stopServer := startExampleServer()
	c, err := client.New(client.Options{URL: url})
	panicOnError(err)
	return c, func() {
		c.Close()
		stopServer()
	}
}

func panicOnError(err error) {
	if err != nil {
		panic(err)
	}
}
