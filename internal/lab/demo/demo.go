// Package demo demonstrates ovn-vpc with real packets. Its scenarios cover connectivity between
// tiers, ACL replacement, live migration and routing paths. The same scenarios run in the namespace
// lab and in the container lab.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/lab/node"
)

const (
	// exampleDir holds the specs that the demo applies, relative to the repository root.
	exampleDir = "examples/three-tier/"
	// exampleVPC is the VPC defined in exampleDir.
	exampleVPC = "shop"
	// minHypervisors allows for two traffic endpoints and a separate migration target or router.
	minHypervisors = 3
	// waitTimeout limits each call to waitUntil.
	waitTimeout = 30 * time.Second
)

// Environment is a lab in which the demo can run.
type Environment interface {
	// RunCLI runs ovn-vpc against the lab and returns its standard output. The working directory
	// must contain examples/three-tier.
	RunCLI(ctx context.Context, stdin string, args ...string) (string, error)
	// Hypervisors returns a client for each hypervisor, in a stable order.
	Hypervisors() []*node.Client
}

// Report holds the results of all scenarios.
type Report struct {
	Connectivity   []Connectivity
	ACLReplacement ACLReplacement
	Migration      Migration
	Paths          []Path
}

// runner holds the state of one demo run.
type runner struct {
	env      Environment
	out      io.Writer
	topology topology
}

// SetUp applies the example and starts a guest with TCP echo servers for each attachment. It reuses
// existing guests and prints its progress to out.
func SetUp(ctx context.Context, env Environment, out io.Writer) error {
	_, err := setUpRunner(ctx, env, out)
	return err
}

// Run performs SetUp, runs all scenarios and prints their progress to out. Each scenario reverts
// its changes.
func Run(ctx context.Context, env Environment, out io.Writer) (*Report, error) {
	r, err := setUpRunner(ctx, env, out)
	if err != nil {
		return nil, err
	}
	report := &Report{}
	r.printHeading("Scenario 1 of 4: Test connectivity between guests")
	if report.Connectivity, err = r.probeAllPairs(ctx); err != nil {
		return nil, fmt.Errorf("connectivity scenario: %w", err)
	}
	r.printHeading("Scenario 2 of 4: Replace an ACL while a TCP connection is open")
	if report.ACLReplacement, err = r.showACLReplacement(ctx); err != nil {
		return nil, fmt.Errorf("ACL replacement scenario: %w", err)
	}
	r.printHeading("Scenario 3 of 4: Live-migrate a guest")
	if report.Migration, err = r.showMigration(ctx); err != nil {
		return nil, fmt.Errorf("migration scenario: %w", err)
	}
	r.printHeading("Scenario 4 of 4: Compare distributed and centralized routing")
	if report.Paths, err = r.showRoutingPaths(ctx); err != nil {
		return nil, fmt.Errorf("routing scenario: %w", err)
	}
	return report, nil
}

func setUpRunner(ctx context.Context, env Environment, out io.Writer) (*runner, error) {
	if n := len(env.Hypervisors()); n < minHypervisors {
		return nil, fmt.Errorf("the demo requires %d hypervisors, but the lab has %d", minHypervisors, n)
	}
	r := &runner{env: env, out: out}
	r.printHeading("Apply the example: a VPC with web, app and db tiers")
	if err := errors.Join(r.showCommand(ctx, "apply", "-f", exampleDir, "--wait", "hv"), r.cleanUp(ctx)); err != nil {
		return nil, err
	}
	r.printHeading("Check that OVN now matches the specs")
	if err := r.showCommand(ctx, "plan", "-f", exampleDir, "--exit-code"); err != nil {
		return nil, err
	}
	if err := r.loadTopology(ctx); err != nil {
		return nil, err
	}
	r.printHeading("Start a guest (a network namespace) for each attachment")
	if err := r.startGuests(ctx); err != nil {
		return nil, err
	}
	r.printHeading("Show the status of the attachments")
	return r, r.showCommand(ctx, "get", "attachment", "--vpc", exampleVPC, "-o", "wide")
}

func (r *runner) printHeading(text string) { r.printLine("\n== %s", text) }

// printLine prints a formatted line. Write errors do not stop the demo.
func (r *runner) printLine(format string, args ...any) {
	_, _ = fmt.Fprintf(r.out, format+"\n", args...)
}

// runCommand prints an ovn-vpc command line and runs it, discarding its output.
func (r *runner) runCommand(ctx context.Context, args ...string) error {
	r.printLine("$ ovn-vpc %s", strings.Join(args, " "))
	_, err := r.env.RunCLI(ctx, "", args...)
	return err
}

// showCommand is like runCommand, but prints the output.
func (r *runner) showCommand(ctx context.Context, args ...string) error {
	r.printLine("$ ovn-vpc %s", strings.Join(args, " "))
	out, err := r.env.RunCLI(ctx, "", args...)
	r.printLine("%s", strings.TrimSpace(out))
	return err
}

// applyYAML applies a document and waits until it takes effect on every hypervisor.
func (r *runner) applyYAML(ctx context.Context, document string) error {
	r.printLine("$ ovn-vpc apply -f - --wait hv <<EOF\n%s\nEOF", document)
	if _, err := r.env.RunCLI(ctx, document, "apply", "-f", "-", "--wait", "hv"); err != nil {
		return err
	}
	return r.revalidateFlows(ctx)
}

// restoreExample reverts the changes made by a scenario.
func (r *runner) restoreExample(ctx context.Context) error {
	r.printLine("\nRestore the example:")
	if err := r.runCommand(ctx, "apply", "-f", exampleDir, "--wait", "hv"); err != nil {
		return err
	}
	return r.cleanUp(ctx)
}

// cleanUp removes the migrated guest and the demo's ACLs, including any from an interrupted run.
func (r *runner) cleanUp(ctx context.Context) error {
	if err := r.thirdHypervisor().Unplug(ctx, migratingGuest); err != nil {
		return err
	}
	acls, err := listResources[acl](ctx, r, "acl")
	if err != nil {
		return err
	}
	for _, a := range acls {
		if a.Metadata.Name == allowACL || a.Metadata.Name == denyACL {
			if err := r.runCommand(ctx, "delete", "acl", a.Metadata.Name, "--vpc", exampleVPC); err != nil {
				return err
			}
		}
	}
	return r.revalidateFlows(ctx)
}

// revalidateFlows waits until no hypervisor has stale datapath flows.
func (r *runner) revalidateFlows(ctx context.Context) error {
	var errs []error
	for _, hypervisor := range r.env.Hypervisors() {
		errs = append(errs, hypervisor.Revalidate(ctx))
	}
	return errors.Join(errs...)
}

// waitUntil polls condition until it returns true or an error, or waitTimeout expires.
func waitUntil(ctx context.Context, description string, condition func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for ticker := time.NewTicker(100 * time.Millisecond); ; {
		if done, err := condition(ctx); done || err != nil {
			ticker.Stop()
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			ticker.Stop()
			return fmt.Errorf("wait until %s: %w", description, ctx.Err())
		}
	}
}
