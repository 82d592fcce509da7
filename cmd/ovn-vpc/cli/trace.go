package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const traceLong = `Trace a packet through a VPC and show the rules that match it.

FROM and TO are each an attachment, a tier, a virtual IP, an IP address, or
"outside" for the hosts that are not in a tier or a peer. If a name is
ambiguous, write KIND/NAME, such as tier/web or loadbalancer/www. A tier represents all
its attachments: pairs that match the same rules are grouped, and one packet is
traced for each group. A virtual IP has one path for each of its attachments. To
cross a peering, specify an IP address in the peer. VPC/NAME selects the VPC too.

TRAFFIC is a protocol with a port or ICMP type, such as tcp/443, udp/53, icmp/3 or
"protocol 47". A port alone, such as 443, means TCP. TO can have the port instead,
as in 10.0.0.5:443. The default is ping, or the first port of a service that TO names.

"outside" counts as reachable if the rules allow the packet, whether or not a path
exists. An IP address follows the real path: without a gateway, route or peering
that leads to it, it is not reachable. TO can also be the name or address of a
floating IP, port forward or load balancer. The trace shows each translation, and
one path for each backend. From an address on the internet to the name of a guest
or a tier, the trace follows the public addresses of the guests.

A trace to a public address of another VPC goes on in that VPC. If you may not
view that VPC, the result is "unknown".

If FROM is an IP address, the trace shows each regular sender of that address, and
each guest that can forge it and whose packet passes.

` + analysisFilesHelp + "\n" + analysisPruneHelp + `

--ovn cross-checks each packet with ovn-trace(8). It needs the southbound database
(--sb), and cannot be combined with -f: apply the files to a sandbox instead.

The exit code is 0 if all packets reach the destination, 2 if any does not or the
result is unknown, and 1 if ovn-trace disagrees. For TCP and SCTP, the reply must
arrive too.`

const traceExample = `  # Check whether web-1 can connect to PostgreSQL on db-1
  ovn-vpc trace web-1 db-1 tcp/5432

  # Check the same for specs that are not applied yet
  ovn-vpc trace web-1 db-1 tcp/5432 -f examples/three-tier/

  # Cross-check the result with ovn-trace
  ovn-vpc trace web-1 db-1 tcp/5432 --ovn

  # Follow a request from the internet through a load balancer
  ovn-vpc trace 192.0.2.7 203.0.113.50 tcp/80 -f examples/public-web/

  # Check whether the rules let a tier send DNS queries out of the VPC
  ovn-vpc trace tier/web outside udp/53 --vpc shop -o json`

func (a *app) newTraceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "trace FROM TO [TRAFFIC]",
		Short:             "Trace a packet and show the rules that match it",
		Long:              traceLong,
		Example:           traceExample,
		Args:              a.requireArgs(2, 3, "expected FROM TO [TRAFFIC], such as web-1 db-1 tcp/443"),
		ValidArgsFunction: completeFirstArgs(2, a.completeEndpoints),
	}

	files := addAnalysisFlags(cmd)
	vpc := a.addVPCFlag(cmd, "VPC to trace in; optional if there is only one, or if only one has the traced address")
	useOVN := cmd.Flags().Bool("ovn", false, "Cross-check with ovn-trace, and fail if it disagrees")
	a.addOutputFlag(cmd, outputTable, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		if *useOVN {
			if err := a.validateOVNFlag(*files.paths); err != nil {
				return err
			}
		}

		from, fromErr := cutEndpointVPC(args[0], vpc)
		to, toErr := cutEndpointVPC(args[1], vpc)
		if err := cmp.Or(fromErr, toErr); err != nil {
			return err
		}

		return a.runAnalysis(ctx, files, withSouthbound, func(b backend, in analysisInput) error {
			query := api.TraceQuery{VPC: *vpc, From: from, To: to, Set: in.set}
			if len(args) > 2 {
				query.Traffic = args[2]
			}
			report, err := b.Trace(ctx, query)
			if err != nil {
				return prependWarnings(in.warnings, err)
			}
			report.Diagnostics = mergeDiagnostics(in.warnings, report.Diagnostics)

			if *useOVN {
				if err := a.crossCheck(ctx, report.CrossCheck); err != nil {
					return err
				}
			}
			return a.reportTrace(report)
		})
	})
	return cmd
}

// cutEndpointVPC removes the VPC from an endpoint of the form [KIND/]VPC/NAME, and merges it into *vpc.
// For example, "tier/shop/web" becomes "tier/web". Other endpoints are returned unchanged.
func cutEndpointVPC(endpoint string, vpc *string) (string, error) {
	if address, isOutside := strings.CutPrefix(endpoint, api.OutsideAddressPrefix); isOutside && strings.ContainsAny(address, ".:") {
		return endpoint, nil // no name has these characters, so this is no resource of a VPC named "outside"
	}

	parts := strings.Split(endpoint, "/")
	i := len(parts) - 2 // the index of the VPC, if there is one
	if i < 0 || i > 1 || !model.VPCID(parts[i]).HasValidNames() {
		return endpoint, nil
	}

	// With two parts, the first may be a kind instead, as in "tier/web" or "peer/ops".
	_, isKind := model.ParseKind(parts[0])
	startsWithKind := isKind || parts[0] == "peer"
	if i == 0 && startsWithKind {
		return endpoint, nil
	}

	if err := mergeVPC(vpc, parts[i]); err != nil {
		return "", usageErrorf("endpoint %q is not in VPC %s: to cross a peering, specify an IP address in the peer", endpoint, *vpc)
	}
	return strings.Join(slices.Delete(parts, i, i+1), "/"), nil
}

// reportTrace prints a trace and returns the error that determines the exit code.
func (a *app) reportTrace(report *api.TraceReport) error {
	a.printOutput(report, func() { a.printer.PrintTrace(report) })

	mismatches := 0
	for _, path := range report.Paths {
		if path.OVN != nil && !path.OVN.Agrees {
			mismatches++
		}
	}

	if mismatches > 0 {
		a.suppressJSONError()
		return fmt.Errorf("ovn-trace disagrees on %d of %s: possible causes are a lagging ovn-northd, unmanaged rows, or a bug in ovn-vpc",
			mismatches, view.FormatCount(len(report.Paths), "packet"))
	}
	if !report.Reachable {
		return errCheckFailed
	}
	return nil
}
