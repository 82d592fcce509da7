//go:build linux

package cli

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/routes"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/uplink"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const agentStatusLong = `List the attachments that the agent manages on this hypervisor, including failed
and recently unplugged ones. Also list the uplinks that the agent checks, and the
routes of a routed network.

The status is read from the local Open vSwitch database, so the agent does not
have to be running. Routes are read from the kernel and compared with the
southbound database. JSON and YAML output also include the last output of hooks.`

const agentStatusExample = `  # List the attachments on this hypervisor
  ovn-vpc agent status

  # Include hook output
  ovn-vpc agent status -o json`

// hostRoutesTimeout limits the wait for the southbound database.
const hostRoutesTimeout = 5 * time.Second

func (a *app) newAgentStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the state of the attachments, uplinks and routes on this hypervisor",
		Long:    agentStatusLong,
		Example: agentStatusExample,
		Args:    a.requireNoArgs(),
	}

	var remote string
	addOVSFlag(cmd, &remote)
	a.addOutputFlag(cmd, outputTable, outputJSON, outputYAML)

	cmd.RunE = a.runOffline(func(ctx context.Context, _ []string) error {
		if err := a.resolveConnection(roleAgent); err != nil {
			return err
		}

		remote = cmp.Or(remote, a.findDefaultOVS())
		c, err := nbdb.Dial(ctx, nbdb.Options{Remotes: remote, Database: nbdb.OpenVSwitch, Logger: a.newLogger()})
		if err != nil {
			return err
		}
		defer c.Close()
		vswitch, err := vswitchdb.OpenVSwitch{Client: c}.ReadVSwitch(ctx)
		if err != nil {
			return err
		}

		chassis, _ := a.findControllerDirs().FindChassisOverride()
		overrides := vswitchdb.Host{Chassis: chassis}
		statuses := plug.ListStatus(vswitch, a.flags.owner)
		uplinks := uplink.ListStatus(vswitch.ExternalIDs, overrides)
		hostRoutes := a.readHostRoutes(ctx, vswitchdb.OpenVSwitch{Client: c}, overrides)

		switch a.output {
		case outputYAML:
			var documents []any
			for _, status := range statuses {
				documents = append(documents, status)
			}
			for _, status := range uplinks {
				documents = append(documents, status)
			}
			for _, route := range hostRoutes {
				documents = append(documents, route)
			}
			return manifest.EncodeYAML(a.printer.Out, documents...)
		case outputJSON:
			a.printer.PrintJSON(map[string]any{"items": statuses, "uplinks": uplinks, "routes": hostRoutes})
		default:
			a.printer.PrintAgentStatus(statuses)
			a.printer.PrintUplinkStatus(uplinks)
			a.printer.PrintAgentRoutes(hostRoutes)
		}
		return nil
	})
	return cmd
}

// readHostRoutes returns this host's routes for routed networks. It only warns about an error, because
// the rest of the status must not depend on the southbound database.
func (a *app) readHostRoutes(ctx context.Context, vswitch vswitchdb.OpenVSwitch, overrides vswitchdb.Host) []api.AgentRoute {
	ctx, cancel := context.WithTimeout(ctx, hostRoutesTimeout)
	defer cancel()

	found, err := routes.ReadStatus(ctx, vswitch, overrides, a.southboundOptions(nil), a.flags.owner)
	if err != nil {
		a.printer.Noticef("warning: cannot check the routes: %s", err)
	}
	return append([]api.AgentRoute{}, found...) // JSON has a list, not null
}
