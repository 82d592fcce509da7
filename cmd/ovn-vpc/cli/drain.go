package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const drainLong = `Move the gateways of all external networks away from a chassis, for maintenance.
Guests on the chassis are not moved.

The chassis becomes the last choice of every gateway, even of one that lists only
this chassis in spec.chassis. It stays so until you run "ovn-vpc undrain". A drain
changes no spec, is not drift, and is not undone by apply or rollback.

A gateway's traffic pauses when it moves, and most TCP connections then continue.
The command names these gateways. It fails with exit code 3 if no external network
names the chassis, or if the gateways could end up without a working chassis.

On a routed network, the agents must move the routes. The command needs the
southbound database, and fails unless the agents report on the chassis that gateways
move to. If the agent of the drained chassis is silent, the command warns about stale
routes. An unresponsive chassis can be drained once its gateways have failed over.
--wait hv waits neither for the agents' routes nor for BGP.

With --server, the command needs the role admin in all VPCs.`

const drainExample = `  # List the gateways that would move
  ovn-vpc drain hv3 --dry-run

  # Move them, and wait until the hypervisors have applied the change
  ovn-vpc drain hv3 --wait hv`

const undrainLong = `End the maintenance of a chassis that "ovn-vpc drain" has started.

The gateways that prefer the chassis return to it, which pauses their traffic.
They do not return while a server has drained the chassis because it is
unresponsive, or because another chassis has a better uplink.

The command also ends the hold-down of a chassis that has failed repeatedly.

On a routed network, the agents must report on the chassis that gateways leave, and on
those that they move to.

With --server, the command needs the role admin in all VPCs.`

const undrainExample = `  # Let the gateways return to hv3
  ovn-vpc undrain hv3`

// drainFunc is backend.Drain or backend.Undrain. These are method expressions, so the receiver comes first.
type drainFunc func(b backend, ctx context.Context, chassis string, wait api.Wait) (*api.Result, error)

func (a *app) newDrainCommand() *cobra.Command {
	return a.setUpDrainCommand(backend.Drain, &cobra.Command{
		Use:     "drain CHASSIS",
		Short:   "Move all gateways away from a chassis for maintenance",
		Long:    drainLong,
		Example: drainExample,
	})
}

func (a *app) newUndrainCommand() *cobra.Command {
	return a.setUpDrainCommand(backend.Undrain, &cobra.Command{
		Use:     "undrain CHASSIS",
		Short:   "Let gateways return to a drained chassis",
		Long:    undrainLong,
		Example: undrainExample,
	})
}

// setUpDrainCommand adds the arguments, flags and function that drain and undrain share.
func (a *app) setUpDrainCommand(drainOrUndrain drainFunc, cmd *cobra.Command) *cobra.Command {
	cmd.Args = a.requireArgs(1, 1, "expected CHASSIS")
	cmd.ValidArgsFunction = completeFirstArgs(1, a.completeGatewayChassis)

	var options api.ChangeOptions
	var wait api.Wait
	addDryRunFlag(cmd, &options.DryRun)
	addWaitFlag(cmd, &wait)
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		b, err := a.openBackend(ctx, withLazySouthbound)
		if err != nil {
			return err
		}
		defer b.Close()

		chassis := args[0]
		result, err := drainOrUndrain(withOptions(b, options), ctx, chassis, wait)
		return a.reportResult(result, err)
	})
	return cmd
}

// completeGatewayChassis completes the chassis of all external networks.
func (a *app) completeGatewayChassis(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	var names []string
	for _, o := range a.listObjects(cmd, model.KindExternalNetwork, model.AllVPCs) {
		names = append(names, model.NetworkChassisOf(o.Resource).Chassis...)
	}
	slices.Sort(names)
	return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
}
