//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/agent"
)

const agentLong = `Run the agent that creates interfaces, answers DNS queries and checks uplinks.

The agent runs next to ovn-controller. For each attachment on this chassis that
sets spec.plug, it creates an interface and plugs it into Open vSwitch. It removes
the interface when the attachment is deleted or moved. The agent runs until
SIGTERM and leaves the interfaces in place when it exits.

For each VPC that sets spec.dns.enabled and has guests on this chassis, the agent
runs a resolver. The guests cannot resolve names while the agent is stopped.

On a gateway chassis, the agent checks the uplink to each external network every
second. It reports a failed uplink to OVN, and "ovn-vpc serve" then moves the
gateways to another chassis. If a network allows distributed floating IPs, the
agents of all hypervisors check their uplinks to it.

For a routed external network, the agent keeps a kernel route for each public
address and routed tier that is served on this chassis, and an nftables table that
keeps guests away from the host. Both stay in place when the agent exits.

The agent also records denied packets and counts the hits of rules, for
"ovn-vpc drops" and "ovn-vpc hits". For each VPC that sets spec.logConnections,
it summarizes the connections of the local guests, for "ovn-vpc connections". That
summary is kept in a file in --state-dir.

When a gateway moves to another chassis, the agent makes the local guests send a
packet on each of their outgoing TCP connections. Otherwise a guest that only waits
for data, as during a download, would lose its connection.

In the southbound database, the agent monitors only its own chassis's ports, the
routers of their VPCs, the ports of the VPCs whose resolvers it runs, one port of
each recorded tier, the gateways and the external networks. The address is taken
from --sb, $OVN_SB_DB, or external_ids:ovn-remote in Open vSwitch, in that order.
--timeout applies to each database request. The agent reads a configuration file
only if --config or $OVN_VPC_CONFIG names it.

The server and the CLI read these records and plug errors from the agent's
read-only API. With -p, -c and -C, the API uses mutual TLS on the tunnel address.
Without them, it uses a Unix socket in /run/ovn-vpc (or $OVN_VPC_RUNDIR), which
only root and the group ovn-vpc on this host can open. "--api-listen off" turns
off the API and the recording.

Hooks (spec.plug.postCreateExec and postDeleteExec) run as the agent's user, and
can run only the programs in --allowed-programs.

Plugs of type internal require --allow-internal-plugs. Their prefixes must not
overlap a host route, a tunnel address or a database address.`

const agentExample = `  # Run with the settings of the local ovn-controller
  ovn-vpc agent

  # Only serve external networks, on a gateway chassis without guests
  ovn-vpc agent --services uplinks,routes

  # Allow two programs as hooks
  ovn-vpc agent --allowed-programs /usr/local/bin/guest-up,/usr/local/bin/guest-down

  # Connect with TLS and serve metrics
  ovn-vpc agent --sb ssl:[2001:db8::1]:6642 -p key.pem -c cert.pem -C ca.pem --metrics-listen 127.0.0.1:9476`

const (
	defaultNetnsDir           = "/run/netns"
	defaultStateDir           = "/var/lib/ovn-vpc"
	defaultHookTimeout        = 30 * time.Second
	defaultUplinkRecoveryTime = time.Minute
	// agentGCPercent is below Go's default, so that an agent with the most recorded connections stays under 150 MB.
	agentGCPercent = 75
)

func (a *app) newAgentCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "agent",
		Short:   "Run the agent on a hypervisor",
		Long:    agentLong,
		Example: agentExample,
		Args:    a.requireNoArgs(),
	}
	cmd.AddCommand(a.newAgentStatusCommand())

	var opts agent.Options
	addOVSFlag(cmd, &opts.OVS)
	flags := cmd.Flags()
	flags.StringSliceVar(&opts.Services, "services", agent.ListServices(), "Comma-separated services to run")
	flags.DurationVar(&opts.UplinkRecoveryTime, "uplink-recovery-time", defaultUplinkRecoveryTime,
		"Time for which a failed uplink must work before it is reported as up")
	flags.StringVar(&opts.Host.Bridge, "bridge", "", "Integration bridge (default: external_ids:ovn-bridge in Open vSwitch, or br-int)")
	flags.StringVar(&opts.Host.Chassis, "chassis", "", "Chassis name of this hypervisor (default: the name that ovn-controller uses)")
	flags.StringVar(&opts.NetnsDir, "netns-dir", defaultNetnsDir, "Directory of named network namespaces")
	flags.StringVar(&opts.StateDir, "state-dir", defaultStateDir, "Directory for the recorded connections and the chassis name")
	flags.StringSliceVar(&opts.AllowedPrograms, "allowed-programs", nil,
		"Comma-separated absolute paths of the programs that hooks may run; can be repeated")
	flags.BoolVar(&opts.AllowInternalPlugs, "allow-internal-plugs", false,
		"Allow plugs of type internal, which expose this hypervisor's services to a VPC")
	flags.DurationVar(&opts.HookTimeout, "hook-timeout", defaultHookTimeout, "Time after which a hook is killed")
	metricsAddress := flags.String("metrics-listen", "", "Serve Prometheus metrics at /metrics on this address, such as 127.0.0.1:9476")
	dnsFlags := addDNSLimitFlags(cmd, &opts.DNSLimits)
	var apiFlags agentAPIFlags
	apiFlags.register(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		a.started = true
		a.commandPath = cmd.CommandPath()
		if err := errors.Join(a.flags.validate(), validateAgentOptions(opts), dnsFlags.validate()); err != nil {
			return err
		}
		if err := a.resolveConnection(roleAgent); err != nil {
			return err
		}

		var err error
		if opts.API, err = a.newAgentAPIOptions(apiFlags); err != nil {
			return err
		}
		return a.runAgent(cmd.Context(), opts, *metricsAddress)
	}
	return cmd
}

func addOVSFlag(cmd *cobra.Command, remote *string) {
	cmd.Flags().StringVar(remote, "ovs", "",
		"Open vSwitch database of this hypervisor (default: db.sock in $OVS_RUNDIR or /var/run/openvswitch)")
	registerCompletion(cmd, "ovs", cobra.NoFileCompletions)
}

func validateAgentOptions(opts agent.Options) error {
	services := strings.Join(agent.ListServices(), ", ")
	if len(opts.Services) == 0 {
		return usageErrorf("invalid --services: must list at least one of %s", services)
	}
	for _, service := range opts.Services {
		if !slices.Contains(agent.ListServices(), service) {
			return usageErrorf("invalid --services %q: must be one of %s", service, services)
		}
	}

	if opts.UplinkRecoveryTime <= 0 {
		return usageErrorf("invalid --uplink-recovery-time %s: must be positive", opts.UplinkRecoveryTime)
	}
	for _, program := range opts.AllowedPrograms {
		if !filepath.IsAbs(program) || filepath.Clean(program) != program {
			return usageErrorf(`invalid --allowed-programs %q: must be an absolute path without "." or ".."`, program)
		}
	}
	if opts.HookTimeout <= 0 {
		return usageErrorf("invalid --hook-timeout %s: must be positive", opts.HookTimeout)
	}

	if !filepath.IsAbs(opts.NetnsDir) {
		return usageErrorf("invalid --netns-dir %q: must be an absolute path", opts.NetnsDir)
	}
	if !filepath.IsAbs(opts.StateDir) {
		return usageErrorf("invalid --state-dir %q: must be an absolute path", opts.StateDir)
	}
	return nil
}

func (a *app) runAgent(ctx context.Context, opts agent.Options, metricsAddress string) error {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(agentGCPercent)
	}

	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	opts.OVS = cmp.Or(opts.OVS, a.findDefaultOVS())
	opts.Southbound = a.southboundOptions(nil)
	opts.Northbound = a.northboundOptions(nil).Remotes
	opts.Owner = a.flags.owner
	opts.Timeout = a.flags.timeout
	opts.Registerer = registry
	opts.Now = time.Now
	opts.Log = a.newServiceLogger(outputText)
	opts.Ready = func() { notifyReady(opts.Log) }

	if opts.Host.Chassis == "" {
		chassis, err := agent.ResolveChassisOverride(a.findControllerDirs(), opts.StateDir)
		if err != nil { // a full disk must not stop the guests' DNS
			opts.Log.WarnContext(ctx, "cannot remember the chassis name of ovn-controller", "error", err)
		}
		opts.Host.Chassis = chassis
	}

	service, err := agent.New(opts)
	if err != nil {
		return err
	}
	if metricsAddress == "" {
		return service.Run(ctx)
	}

	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	metrics, err := listenHTTP(ctx, metricsAddress, mux, nil, opts.Log)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	serveErr := make(chan error, 1)
	go func() {
		serveErr <- metrics.serveUntilClosed()
		cancel() // stop the agent rather than run it unmonitored
	}()

	runErr := service.Run(ctx)
	closeErr := metrics.Close()
	return errors.Join(runErr, <-serveErr, closeErr)
}
