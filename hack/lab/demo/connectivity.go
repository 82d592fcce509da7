package demo

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"text/tabwriter"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// Connectivity records the traffic that one guest can send to another.
type Connectivity struct {
	From, To string
	Ping     bool
	TCP      map[uint16]lab.Outcome // by port
}

// probeAllPairs tests connectivity between every ordered pair of guests and prints a table.
func (r *runner) probeAllPairs(ctx context.Context) ([]Connectivity, error) {
	r.printLine("Each guest pings every other guest and connects to its TCP ports.")
	r.printLine("ACLs filter traffic between tiers, but not within a tier.\n")
	var pairs [][2]*guest
	for _, from := range r.guests {
		for _, to := range r.guests {
			if from != to {
				pairs = append(pairs, [2]*guest{from, to})
			}
		}
	}
	results := make([]Connectivity, len(pairs))
	errs := make([]error, len(pairs))
	// Probe concurrently, because most of the time is spent waiting for dropped packets.
	var wg sync.WaitGroup
	for i, pair := range pairs {
		wg.Go(func() { results[i], errs[i] = r.probePair(ctx, pair[0], pair[1]) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return results, r.printConnectivity(results)
}

func (r *runner) probePair(ctx context.Context, from, to *guest) (Connectivity, error) {
	result := Connectivity{From: from.Name, To: to.Name, TCP: map[uint16]lab.Outcome{}}
	var err error
	for _, port := range r.echoPorts {
		if result.TCP[port], err = from.hypervisor.Probe(ctx, from.Name, netip.AddrPortFrom(to.primaryAddress(), port)); err != nil {
			return result, err
		}
	}
	// Ping last: unlike TCP it does not retransmit while neighbors are resolved.
	received, err := from.hypervisor.Ping(ctx, from.Name, to.primaryAddress(), 3)
	result.Ping = received > 0
	return result, err
}

func (r *runner) printConnectivity(results []Connectivity) error {
	table := tabwriter.NewWriter(r.out, 0, 0, 2, ' ', 0)
	header := []string{"FROM", "TO", "PING"}
	for _, port := range r.echoPorts {
		header = append(header, fmt.Sprintf("TCP/%d", port))
	}
	fmt.Fprintln(table, strings.Join(header, "\t"))
	for _, result := range results {
		row := []string{result.From, result.To, "-"}
		if result.Ping {
			row[2] = "ok"
		}
		for _, port := range r.echoPorts {
			cell := string(result.TCP[port])
			switch result.TCP[port] {
			case lab.Answered:
				cell = "ok"
			case lab.Refused:
				cell = "rejected"
			case lab.TimedOut:
				cell = "-"
			}
			row = append(row, cell)
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	r.printLine("\nok: allowed    rejected: blocked by a reject rule    -: dropped")
	return nil
}
