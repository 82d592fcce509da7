package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

// Path records the tunnel traffic caused by PingCount pings between two guests.
type Path struct {
	From, To    string // guest names
	Distributed bool   // whether distributed routing was enabled
	// Packets has one entry per hypervisor, in the order of Environment.Hypervisors.
	Packets []PacketCount
}

// PacketCount is the number of tunnel packets that a hypervisor received and sent.
type PacketCount struct{ In, Out int }

// PingCount is the number of echo requests sent to measure a Path.
const PingCount = 3

// centralizedVPCYAML is formatted with the VPC name and the chassis that routes its traffic.
const centralizedVPCYAML = `apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: %s}
spec: {cidrs: [10.10.0.0/16], distributedRouting: false, chassis: %s}`

// showRoutingPaths measures paths with distributed routing, and then with routing centralized on
// the third hypervisor, which hosts neither endpoint.
func (r *runner) showRoutingPaths(ctx context.Context) (results []Path, err error) {
	router := r.thirdHypervisor().Name
	r.printLine("Guests ping across tiers, first with distributed routing and then with all routing on %s.\n", router)
	for _, distributed := range []bool{true, false} {
		if !distributed {
			err := r.applyYAML(ctx, fmt.Sprintf(centralizedVPCYAML, r.vpc, router))
			if err != nil {
				return nil, err
			}
		}
		for _, pair := range [][2]string{{"web-1", "app-1"}, {"web-1", "app-2"}} {
			path, err := r.measurePath(ctx, pair[0], pair[1])
			if err != nil {
				return nil, errors.Join(err, r.restoreVPC(ctx))
			}
			path.Distributed = distributed
			results = append(results, path)
		}
	}
	return results, errors.Join(r.printPaths(results), r.restoreVPC(ctx))
}

// measurePath counts the tunnel packets between two guests. It waits for a first reply before
// counting, so that neighbor resolution does not affect the result.
func (r *runner) measurePath(ctx context.Context, fromName, toName string) (Path, error) {
	path := Path{From: fromName, To: toName}
	from, to, err := r.findGuestPair(fromName, toName)
	if err != nil {
		return path, err
	}
	if err := from.hypervisor.WaitPing(ctx, from.Name, to.primaryAddress()); err != nil {
		return path, err
	}
	hypervisors := r.env.Hypervisors()
	counters := make([]*node.Measurement, len(hypervisors))
	for i, hypervisor := range hypervisors {
		if counters[i], err = hypervisor.StartCounter(ctx, from.primaryAddress(), to.primaryAddress()); err != nil {
			return path, err
		}
	}
	received, err := from.hypervisor.Ping(ctx, from.Name, to.primaryAddress(), PingCount)
	if err == nil && received != PingCount {
		err = fmt.Errorf("ping from %s to %s: received %d of %d replies", fromName, toName, received, PingCount)
	}
	for _, counter := range counters {
		stats, stopErr := counter.Stop(ctx)
		err = errors.Join(err, stopErr)
		path.Packets = append(path.Packets, PacketCount{In: stats.Received, Out: stats.Sent})
	}
	return path, err
}

func (r *runner) printPaths(results []Path) error {
	r.printLine("\nTunnel packets on each hypervisor for %d pings:", PingCount)
	table := tabwriter.NewWriter(r.out, 0, 0, 2, ' ', 0)
	header := []string{"ROUTING", "FROM", "TO"}
	for _, hypervisor := range r.env.Hypervisors() {
		header = append(header, hypervisor.Name+" IN/OUT")
	}
	fmt.Fprintln(table, strings.Join(header, "\t"))
	for _, path := range results {
		row := []string{"centralized on " + r.thirdHypervisor().Name, r.describeGuest(path.From), r.describeGuest(path.To)}
		if path.Distributed {
			row[0] = "distributed"
		}
		for _, c := range path.Packets {
			row = append(row, fmt.Sprintf("%d/%d", c.In, c.Out))
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	return table.Flush()
}

// describeGuest returns a label such as "web-1 (hv1)".
func (r *runner) describeGuest(name string) string {
	g, err := r.findGuest(name)
	if err != nil {
		return name
	}
	return name + " (" + g.hypervisor.Name + ")"
}
