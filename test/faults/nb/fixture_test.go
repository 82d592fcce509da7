// Package nb_test injects faults into the northbound database while two servers and the CLI write
// to it, and checks that no acknowledged write is lost.
package nb_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var random = testflag.Rand("faults")

const (
	vpc = "shop"
	// detectionTime is how soon a server must notice that the database is unresponsive or has no
	// leader, according to docs/reference/server.md.
	detectionTime = 10 * time.Second
	// detectionLimit adds a margin for slow machines.
	detectionLimit = detectionTime + 5*time.Second
	pollInterval   = 50 * time.Millisecond
)

// waitTimeout limits the wait for an expected state.
var waitTimeout = testflag.Scale(2 * time.Minute)

// fixture is two ovn-vpc servers that share a northbound database.
type fixture struct {
	t       *testing.T
	nb      string // the database's remotes
	binary  string
	servers []*program.Server
	clients []*client.Client // one per server
	dir     string           // for the CLI's input files
}

func newFixture(t *testing.T, nb string) *fixture {
	t.Helper()
	f := &fixture{t: t, nb: nb, binary: program.Build(t, "../../.."), dir: t.TempDir()}
	for range 2 {
		server := program.Serve(t, f.binary, "--nb", nb)
		// Disable the client's retries, so that the tests can count attempts.
		c, err := client.New(client.Options{URL: server.URL(), MaxAttempts: 1})
		require.NoError(t, err)
		t.Cleanup(c.Close)
		f.servers, f.clients = append(f.servers, server), append(f.clients, c)
	}
	return f
}

// runCLI runs an ovn-vpc command directly against the database.
func (f *fixture) runCLI(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, f.binary, append(args, "--nb", f.nb)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ovn-vpc %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// applyYAML applies resources with the CLI.
func (f *fixture) applyYAML(ctx context.Context, text string) error {
	file, err := os.CreateTemp(f.dir, "*.yaml")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	if _, err = file.WriteString(text); err == nil {
		err = file.Close()
	}
	if err == nil {
		err = f.runCLI(ctx, "apply", "-f", file.Name())
	}
	return err
}

// createVPC creates the VPC and the tier that newAttachment refers to.
func (f *fixture) createVPC() {
	f.t.Helper()
	require.NoError(f.t, f.applyYAML(f.t.Context(), resourceYAML("VPC", vpc, "", "cidrs: [10.10.0.0/16]")+
		resourceYAML("Tier", "web", vpc, "cidrs: [10.10.0.0/17]")))
}

func resourceYAML(kind, name, vpc, spec string) string {
	if vpc != "" {
		vpc = ", vpc: " + vpc
	}
	return fmt.Sprintf("---\napiVersion: ovn-vpc/v1\nkind: %s\nmetadata: {name: %s%s}\nspec: {%s}\n", kind, name, vpc, spec)
}

func attachmentID(name string) model.ID {
	return model.ID{Kind: model.KindAttachment, VPC: vpc, Name: name}
}

// newAttachment returns an attachment without an address. If name is empty, the server generates
// one.
func newAttachment(name string) *model.Resource {
	spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
	spec.Tier = "web"
	return &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{VPC: vpc, Name: name}, Spec: spec}
}

// callWithFailover calls do on alternating servers until it succeeds or fails with an error that is
// not retryable.
func (f *fixture) callWithFailover(ctx context.Context, do func(context.Context, *client.Client) error) (attempts int, err error) {
	for i := random.IntN(len(f.clients)); ; i++ {
		attempts++
		err := do(ctx, f.clients[i%len(f.clients)])
		if err == nil || !faults.IsRetryable(err) {
			return attempts, err
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return attempts, fmt.Errorf("giving up after %d attempts: %w: %w", attempts, ctx.Err(), err)
		}
	}
}

// waitForRecovery waits until every server is ready and accepts a write. It returns the time
// waited.
func (f *fixture) waitForRecovery(ctx context.Context) time.Duration {
	f.t.Helper()
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for i, c := range f.clients {
		for {
			patch := map[string]any{"metadata": map[string]any{"labels": map[string]string{"round": fmt.Sprintf("%d-%d", i, random.IntN(1<<30))}}}
			_, err := c.Patch(ctx, model.ID{Kind: model.KindVPC, Name: vpc}, patch, client.WriteOptions{})
			if err == nil {
				_, err = f.servers[i].Get(ctx, "/readyz")
			}
			if err == nil {
				break
			}
			require.NoError(f.t, ctx.Err(), "server %d did not recover: %v", i, err)
			<-time.After(pollInterval)
		}
	}
	return time.Since(start)
}

// requireCleanLogs asserts that no server has logged an unexpected error.
func (f *fixture) requireCleanLogs() {
	f.t.Helper()
	for _, server := range f.servers {
		require.Empty(f.t, server.UnexpectedErrors())
	}
}

// databasePath returns the path of a database file in a sandbox directory.
func databasePath(dir, name string) string { return filepath.Join(dir, name+".db") }
