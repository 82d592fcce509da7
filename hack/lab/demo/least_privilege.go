package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// LeastPrivilege is the result of replacing default-allow by ACLs that are generated from the
// recorded connections.
type LeastPrivilege struct {
	// Plan is the output of "plan --connections" for the hand-written ACL.
	Plan string
	// Rejection is the error message of "apply --keep-connections" for that ACL.
	Rejection string
	// Outcomes has the result of each call under the generated ACLs, by a text such as
	// "web-1 -> app-2 tcp 8080".
	Outcomes map[string]lab.Outcome
}

// call is a TCP connection between two guests.
type call struct {
	client, server string
	port           uint16
}

// String returns the same text as api.Connection.String.
func (c call) String() string { return fmt.Sprintf("%s -> %s tcp %d", c.client, c.server, c.port) }

// listApplicationCalls returns the connections that the demo's application needs.
func listApplicationCalls() []call {
	return []call{
		{"web-1", "app-2", 8080},
		{"web-2", "app-1", 8080},
		{"app-1", "db-1", 5432},
		{"db-1", "app-2", 443}, // the backup, which strictACLYAML forgets
	}
}

// exitRejected is the exit code of ovn-vpc for a change that fails a check.
const exitRejected = 3

// strictACLYAML is the hand-written ACL for the db tier.
const strictACLYAML = `apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: demo-strict, vpc: demo}
spec:
  rules: [{protocol: tcp, ports: [5432], tiers: [app]}]
  defaults: {ingress: deny, egress: deny}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: demo}
spec: {cidrs: [10.10.3.0/24], acl: demo-strict}`

// showLeastPrivilege opens all tiers, records the application's connections, closes everything
// else, and then restores the VPC.
func (r *runner) showLeastPrivilege(ctx context.Context) (result LeastPrivilege, err error) {
	defer func() { err = errors.Join(err, r.restoreVPC(ctx)) }()
	if err := r.startRecording(ctx); err != nil {
		return result, err
	}
	if err := r.recordApplication(ctx); err != nil {
		return result, err
	}
	if result.Plan, result.Rejection, err = r.tryStrictACL(ctx); err != nil {
		return result, err
	}
	if err := r.applyGeneratedACLs(ctx); err != nil {
		return result, err
	}

	r.printLine("\nThe application runs again, and web-1 also tries to reach the database:")
	result.Outcomes = map[string]lab.Outcome{}
	report := func(c call, outcome lab.Outcome) {
		result.Outcomes[c.String()] = outcome
		r.printLine("  %-25s %s", c, outcome)
	}
	for _, c := range listApplicationCalls() {
		if err := r.waitForAnswer(ctx, c); err != nil {
			return result, err
		}
		report(c, lab.Answered)
	}
	unneeded := call{"web-1", "db-1", 5432}
	outcome, err := r.makeCall(ctx, unneeded)
	if err != nil {
		return result, err
	}
	report(unneeded, outcome)
	return result, nil
}

// startRecording gives all tiers the ACL default-allow, and waits until the agents record the VPC.
func (r *runner) startRecording(ctx context.Context) error {
	r.printLine("All tiers start with the ACL default-allow, and the agents record their connections:")
	for _, tier := range []string{"web", "app", "db"} {
		if err := r.runCommand(ctx, "patch", "tier", r.vpc+"/"+tier, "--set", "acl=default-allow"); err != nil {
			return err
		}
	}
	if err := r.runCommand(ctx, "patch", "vpc", r.vpc, "--set", "logConnections=true", "--wait", "hv"); err != nil {
		return err
	}
	if err := r.revalidateFlows(ctx); err != nil {
		return err
	}
	// An agent also counts as silent until it has begun to record.
	_, err := r.askAgents(ctx, strictACLYAML, "plan", "-f", "-", "--connections")
	return err
}

// recordApplication makes the application's calls, and shows the recorded connections.
func (r *runner) recordApplication(ctx context.Context) error {
	r.printLine("\nThe application runs. Its database also sends a backup to port 443 of app-2.")
	calls := listApplicationCalls()
	for _, c := range calls {
		if err := r.waitForAnswer(ctx, c); err != nil {
			return err
		}
	}
	if err := r.waitForCalls(ctx, calls); err != nil {
		return err
	}
	r.printLine("$ ovn-vpc connections %s", r.vpc)
	out, err := r.askAgents(ctx, "", "connections", r.vpc)
	r.printLine("%s", strings.TrimSpace(out))
	return err
}

// tryStrictACL returns the plan for the hand-written ACL, and the error with which apply rejects it.
func (r *runner) tryStrictACL(ctx context.Context) (plan, rejection string, err error) {
	r.printLine("\nA hand-written ACL for the db tier forgets the backup:")
	r.printLine("$ cat > strict.yaml <<EOF\n%s\nEOF", strictACLYAML)
	r.printLine("$ ovn-vpc plan -f - --connections < strict.yaml")
	if plan, err = r.askAgents(ctx, strictACLYAML, "plan", "-f", "-", "--connections"); err != nil {
		return "", "", err
	}
	r.printLine("%s", strings.TrimSpace(plan))

	r.printLine("$ ovn-vpc apply -f - --keep-connections < strict.yaml")
	_, err = r.askAgents(ctx, strictACLYAML, "apply", "-f", "-", "--keep-connections")
	if err == nil {
		return "", "", errors.New("apply --keep-connections accepted an ACL that denies the backup")
	}
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || exit.ExitCode() != exitRejected {
		return "", "", err
	}
	rejection = strings.TrimSpace(string(exit.Stderr))
	r.printLine("%s", rejection)
	return plan, rejection, nil
}

// applyGeneratedACLs generates ACLs from the recorded connections, and waits until they take effect.
func (r *runner) applyGeneratedACLs(ctx context.Context) error {
	r.printLine("\nGenerate the ACLs from the connections instead:")
	r.printLine("$ ovn-vpc connections %s -o acl | tee acls.yaml | grep -e 'For tier' -e number", r.vpc)
	acls, err := r.askAgents(ctx, "", "connections", r.vpc, "-o", "acl")
	if err != nil {
		return err
	}
	for line := range strings.SplitSeq(acls, "\n") {
		if strings.Contains(line, "For tier") || strings.Contains(line, "number") {
			r.printLine("%s", line)
		}
	}

	r.printLine("$ ovn-vpc apply -f - --keep-connections --wait hv < acls.yaml | tail -1")
	out, err := r.askAgents(ctx, acls, "apply", "-f", "-", "--keep-connections", "--wait", "hv")
	if err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	r.printLine("%s", lines[len(lines)-1])
	return r.revalidateFlows(ctx)
}

func (r *runner) makeCall(ctx context.Context, c call) (lab.Outcome, error) {
	client, server, err := r.findGuestPair(c.client, c.server)
	if err != nil {
		return "", err
	}
	return client.hypervisor.Probe(ctx, client.Name, netip.AddrPortFrom(server.primaryAddress(), c.port))
}

// waitForAnswer repeats a call, because the first packet through a new tunnel can be lost.
func (r *runner) waitForAnswer(ctx context.Context, c call) error {
	return waitUntil(ctx, "the connection "+c.String()+" works", func(ctx context.Context) (bool, error) {
		outcome, err := r.makeCall(ctx, c)
		return outcome == lab.Answered, err
	})
}

// waitForCalls waits until the agents list the calls. A busy agent answers from its previous read.
func (r *runner) waitForCalls(ctx context.Context, calls []call) error {
	return waitUntil(ctx, "the agents list the application's connections", func(ctx context.Context) (bool, error) {
		out, err := r.askAgents(ctx, "", "connections", r.vpc, "-o", "json")
		if err != nil {
			return false, err
		}
		isListed := map[string]bool{}
		for line := range strings.Lines(out) {
			var c api.Connection
			if err := json.Unmarshal([]byte(line), &c); err != nil {
				return false, err
			}
			isListed[c.String()] = c.State != api.ConnectionFailed
		}
		return !slices.ContainsFunc(calls, func(c call) bool { return !isListed[c.String()] }), nil
	})
}

// askAgents runs an ovn-vpc command that asks the agents. Its timeout gives the agents of a busy host more time.
func (r *runner) askAgents(ctx context.Context, stdin string, args ...string) (string, error) {
	return r.env.RunCLI(ctx, stdin, append(args, "--timeout=150s")...)
}
