package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

const (
	// siteURL is the public load balancer of publicWeb.
	siteURL = "http://203.0.113.50"
	// requestCount is large enough that every healthy backend almost certainly gets a request.
	requestCount = 20
)

// Failover records how a public load balancer responds at each step of the failover scenario.
type Failover struct{ Initial, BackendStopped, GatewayStopped, Restored Responses }

// Responses describes a series of consecutive successful requests from the internet host.
type Responses struct {
	Gateway string         // the active gateway chassis
	Pages   map[string]int // the number of responses with each text
}

// showFailover fetches a page while a backend and then the active gateway chassis fail.
func (r *runner) showFailover(ctx context.Context) (f Failover, err error) {
	r.printLine("A host on the lab's internet fetches a page through the load balancer.")
	if f.Initial, err = r.showResponses(ctx, 2); err != nil {
		return f, err
	}
	if f.BackendStopped, err = r.showBackendFailure(ctx); err != nil {
		return f, err
	}
	if f.GatewayStopped, err = r.showGatewayFailure(ctx, f.Initial.Gateway); err != nil {
		return f, err
	}
	r.printLine("\n%s is connected again, and takes the gateway back.", f.Initial.Gateway)
	err = waitUntil(ctx, "the gateway returns to "+f.Initial.Gateway, func(ctx context.Context) (bool, error) {
		chassis, err := r.findGatewayChassis(ctx)
		return chassis == f.Initial.Gateway, err
	})
	if err != nil {
		return f, err
	}
	if err := r.waitForHypervisors(ctx); err != nil {
		return f, err
	}
	f.Restored, err = r.showResponses(ctx, 2)
	return f, err
}

func (r *runner) showBackendFailure(ctx context.Context) (Responses, error) {
	backend, err := r.findGuest("www-1")
	if err != nil {
		return Responses{}, err
	}
	r.printLine("\nStop the web server of %s. The health check removes it from the load balancer.", backend.Name)
	if err := backend.hypervisor.StopWebServer(ctx, backend.Name); err != nil {
		return Responses{}, err
	}
	responses, err := r.showResponses(ctx, 1)
	r.printLine("\nStart the web server again.")
	if err := errors.Join(err, backend.hypervisor.StartWebServer(ctx, backend.Name)); err != nil {
		return responses, err
	}
	_, err = r.showResponses(ctx, 2)
	return responses, err
}

func (r *runner) showGatewayFailure(ctx context.Context, chassis string) (Responses, error) {
	hypervisor, err := r.findHypervisor(chassis)
	if err != nil {
		return Responses{}, err
	}
	r.printLine("\nCut all links of %s, the active gateway chassis.", chassis)
	if err := hypervisor.Disconnect(ctx); err != nil {
		return Responses{}, err
	}
	responses, err := r.showResponses(ctx, 2)
	return responses, errors.Join(err, hypervisor.Reconnect(ctx))
}

// showResponses waits until requestCount requests in a row succeed and reach at least minBackends
// backends. It then prints the responses.
func (r *runner) showResponses(ctx context.Context, minBackends int) (responses Responses, err error) {
	r.printLine("internet$ curl %s", siteURL)
	args := []string{"-q", "-sS", "--noproxy", "*", "--fail-early", "--max-time", "1"}
	args = append(args, slices.Repeat([]string{siteURL}, requestCount)...)
	start := time.Now()
	var curlErr error
	err = waitUntil(ctx, "the backends of "+siteURL+" respond", func(ctx context.Context) (bool, error) {
		var out string
		out, curlErr = r.env.RunCurl(ctx, args...)
		responses.Pages = map[string]int{}
		for page := range strings.Lines(out) {
			responses.Pages[strings.TrimSpace(page)]++
		}
		return curlErr == nil && len(responses.Pages) >= minBackends, nil
	})
	if err != nil {
		return responses, errors.Join(err, curlErr)
	}
	elapsed := time.Since(start).Round(100 * time.Millisecond)
	if responses.Gateway, err = r.findGatewayChassis(ctx); err != nil {
		return responses, err
	}
	for _, page := range slices.Sorted(maps.Keys(responses.Pages)) {
		r.printLine("%4d x %s", responses.Pages[page], page)
	}
	r.printLine("Result: after %v, %d requests in a row succeeded. The gateway is on %s.", elapsed, requestCount, responses.Gateway)
	return responses, nil
}

// findGatewayChassis waits until OVN has bound the gateway, and returns the name of its chassis.
func (r *runner) findGatewayChassis(ctx context.Context) (chassis string, err error) {
	err = waitUntil(ctx, "the gateway has an active chassis", func(ctx context.Context) (bool, error) {
		gateways, err := listResources[gateway](ctx, r, "gateway")
		for _, g := range gateways {
			if g.Metadata.Name == "internet" {
				chassis = g.Status.ActiveChassis
			}
		}
		return chassis != "", err
	})
	return chassis, err
}

func (r *runner) findHypervisor(chassis string) (*node.Client, error) {
	for _, hypervisor := range r.env.Hypervisors() {
		if hypervisor.Name == chassis {
			return hypervisor, nil
		}
	}
	return nil, fmt.Errorf("chassis %q not found in the lab", chassis)
}
