package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
	"github.com/ovn-vpc/ovn-vpc/model"
)

const (
	// siteURL is the public load balancer of publicWeb.
	siteURL = "http://203.0.113.50"
	// requestCount is large enough that every healthy backend almost certainly gets a request.
	requestCount = 20
	// The source ports of the requests lie below the kernel's ephemeral ports.
	firstSourcePort = 2000
	sourcePorts     = 30000
	// downloadingGuest has no floating IP, and is not on the gateway's first or second chassis.
	downloadingGuest = "api-1"
	// anyChassis lets showResponses accept the gateway on every chassis.
	anyChassis = ""
)

// Failover records how a public load balancer responds at each step of the failover scenario.
type Failover struct {
	Initial, BackendStopped, UplinkCut, UplinkRestored, GatewayStopped, Restored Responses
	// Download is a guest's download through SNAT, which has continued while the gateway chassis was cut off.
	Download node.Stats
}

// Responses describes a series of consecutive successful requests from the internet host.
type Responses struct {
	Gateway string         // the active gateway chassis
	Pages   map[string]int // the number of responses with each text
}

// showFailover fetches a page while a backend, the uplink of the active gateway chassis, and then
// that whole chassis fail. During the last failure, a guest also downloads a file.
func (r *runner) showFailover(ctx context.Context) (f Failover, err error) {
	r.printLine("A host on the lab's internet fetches a page through the load balancer.")
	if f.Initial, err = r.showResponses(ctx, 2, anyChassis); err != nil {
		return f, err
	}
	if f.BackendStopped, err = r.showBackendFailure(ctx); err != nil {
		return f, err
	}
	active := f.Initial.Gateway
	if f.UplinkCut, err = r.showUplinkFailure(ctx, active); err != nil {
		return f, err
	}
	r.printLine("\nRestore the uplink. %s takes the gateway back once the uplink is stable.", active)
	r.printLine("The lab's agents wait only a few seconds for that; the default is a minute.")
	if f.UplinkRestored, err = r.showResponses(ctx, 2, active); err != nil {
		return f, err
	}
	if f.GatewayStopped, f.Download, err = r.showGatewayFailure(ctx, active); err != nil {
		return f, err
	}
	r.printLine("\n%s is connected again, and takes the gateway back.", active)
	if err := r.waitForHypervisors(ctx); err != nil {
		return f, err
	}
	f.Restored, err = r.showResponses(ctx, 2, active)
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
	responses, err := r.showResponses(ctx, 1, anyChassis)
	r.printLine("\nStart the web server again.")
	if err := errors.Join(err, backend.hypervisor.StartWebServer(ctx, backend.Name)); err != nil {
		return responses, err
	}
	_, err = r.showResponses(ctx, 2, anyChassis)
	return responses, err
}

func (r *runner) showUplinkFailure(ctx context.Context, chassis string) (Responses, error) {
	hypervisor, err := r.findHypervisor(chassis)
	if err != nil {
		return Responses{}, err
	}
	r.printLine("\nCut only the uplink of %s, the active gateway chassis. Its tunnels stay up, so OVN notices nothing.", chassis)
	r.printLine("Its agent reports that the upstream router does not answer, and the server moves the gateway.")
	if err := hypervisor.CutUplink(ctx); err != nil {
		return Responses{}, err
	}
	err = hypervisor.Revalidate(ctx) // Cached flows must not hide the cut.
	var responses Responses
	if err == nil {
		responses, err = r.showResponses(ctx, 2, anyChassis)
	}
	return responses, errors.Join(err, hypervisor.RestoreUplink(ctx))
}

func (r *runner) showGatewayFailure(ctx context.Context, chassis string) (responses Responses, stats node.Stats, err error) {
	hypervisor, err := r.findHypervisor(chassis)
	if err != nil {
		return responses, stats, err
	}
	download, err := r.startDownload(ctx)
	if err != nil {
		return responses, stats, err
	}

	r.printLine("\nCut all links of %s, the active gateway chassis.", chassis)
	if err := hypervisor.Disconnect(ctx); err != nil {
		return responses, stats, err
	}
	responses, err = r.showResponses(ctx, 2, anyChassis)
	if err == nil {
		err = r.waitForReplies(ctx, download)
	}
	stats, stopErr := download.Stop(ctx)
	if err := errors.Join(err, stopErr, hypervisor.Reconnect(ctx)); err != nil {
		return responses, stats, err
	}

	r.printLine("Result: the download continues on the same connection, after a pause of %v.", stats.MaxGap.Round(100*time.Millisecond))
	r.printLine("%s only waited for data. Its agent made it send one packet, which restored the connection on %s.",
		downloadingGuest, responses.Gateway)
	return responses, stats, nil
}

// startDownload starts a download from the internet host through SNAT, and waits for the first data.
func (r *runner) startDownload(ctx context.Context) (*node.Measurement, error) {
	client, err := r.findGuest(downloadingGuest)
	if err != nil {
		return nil, err
	}

	// The next apply of the VPC's files restores the port forward.
	r.printLine("\nBefore OVN 24.09, outgoing connections survive a failover only if no service shares the gateway's address.")
	if err := r.runCommand(ctx, "delete", "portforward", "ssh", "--vpc", r.vpc, "--wait", "hv"); err != nil {
		return nil, err
	}
	if err := r.revalidateFlows(ctx); err != nil {
		return nil, err
	}

	r.printLine("%s starts to download http://%s%s.", client.Name, lab.InternetAddress, lab.DownloadPath)
	download, err := client.hypervisor.StartDownload(ctx, client.Name, netip.MustParseAddrPort(lab.InternetAddress+":80"))
	if err != nil {
		return nil, err
	}
	return download, r.waitForReplies(ctx, download)
}

// showResponses waits until requestCount requests in a row succeed and reach at least minBackends
// backends, with the gateway on the given chassis. It then prints the responses.
func (r *runner) showResponses(ctx context.Context, minBackends int, chassis string) (responses Responses, err error) {
	r.printLine("internet$ curl %s", siteURL)
	start := time.Now()
	var curlErr error
	err = waitUntil(ctx, "the backends of "+siteURL+" respond", func(ctx context.Context) (bool, error) {
		if chassis != anyChassis {
			if err := r.endHoldDown(ctx, chassis); err != nil {
				return false, err
			}
			if active, err := r.findGatewayChassis(ctx); active != chassis || err != nil {
				return false, err
			}
		}
		var out string
		out, curlErr = r.env.RunCurl(ctx, r.buildCurlArgs()...)
		responses.Pages = map[string]int{}
		for page := range strings.Lines(out) {
			responses.Pages[strings.TrimSpace(page)]++
		}
		if curlErr != nil || len(responses.Pages) < minBackends {
			return false, nil
		}
		var err error
		responses.Gateway, err = r.findGatewayChassis(ctx)
		return chassis == anyChassis || chassis == responses.Gateway, err
	})
	if err != nil {
		return responses, errors.Join(err, curlErr)
	}
	elapsed := time.Since(start).Round(100 * time.Millisecond)
	for _, page := range slices.Sorted(maps.Keys(responses.Pages)) {
		r.printLine("%4d x %s", responses.Pages[page], page)
	}
	r.printLine("Result: after %v, %d requests in a row succeeded. The gateway is on %s.", elapsed, requestCount, responses.Gateway)
	return responses, nil
}

// endHoldDown lets the gateway return at once to a chassis that the scenarios have made fail repeatedly.
func (r *runner) endHoldDown(ctx context.Context, chassis string) error {
	gateways, err := listResources[gateway](ctx, r, "gateway")
	if err != nil {
		return err
	}
	for _, g := range gateways {
		for _, drain := range g.Status.Drains {
			if drain.Chassis == chassis && drain.Reason == model.DrainHoldDown {
				r.printLine("%s has failed more than once, so the server makes the gateway wait. End that wait.", chassis)
				return r.runCommand(ctx, "undrain", chassis)
			}
		}
	}
	return nil
}

// buildCurlArgs returns the arguments for requestCount requests. Each has a source port of its own,
// because the userspace datapath of Open vSwitch 3.1 can abort if a new connection reuses the ports
// of a recent one.
func (r *runner) buildCurlArgs() []string {
	args := []string{"-q", "-sS", "--fail-early"}
	for i := range requestCount {
		if i > 0 {
			args = append(args, "--next")
		}
		r.requests++
		port := firstSourcePort + r.requests%sourcePorts
		args = append(args, "--noproxy", "*", "--max-time", "1", "--local-port", strconv.Itoa(port), siteURL)
	}
	return args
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
