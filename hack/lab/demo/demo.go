// Package demo demonstrates ovn-vpc with real packets. Its scenarios cover ACLs from recorded
// connections, connectivity between tiers, denied packets, ACL replacement, live migration, routing
// paths, DNS and failover. The same scenarios run in the namespace lab and in the container lab.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

const (
	// minHypervisors allows for two traffic endpoints and a separate migration target or router.
	minHypervisors = 3
	// waitTimeout limits each call to waitUntil.
	waitTimeout = time.Minute
)

// deployment is a VPC that the demo applies.
type deployment struct {
	description string
	path        string // of the specs, relative to the repository root
	vpc         string
	guestNames  []string // the demo ignores other attachments
	echoPorts   []uint16 // TCP ports on which every guest runs an echo server
}

func threeTier() deployment {
	return deployment{
		description: "a VPC with web, app and db tiers", path: "hack/demo/vpc.yaml", vpc: "demo",
		guestNames: []string{"web-1", "web-2", "app-1", "app-2", "db-1"},
		echoPorts:  []uint16{9, 443, 5432, 8080}, // no rule matches port 9
	}
}

func publicWeb() deployment {
	return deployment{
		description: "a VPC with a gateway and load balancers", path: "examples/public-web/", vpc: "site",
		guestNames: []string{"www-1", "www-2", "api-1", "api-2"},
	}
}

// Environment is a lab in which the demo can run.
type Environment interface {
	// RunCLI runs ovn-vpc against the lab and returns its standard output. The working directory
	// must contain examples/ and hack/demo/vpc.yaml. If the command fails, the error wraps an
	// *exec.ExitError that has its standard error output.
	RunCLI(ctx context.Context, stdin string, args ...string) (string, error)
	// RunCurl runs curl on the internet host, which is the provider network's upstream router.
	RunCurl(ctx context.Context, args ...string) (string, error)
	// Hypervisors returns a client for each hypervisor, in a stable order.
	Hypervisors() []*node.Client
}

// Report holds the results of all scenarios.
type Report struct {
	LeastPrivilege LeastPrivilege
	Connectivity   []Connectivity
	Observation    Observation
	ACLReplacement ACLReplacement
	Migration      Migration
	Paths          []Path
	Names          Names
	Failover       Failover
}

// runner runs scenarios in one deployment.
type runner struct {
	deployment
	env    Environment
	out    io.Writer
	guests []*guest
	// requests numbers the requests of the internet host. It starts at random, because the container
	// lab outlives a run.
	requests int
}

// SetUp applies the demo's VPCs, starts their guests, sends some allowed and denied traffic, and waits
// until the public load balancer responds. It reuses existing guests and prints its progress to out.
func SetUp(ctx context.Context, env Environment, out io.Writer) error {
	tiers, site, err := setUpRunners(ctx, env, out)
	if err != nil {
		return err
	}
	tiers.printHeading("See what is denied, and which rules are used")
	if _, err := tiers.showDropsAndHits(ctx); err != nil {
		return err
	}
	site.printHeading("Fetch a page through the load balancer")
	_, err = site.showResponses(ctx, 2, anyChassis)
	return err
}

// Run sets up the lab, runs all scenarios and prints their progress to out. Each scenario reverts
// its changes.
func Run(ctx context.Context, env Environment, out io.Writer) (*Report, error) {
	r, site, err := setUpRunners(ctx, env, out)
	if err != nil {
		return nil, err
	}
	report := &Report{}
	// This scenario comes first, because it would record the connections that others leave behind.
	r.printHeading("Scenario 1 of 8: Go from default-allow to least privilege")
	if report.LeastPrivilege, err = r.showLeastPrivilege(ctx); err != nil {
		return nil, fmt.Errorf("least privilege scenario: %w", err)
	}
	r.printHeading("Scenario 2 of 8: Test connectivity between guests")
	if report.Connectivity, err = r.probeAllPairs(ctx); err != nil {
		return nil, fmt.Errorf("connectivity scenario: %w", err)
	}
	r.printHeading("Scenario 3 of 8: See what is denied, and which rules are used")
	if report.Observation, err = r.showDropsAndHits(ctx); err != nil {
		return nil, fmt.Errorf("drops scenario: %w", err)
	}
	r.printHeading("Scenario 4 of 8: Replace an ACL while a TCP connection is open")
	if report.ACLReplacement, err = r.showACLReplacement(ctx); err != nil {
		return nil, fmt.Errorf("ACL replacement scenario: %w", err)
	}
	r.printHeading("Scenario 5 of 8: Live-migrate a guest")
	if report.Migration, err = r.showMigration(ctx); err != nil {
		return nil, fmt.Errorf("migration scenario: %w", err)
	}
	r.printHeading("Scenario 6 of 8: Compare distributed and centralized routing")
	if report.Paths, err = r.showRoutingPaths(ctx); err != nil {
		return nil, fmt.Errorf("routing scenario: %w", err)
	}
	r.printHeading("Scenario 7 of 8: Fetch pages by name")
	if report.Names, err = site.showNames(ctx); err != nil {
		return nil, fmt.Errorf("DNS scenario: %w", err)
	}
	r.printHeading("Scenario 8 of 8: Survive the failure of a backend, an uplink and a gateway chassis")
	if report.Failover, err = site.showFailover(ctx); err != nil {
		return nil, fmt.Errorf("failover scenario: %w", err)
	}
	return report, nil
}

func setUpRunners(ctx context.Context, env Environment, out io.Writer) (tiers, site *runner, err error) {
	if n := len(env.Hypervisors()); n < minHypervisors {
		return nil, nil, fmt.Errorf("the demo requires %d hypervisors, but the lab has %d", minHypervisors, n)
	}
	tiers, site = &runner{deployment: threeTier(), env: env, out: out}, &runner{deployment: publicWeb(), env: env, out: out}
	site.requests = rand.IntN(sourcePorts)
	if err := tiers.deploy(ctx); err != nil {
		return nil, nil, err
	}
	return tiers, site, errors.Join(tiers.cleanUp(ctx), site.deploy(ctx))
}

// deploy applies the specs and starts the guests.
func (r *runner) deploy(ctx context.Context) error {
	r.printHeading("Create " + r.description)
	if err := r.showCommand(ctx, "apply", "-f", r.path, "--wait", "hv"); err != nil {
		return err
	}
	if err := r.showCommand(ctx, "plan", "-f", r.path, "--exit-code"); err != nil {
		return err
	}
	if err := r.loadGuests(ctx); err != nil {
		return err
	}
	r.printHeading("Start a guest (a network namespace) for each attachment")
	if err := r.startGuests(ctx); err != nil {
		return err
	}
	return r.showCommand(ctx, "get", "attachment", "--vpc", r.vpc, "-o", "wide")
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

// restoreVPC reverts the changes made by a scenario.
func (r *runner) restoreVPC(ctx context.Context) error {
	r.printLine("\nRestore the VPC:")
	if err := r.runCommand(ctx, "apply", "-f", r.path, "--wait", "hv"); err != nil {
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
	scenarioACLs := []string{allowACL, denyACL, "web-observed", "app-observed", "db-observed"}
	var names []string
	for _, a := range acls {
		if slices.Contains(scenarioACLs, a.Metadata.Name) {
			names = append(names, a.Metadata.Name)
		}
	}
	if len(names) > 0 {
		if err := r.runCommand(ctx, slices.Concat([]string{"delete", "acl"}, names, []string{"--vpc", r.vpc})...); err != nil {
			return err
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
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		if done, err := condition(ctx); done || err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w", description, ctx.Err())
		}
	}
}
