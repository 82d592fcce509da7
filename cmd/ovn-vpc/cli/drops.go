package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const dropsLong = `List the latest packets that a VPC's ACLs and security groups have denied. Each
row names the attachment, and the rule, ACL default or security groups that denied
the packet.

To record all denied packets, set spec.logDenied in the VPC. Without that field,
the list has only the packets of rules that set "log".

The list is a sample: OVN reports about 100 denied packets per second for each VPC
and hypervisor, and each agent keeps the last 1,000 packets of a VPC. A warning
says when packets are missing. For exact counts, use "ovn-vpc hits".

With --follow, the command keeps printing new packets until you interrupt it, and
--timeout applies to each request. "-o json" prints one object per line.

` + liveHelp

const dropsExample = `  # Show the latest denied packets
  ovn-vpc drops --vpc shop

  # Watch what is denied on its way to one guest
  ovn-vpc drops --vpc shop --follow --attachment db-1 --direction ingress

  # Pass denied SSH connections to another program
  ovn-vpc drops --vpc shop --follow --protocol tcp --port 22 -o json | jq .source`

const (
	// followInterval is the time between two requests of --follow.
	followInterval = time.Second
	// maxDropAge limits --since.
	maxDropAge = 240 * time.Hour
)

func (a *app) newDropsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "drops VPC",
		Short:   "List denied packets and the rules that denied them",
		Long:    dropsLong,
		Example: dropsExample,
	}

	vpc := a.addRequiredVPCArg(cmd)
	filters := a.addTrafficFilters(cmd, vpc, trafficFilterOptions{
		noun: "packets", defaultLimit: api.DefaultDropLimit, maxLimit: api.MaxDropLimit, maxAge: maxDropAge,
		tierUsage: "Show only packets that were denied in this tier",
		portUsage: "Show only packets from or to this port",
	})
	follow := cmd.Flags().BoolP("follow", "f", false, "Also print new packets, until interrupted")
	a.addOutputFlag(cmd, outputTable, outputWide, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		query, err := filters.buildQuery()
		if err != nil {
			return err
		}

		b, err := a.openBackend(ctx, withLazySouthbound)
		if err != nil {
			return err
		}
		defer b.Close()
		list, err := b.Drops(ctx, query, "")
		if err != nil {
			return err
		}

		a.status.stop()
		printer := a.printer.NewDropPrinter(view.DropOptions{VPC: *vpc, JSON: a.output == outputJSON, Wide: a.output == outputWide})
		printer.Print(list, time.Now())
		switch {
		case *follow:
			a.suppressJSONError()
			return a.followDrops(cmd.Context(), b, query, list.Cursor, printer)
		case len(list.Unanswered) > 0 && list.Answered == 0:
			return errNoAgentAnswered
		case len(list.Items) == 0:
			printer.PrintEmpty(list)
		}
		return nil
	})
	return cmd
}

// followDrops prints the packets after a cursor until the context ends. It outlasts a failure of the server or a database.
func (a *app) followDrops(ctx context.Context, b backend, q api.TrafficFilter, cursor string, printer *view.DropPrinter) error {
	q.Limit = api.MaxDropLimit
	isFailing := false
	for {
		if err := a.printer.Out.Flush(); err != nil {
			return err
		}
		if !sleep.For(ctx, followInterval) {
			return nil
		}

		requestCtx, cancel := context.WithTimeout(ctx, a.flags.timeout)
		list, err := b.Drops(requestCtx, q, cursor)
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil
		case client.IsFatal(err):
			return err
		case err == nil:
			printer.Print(list, time.Now())
			cursor = list.Cursor
		case !isFailing: // warn once for each outage
			a.printer.Noticef("warning: %s; retrying", a.formatError(err))
		}
		isFailing = err != nil
	}
}
