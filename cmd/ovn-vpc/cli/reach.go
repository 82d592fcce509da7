package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

const reachLong = `Show all traffic that the ACLs and security groups allow between tiers or
attachments, and to or from peers and outside. Traffic that is not listed is blocked,
with two exceptions. Basic traffic, such as ARP, DHCP and queries to the VPC's
resolver, is always allowed. And two guests that send to each other can pass each
other's ingress rules. An egress rule stops them.

A row holds for each of its sources with each of its destinations. In a row, app
means the whole tier, and group/web all members of a security group. app[admin+web]
means the attachments of the tier that have exactly those groups, and app[no groups]
all other addresses of the tier. If no guest has those other addresses, a note
replaces their rows. JSON has each pair of a source and a destination separately.
Results for a peer, such as peer/ops, include the effect of the peer's rules.

The result applies to the first packet of a connection. Replies are allowed unless
the output says otherwise. "outside" means any host that is not in a tier; it
reflects only the rules. "ovn-vpc exposure" shows what external networks can reach.

--from and --to accept outside, tier/NAME, TIER[GROUPS], attachment/NAME, group/NAME,
peer/VPC, NAME or an IP address. A tier includes its members of groups. An address
follows the real path through routes, gateways, NAT and peerings. --traffic accepts
values such as tcp/22, udp/53, icmp, "tcp 80, 443" or "tcp; icmp echo".

The result includes the traffic that a guest can send with a forged source address,
because of its allowedAddresses or because it has no port security.

` + analysisFilesHelp + "\n" + analysisPruneHelp

const reachExample = `  # Show the allowed traffic between the tiers of a VPC
  ovn-vpc reach shop

  # Evaluate files, and show the matching rules with file and line
  ovn-vpc reach -f examples/three-tier/ --rules

  # Find all paths that allow SSH
  ovn-vpc reach --traffic tcp/22

  # List the attachments that can reach db-1
  ovn-vpc reach shop --by attachment --to db-1

  # Print the traffic that is allowed from outside as JSON
  ovn-vpc reach shop --from outside -o json

  # Draw a diagram with Graphviz
  ovn-vpc reach shop -o dot | dot -Tsvg > shop.svg`

func (a *app) newReachCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "reach [VPC]",
		Short:   "Show the traffic that the rules allow",
		Long:    reachLong,
		Example: reachExample,
	}

	opts := api.ReachOptions{By: api.EndpointTier}
	files := addAnalysisFlags(cmd)
	vpc := a.addVPCArg(cmd, "Show only this VPC (default: all VPCs, or with -f the VPCs in the files)")
	addEnumFlag(cmd, &opts.By, "by", "", "Kind of endpoint to group the result by", api.EndpointTier, api.EndpointAttachment)
	from := cmd.Flags().StringSlice("from", nil, "Show only traffic from this endpoint; can be repeated")
	to := cmd.Flags().StringSlice("to", nil, "Show only traffic to this endpoint; can be repeated")
	trafficText := cmd.Flags().String("traffic", "", "Show only this traffic, such as tcp/22")
	cmd.Flags().BoolVar(&opts.Rules, "rules", false, "Also show the rules that allow the traffic")
	registerCompletion(cmd, "from", a.completeEndpoints)
	registerCompletion(cmd, "to", a.completeEndpoints)
	registerCompletion(cmd, "traffic", cobra.NoFileCompletions)
	a.addOutputFlag(cmd, outputTable, outputJSON, outputMermaid, outputDOT)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		opts.VPC = *vpc
		opts.OmitProtocols = a.output != outputJSON
		var err error
		if opts.From, err = parseEndpointFlag(cmd, "from", *from); err != nil {
			return err
		}
		if opts.To, err = parseEndpointFlag(cmd, "to", *to); err != nil {
			return err
		}
		if cmd.Flags().Changed("traffic") {
			set, err := traffic.Parse(*trafficText)
			if err != nil {
				return usageErrorf("--traffic: %w", err)
			}
			opts.Traffic = &set
		}
		return a.runReach(ctx, files, opts)
	})
	return cmd
}

func parseEndpointFlag(cmd *cobra.Command, flag string, values []string) ([]api.Endpoint, error) {
	if cmd.Flags().Changed(flag) && len(values) == 0 {
		return nil, usageErrorf("--%s must not be empty", flag)
	}
	var endpoints []api.Endpoint
	for _, value := range values {
		e, err := api.ParseEndpoint(value)
		if err != nil {
			return nil, usageErrorf("--%s: %w", flag, err)
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

// maxReachBytes limits the result of a query without a server, as compact JSON. Building and printing
// a result takes up to 14 times as much memory, so the command stays below 1 GB.
const maxReachBytes = 64 << 20

func (a *app) runReach(ctx context.Context, files *analysisFiles, opts api.ReachOptions) error {
	ctx = resultsize.WithLimit(ctx, maxReachBytes)
	return a.runAnalysis(ctx, files, northboundOnly, func(b backend, in analysisInput) error {
		report, err := b.Reach(ctx, in.set, opts)
		if err != nil {
			return prependWarnings(in.warnings, err)
		}
		report.Diagnostics = mergeDiagnostics(in.warnings, report.Diagnostics)
		a.printOutput(report, func() { a.printReachReport(report, opts.Rules) })
		return nil
	})
}

func (a *app) printReachReport(report *api.ReachReport, showRules bool) {
	a.printer.PrintDiagnostics(report.Diagnostics)
	if len(report.VPCs) == 0 {
		a.printer.Noticef("No VPCs found.")
	}

	switch a.output {
	case outputMermaid:
		a.printer.PrintLines(view.FormatMermaid(report.VPCs...))
	case outputDOT:
		a.printer.PrintLines(view.FormatDOT(report.VPCs...))
	default:
		a.printer.PrintReach(report.VPCs, showRules)
	}
}
