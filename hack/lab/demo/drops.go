package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Observation holds what "drops" and "hits" have reported about the traffic of one guest.
type Observation struct {
	// Drop is the denial of the guest's connection to a closed port.
	Drop api.Drop
	// Connections is the increase in the hits of the rule that has allowed its other connections.
	Connections uint64
}

const (
	allowedPort        = 8080
	allowedRule        = "app/rule 10"
	allowedConnections = 3
	closedPort         = 22
)

// showDropsAndHits lets a guest connect to an open and a closed port, and shows the result.
func (r *runner) showDropsAndHits(ctx context.Context) (result Observation, err error) {
	client, server, err := r.findGuestPair("web-1", "app-2")
	if err != nil {
		return result, err
	}
	before, err := r.waitForConnections(ctx, 0)
	if err != nil {
		return result, err
	}
	r.printLine("%s opens %d connections to port %d of %s, and tries port %d.",
		client.Name, allowedConnections, allowedPort, server.Name, closedPort)
	for range allowedConnections {
		if err := requireOutcome(ctx, client, server, allowedPort, lab.Answered); err != nil {
			return result, err
		}
	}
	if err := requireOutcome(ctx, client, server, closedPort, lab.TimedOut); err != nil {
		return result, err
	}

	r.printLine("\nThe VPC sets spec.logDenied, so the agents record the packets that its rules deny:")
	if result.Drop, err = r.showLastDrop(ctx); err != nil {
		return result, err
	}
	r.printLine("\nThey also count the hits of each rule:")
	after, err := r.waitForConnections(ctx, before+allowedConnections)
	if err != nil {
		return result, err
	}
	result.Connections = after - before
	if err := r.showCommand(ctx, "hits", "--vpc", r.vpc); err != nil {
		return result, err
	}
	r.printLine("Result: %s denied the packet from %s to %s, and %s counted %d more connections.",
		result.Drop.Reason, result.Drop.RemoteAttachment, result.Drop.Attachment, allowedRule, result.Connections)
	return result, nil
}

func requireOutcome(ctx context.Context, client, server *guest, port uint16, want lab.Outcome) error {
	to := netip.AddrPortFrom(server.primaryAddress(), port)
	outcome, err := client.hypervisor.Probe(ctx, client.Name, to)
	if err == nil && outcome != want {
		err = fmt.Errorf("connection from %s to %s: %s instead of %s", client.Name, to, outcome, want)
	}
	return err
}

// showLastDrop shows and returns the last denied packet to closedPort.
func (r *runner) showLastDrop(ctx context.Context) (drop api.Drop, err error) {
	command := []string{"drops", "--vpc", r.vpc, "--port", strconv.Itoa(closedPort), "--last", "1"}
	var out string
	err = waitUntil(ctx, "an agent reports the denied packet", func(ctx context.Context) (bool, error) {
		out, err = r.env.RunCLI(ctx, "", append(command, "-o", "json")...)
		return strings.TrimSpace(out) != "", err
	})
	if err != nil {
		return drop, err
	}
	if err := json.Unmarshal([]byte(out), &drop); err != nil {
		return drop, err
	}
	return drop, r.showCommand(ctx, command...)
}

// waitForConnections waits until all agents answer and allowedRule has some connections. It returns their number.
func (r *runner) waitForConnections(ctx context.Context, atLeast uint64) (connections uint64, err error) {
	if err := r.revalidateFlows(ctx); err != nil { // this also updates the counters of the flows
		return 0, err
	}
	var hitsErr error
	err = waitUntil(ctx, "the agents count the hits of "+allowedRule, func(ctx context.Context) (bool, error) {
		var out string
		if out, hitsErr = r.env.RunCLI(ctx, "", "hits", "--vpc", r.vpc, "-o", "json"); hitsErr != nil {
			return false, nil // the agents may still be starting
		}
		var report api.HitReport
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return false, err
		}
		i := slices.IndexFunc(report.Rules, func(h api.RuleHits) bool { return h.Name() == allowedRule && h.Connections != nil })
		if i < 0 {
			return false, fmt.Errorf("VPC %s has no %s", r.vpc, allowedRule)
		}
		connections = *report.Rules[i].Connections
		return len(report.Unanswered) == 0 && connections >= atLeast, nil
	})
	return connections, errors.Join(err, hitsErr)
}
