package cli

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const chassisLong = `List the hypervisors and gateways that are registered with OVN.

NAME is the name or the hostname of a chassis. The command needs the southbound
database (--sb), or with --server the role viewer in all VPCs.

To determine liveness, the command increments nb_cfg in the northbound database.
It waits for a busy ovn-northd for up to two thirds of --timeout (20 seconds with
--server), and then up to 5 seconds for each ovn-controller:

    alive         the chassis has applied the increment
    lagging       it has not yet applied a later increment
    unresponsive  it did not apply the increment in time
    unknown       ovn-northd has not answered, or the chassis has no ovn-controller

UPLINKS has the state of each external network on the chassis:

    up            the agent's checks succeed
    no-mapping    the chassis has no bridge mapping for the physical network
    no-carrier    the agent reports that the link has no carrier
    no-answer     the agent reports that the upstream router does not answer
    unknown       no agent checks the uplink, or the chassis is not alive

A routed network also has these states:

    no-route       the host has no default route in an IP family of the network
    no-forwarding  the host does not forward an IP family of the network
    no-filter      the agent cannot load the filter that protects the host
    no-service     the chassis has no agent with the routes service
    no-report      that agent is stopped, is silent, or does not check uplinks

DRAINED tells why gateways avoid the chassis: maintenance after "ovn-vpc drain".
A server sets uplink-down for a failed uplink, unresponsive for a chassis that does
not claim its gateways, and hold-down after repeated failures.

CONDITIONS is ok, or lists the checks of the agents that are not up, such as
tunnel:down. It is - if no agent can be asked; see --agent-ca-cert.`

const chassisExample = `  # List all chassis
  ovn-vpc get chassis

  # Show when a chassis last responded
  ovn-vpc get chassis hv1 -o wide`

// addChassisCommand adds "chassis" to the get command. A chassis is not a stored resource.
func (a *app) addChassisCommand(get *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "chassis [NAME...]",
		Short:             "List chassis with their encapsulation, bridge mappings, liveness and uplinks",
		Long:              chassisLong,
		Example:           chassisExample,
		Args:              a.requireArgs(0, math.MaxInt, "expected [NAME...]"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	noHeaders := cmd.Flags().Bool("no-headers", false, "Omit the header line of the table")
	a.addOutputFlag(cmd, outputTable, outputWide, outputJSON, outputYAML, outputName, outputTemplate, outputJSONPath)
	output := acceptTemplates(cmd)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, names []string) error {
		tmpl, err := a.parseTemplate(output)
		if err != nil {
			return err
		}

		in, err := a.openInspector()
		if err != nil {
			return err
		}
		defer in.Close()

		chassis, err := in.Chassis(ctx)
		if err == nil && len(names) > 0 {
			chassis, err = selectChassis(chassis, names)
		}
		if err != nil {
			return err
		}
		return a.printChassis(chassis, len(names) == 1, getOptions{noHeaders: *noHeaders, template: tmpl})
	})

	get.AddCommand(cmd)
	return get
}

// selectChassis returns the chassis for each name. If no chassis has that name, it tries the hostnames.
func selectChassis(all []api.Chassis, names []string) (selected []api.Chassis, err error) {
	for _, name := range names {
		i := slices.IndexFunc(all, func(c api.Chassis) bool { return c.Name == name })
		if i < 0 {
			i = slices.IndexFunc(all, func(c api.Chassis) bool { return c.Hostname == name })
		}
		if i < 0 {
			return nil, fmt.Errorf("chassis %q not found (list them with ovn-vpc get chassis)", name)
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// printChassis prints in the format of -o. If single is set, JSON and templates get one object instead of a list.
func (a *app) printChassis(chassis []api.Chassis, single bool, opts getOptions) error {
	switch {
	case opts.template != nil && single:
		return a.printTemplate(opts.template, chassis[0])
	case opts.template != nil:
		return a.printTemplate(opts.template, map[string]any{"items": chassis})
	case a.output == outputJSON && single:
		a.printer.PrintJSON(chassis[0])
	case a.output == outputJSON:
		a.printer.PrintJSONList(chassis)
	case a.output == outputYAML:
		return manifest.EncodeYAML(a.printer.Out, chassis...)
	case a.output == outputName:
		for _, c := range chassis {
			a.printer.Printf("chassis/%s\n", c.Name)
		}
	default:
		a.printer.PrintChassis(chassis, a.output == outputWide, !opts.noHeaders)
	}
	return nil
}
