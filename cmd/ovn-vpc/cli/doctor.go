package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const doctorLong = `Check the installation, and suggest a fix for each problem.

    databases        both databases are reachable, and the northbound is writable; on
                     a central node, the daily backups work (only a warning)
    clusters         --nb and --sb each name a standalone database, or connected
                     members of one cluster; --sb can also name relays; their
                     certificates last 30 more days (only a warning)
    election-timers  the election timer of each cluster is long enough for the size
                     of the databases (only a warning)
    northd           ovn-northd processes changes (only a warning while it is busy)
    versions         OVN and the storage format are supported, and no ovn-controller
                     is known to be older than ovn-northd; a newer OVN than we know,
                     and its bugs that affect gateways, are only warnings
    security-fixes   no guest can read the memory of ovn-controller (only a warning);
                     skipped if that depends on a patch level that cannot be seen
    chassis          all chassis (hypervisors) respond, share a tunnel type and have
                     ovn-monitor-all=true, and each chassis that a spec names exists
    datapaths        no agent reports that Open vSwitch forwards nothing or has no meters,
                     or that a tunnel is down; the connection tracking tables have room
                     (only a warning)
    bridge-mappings  the chassis of each external network map its physical network
    uplinks          no agent reports a failed uplink, such as a lost carrier, a silent
                     upstream router or a missing default route
    routes           on each routed network, guests cannot reach the tunnel addresses,
                     and each chassis has an agent and the right routes (a prefix that
                     overlaps a network of the host is only a warning)
    drains           no chassis is drained (only a warning)
    gateways         each gateway is active on a chassis that can carry its traffic
    backends         no load balancer sends connections to a backend that cannot
                     serve (only a warning)
    next-hops        each Route has a running next hop, and its virtual IPs have a
                     holder on a working chassis (only a warning)
    agents           each agent that can be asked answers, and has created the
                     interfaces that attachments request with spec.plug (an error in a
                     guest's network namespace is only a warning)
    dns              if a VPC has DNS enabled, each chassis with its guests has an
                     agent; the agent reaches an upstream DNS server (only a warning)
    capacity         the logical switches and routers use less than 80% of OVN's limit,
                     and no bridged network has over 150 gateways (only a warning,
                     unless OVN's limit is exceeded)
    quotas           each tenant has an offering that sets every limit (only a warning)
    pools            no router or port of another tool uses an address in the pools of
                     an external network
    unconfirmed      no change of --confirm-within awaits confirmation, or is still in
                     effect because its rollback has failed (only a warning)
    drift            OVN's rows match the specs; an unmanaged row that can affect
                     traffic is only a warning
    internal-errors  with --server, appears if that server has recovered from a panic
                     since its start (only a warning)

The command repairs nothing. To test ovn-northd and the chassis, it makes a harmless
change (it increments nb_cfg), and waits for them to process the change. Some checks
are skipped without the southbound database (--sb).

If the databases are clustered, list all members in --nb and --sb, because only the
listed members are checked. To check the election timers too, run the command as
root on a central node. It reads the timers from the control sockets in $OVN_RUNDIR
or /var/run/ovn.

With --server, the server runs the checks, and you need the role viewer in all VPCs.
The server looks for drift periodically, so it reports its last result with the age
of that result, and checks again only the VPCs that had drift. If the server has no
complete result, it checks all VPCs. To find newer drift, use "ovn-vpc drift".

The quotas check covers the offerings that are meant for tenants: those that set
limits.vpcs and, with --server, those that a credential names. A server also warns
if the offering of a credential does not exist, or if a credential has the role
editor and no offering.

With --host, the command checks the hypervisor on which it runs instead. Run it as
root. It uses the southbound address and the TLS files of ovn-controller, and does
not need the northbound database. On a central node that is not a hypervisor, it
checks only the firewall.

    bridge           ovs-vswitchd runs the integration bridge, and has created its tunnels
    datapath         ovs-vswitchd forwards packets and has meters; the connection tracking
                     table has room, and BFD is up on the tunnels (only warnings)
    tls              the key and certificate match, are valid, and name the chassis
    chassis          ovn-controller is connected, and has registered this host; on OVN
                     25.03.0, its logical flow cache is off (only a warning)
    monitor-all      ovn-monitor-all is true
    tunnel-mtu       an interface has the tunnel address; it carries the guests' MTU
                     (only a warning)
    uplinks          each mapped bridge works and has carrier
    routes           for a routed network, the host forwards, has default routes and
                     the agent's filter, and its own networks are blocked
    agent            the agent runs if it is needed, and no plug has failed (an error
                     in a guest's network namespace is only a warning)
    interfaces       no two interfaces have the same interface ID (a missing device or
                     attachment, or a wrong MAC, is only a warning)
    firewall         the playbook's nftables table is loaded, if the host has one; it
                     has the tunnel address of each chassis (only a warning)

The exit code is 2 if a check has failed, and otherwise 0, also with warnings.`

const doctorExample = `  # Check the installation
  ovn-vpc doctor

  # Check this hypervisor
  ovn-vpc doctor --host

  # Check the installation through a server, for monitoring
  ovn-vpc --server https://net.example:8443 --token-file token doctor -o json`

func (a *app) newDoctorCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "doctor",
		Short:   "Check the databases, ovn-northd, chassis, gateways and drift",
		Long:    doctorLong,
		Example: doctorExample,
		Args:    a.requireNoArgs(),
	}
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		in, err := a.openInspector()
		if err != nil {
			return err
		}
		defer in.Close()

		report, err := in.Doctor(ctx)
		if err != nil {
			return err
		}
		return a.printDoctorReport(report)
	})
	a.addHostCheck(cmd)
	return cmd
}

// printDoctorReport returns errCheckFailed if the report has a problem.
func (a *app) printDoctorReport(report *api.DoctorReport) error {
	a.printOutput(report, func() { a.printer.PrintDoctorReport(report) })
	if !report.Healthy() {
		return errCheckFailed
	}
	return nil
}

// inspector reports the state of the OVN deployment. localInspector and *client.Client implement it.
type inspector interface {
	Chassis(ctx context.Context) ([]api.Chassis, error)
	Doctor(ctx context.Context) (*api.DoctorReport, error)
	Close()
}

// openInspector is like openBackend, but does not connect yet, because an unreachable database is a
// finding. The caller must close the result.
func (a *app) openInspector() (inspector, error) {
	if a.flags.server != "" {
		a.status.set("waiting for the server")
		c, err := a.newClient()
		if err != nil {
			return nil, err
		}
		return c, nil
	}

	e, closeEngine, err := a.newLazyEngine(a.newLogger())
	return localInspector{Engine: e, closeEngine: closeEngine, runDir: a.findOVNRunDir()}, err
}

// localInspector implements inspector with an in-process engine.
type localInspector struct {
	*engine.Engine
	closeEngine func()
	runDir      string
}

func (in localInspector) Close() { in.closeEngine() }

func (in localInspector) Chassis(ctx context.Context) ([]api.Chassis, error) {
	return in.Prober().ProbeChassis(ctx)
}

func (in localInspector) Doctor(ctx context.Context) (*api.DoctorReport, error) {
	report := doctor.Run(ctx, in.Engine, doctor.Options{RunDir: in.runDir})
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, ctx.Err()
	}
	return report, nil
}
