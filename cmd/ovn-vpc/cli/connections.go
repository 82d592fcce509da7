package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/aclgen"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const connectionsLong = `List who has connected to whom in a VPC: one row for each client, server and
service. Set spec.logConnections in the VPC to start the recording. A connection
is kept for 35 days after it was last seen.

STATE is "established" if the server answered, "failed" if no attempt succeeded,
and "unconfirmed" if no answer was seen, as with syslog. Many similar failed
attempts, such as a port scan, share one row. "-o wide" lists each attempt, and
adds addresses and tiers. "-o json" prints one object per line.

The list shows only what happened during the recording, so a rare connection, such
as a monthly backup, may be missing. Notes on standard error say since when the
list is complete, and which connections could not be recorded.

To turn the list into rules, use "-o acl". For each stateful tier, the command then
prints an ACL that allows the recorded connections and denies the rest, and the
Tier resource changed to use that ACL. Nothing is applied. Read the comments that
start with REVIEW, and check the file with "ovn-vpc plan --connections". The only
filter that works with "-o acl" is --since.

` + liveHelp

const connectionsExample = `  # Start the recording
  ovn-vpc patch vpc shop --set logConnections=true

  # List the connections
  ovn-vpc connections shop

  # Show who has used the database in the last week
  ovn-vpc connections shop --attachment db-1 --direction ingress --since 7d

  # Generate ACLs, and see what they would change
  ovn-vpc connections shop -o acl > acls.yaml
  ovn-vpc plan --connections -f acls.yaml`

func (a *app) newConnectionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "connections VPC",
		Short:   "List the recorded connections, or generate ACLs from them",
		Long:    connectionsLong,
		Example: connectionsExample,
	}

	vpc := a.addRequiredVPCArg(cmd)
	filters := a.addTrafficFilters(cmd, vpc, trafficFilterOptions{
		noun: "connections", maxLimit: api.MaxConnectionLimit, maxAge: api.ConnectionRetention,
		tierUsage: "Show only connections from or to this tier",
		portUsage: "Show only connections to this port, before or after NAT",
	})
	a.addOutputFlag(cmd, outputTable, outputWide, outputJSON, outputACL)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		query, err := filters.buildQuery()
		if err != nil {
			return err
		}
		if name, found := filters.findSetExceptSince(); found && a.output == outputACL {
			return usageErrorf("--%s cannot be used with -o acl: the ACLs would deny the other connections", name)
		}

		b, err := a.openBackend(ctx, withLazySouthbound)
		if err != nil {
			return err
		}
		defer b.Close()
		list, err := b.Connections(ctx, query)
		if err != nil {
			return err
		}

		a.status.stop()
		coverage := list.Coverage
		if !coverage.LogConnections {
			return fmt.Errorf(`VPC %s does not record its connections: set spec.logConnections, `+
				`for example with "ovn-vpc patch vpc %[1]s --set logConnections=true"`, *vpc)
		}
		if len(coverage.Unanswered) > 0 && coverage.Answered == 0 {
			a.printer.WarnUnanswered(coverage.Unanswered)
			return errNoAgentAnswered
		}

		now := time.Now()
		defer a.printer.NoteCoverage(coverage, now)
		switch a.output {
		case outputACL:
			return a.printGeneratedACLs(ctx, b, query, list)
		case outputJSON:
			view.PrintJSONLines(a.printer, list.Items)
		default:
			a.printer.PrintConnections(list.Items, a.output == outputWide, now)
		}
		if len(list.Items) == 0 {
			a.printer.Noticef("No matching connections.")
		}
		return nil
	})
	return cmd
}

// printGeneratedACLs prints the ACLs for the connections that a query has returned.
func (a *app) printGeneratedACLs(ctx context.Context, b backend, q api.TrafficFilter, list *api.ConnectionList) error {
	if list.Coverage.Since.IsZero() {
		return fmt.Errorf("cannot generate ACLs: no guest of VPC %s is being recorded", q.VPC)
	}

	stored, err := b.Export(ctx, q.VPC)
	if err != nil {
		return err
	}

	input := aclgen.Input{VPC: q.VPC, Stored: stored, List: list}
	if q.Since > 0 {
		input.Start = time.Now().Add(-q.Since)
	}
	result, err := aclgen.Generate(input)
	if err != nil {
		return err
	}

	a.status.stop()
	a.printer.PrintExact(string(result.YAML))
	if err := a.printer.Out.Flush(); err != nil {
		return err
	}
	if result.Reviews > 0 {
		a.printer.Noticef("Read the %s marked REVIEW before you apply the ACLs.", view.FormatCount(result.Reviews, "comment"))
	}
	return nil
}
