// Package doctor checks an installation and the OVN deployment below it, and suggests a fix for
// each problem. It repairs nothing.
//
// Start with [Run], which reads the evidence that the checks share and then lists all checks. The other files
// hold the checks, by subject. Whether a chassis, a gateway or a backend works is decided in package health.
// This package adds the advice.
//
// A check writes to a [check.Result]. A finding fails the check, and a warning does not. A check whose evidence
// is missing is skipped.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// connectTimeout limits the first read of each database.
	connectTimeout = 5 * time.Second

	noNorthbound = "the northbound database is not available"
	noSouthbound = "the southbound database is not available (--sb or $OVN_SB_DB)"
	noResources  = "the stored resources cannot be read"
)

// doctor holds what the checks have read. A field is nil if it is not available.
type doctor struct {
	engine     *engine.Engine // without the southbound database if that is unreachable
	databases  []*database
	datapaths  int // the number of logical switches and routers
	registered []sbdb.Chassis

	probed   chan probeResult // receives one value
	liveness *health.Liveness
	chassis  []api.Chassis

	specs    *specs
	specsErr error // why specs is nil although the northbound database is available

	survey *health.Survey
	agents health.Agents
	// unrouted has the gateways whose routes the check "routes" has not all found on their chassis.
	unrouted []model.ID

	options Options
}

// Options has the facts that only the caller knows.
type Options struct {
	// Credentials are those of a server.
	Credentials []Credential
	// DriftPass, if not nil, can replace the comparison of all VPCs.
	DriftPass *DriftPass
	// RunDir is the directory in which to look for the control sockets of the databases. It is optional.
	RunDir string
}

type probeResult struct {
	liveness *health.Liveness
	err      error
}

// Run runs all checks. Errors become findings.
func Run(ctx context.Context, e *engine.Engine, options Options) *api.DoctorReport {
	d := &doctor{engine: e.With(engine.Options{Manager: e.Manager}), options: options}
	awaitMembers := d.askMembers(ctx)
	databases := check.New("databases")
	d.checkDatabases(ctx, databases)
	checkBackup(databases, LatestBackup, e.Now())

	run := func(name string, isPossible bool, step func(context.Context, *check.Result)) api.DoctorCheck {
		c := check.New(name)
		if isPossible {
			progress.Report(ctx, "checking %s", name)
			step(ctx, c)
		} else {
			c.Skip(noNorthbound)
		}
		return c.DoctorCheck
	}

	// If the northbound database is readable, checkDatabases has started the probe. These checks run meanwhile,
	// so that a busy ovn-northd does not use up their time.
	isReadable := d.probed != nil
	capacity := run("capacity", isReadable, d.checkCapacity)
	quotas := run("quotas", isReadable, d.checkQuotas)
	pools := run("pools", isReadable, d.checkPools)
	unconfirmed := run("unconfirmed", isReadable, d.checkUnconfirmed)
	driftCheck := run("drift", isReadable, d.checkDrift)

	awaitMembers()
	if isReadable {
		progress.Report(ctx, "asking the agents")
		d.agents = d.engine.Prober().AskAgents(ctx, sbdb.ConfigsOf(d.registered))
		progress.Report(ctx, "waiting for ovn-northd and the chassis")
		d.awaitProbe(databases)
		d.readSurvey(ctx, databases)
	}

	// The order matters beyond the report: "gateways" uses d.unrouted, which "routes" fills.
	isProbed := d.liveness != nil
	checks := []api.DoctorCheck{
		databases.DoctorCheck,
		run("clusters", true, d.checkClusters), // It can explain why the databases are not readable.
		run("election-timers", isReadable, d.checkElectionTimers),
		run("northd", isProbed, d.checkNorthd),
		run("versions", isProbed, d.checkVersions),
		run("security-fixes", isProbed, d.checkSecurityFixes),
		run("chassis", isProbed, d.checkChassis),
		run("datapaths", isProbed, d.checkDatapaths),
		run("bridge-mappings", isProbed, d.checkBridgeMappings),
		run("uplinks", isProbed, d.withSurvey(checkUplinks)),
		run("routes", isProbed, d.checkRoutes),
		run("drains", isProbed, d.checkDrains),
		run("gateways", isProbed, d.withSurvey(d.checkGateways)),
		run("backends", isProbed, d.withSurvey(checkBackends)),
		run("next-hops", isProbed, d.withSurvey(checkNextHops)),
		run("agents", isProbed, d.checkAgents),
		run("dns", isProbed, d.checkDNS),
		capacity,
		quotas,
		pools,
		unconfirmed,
		driftCheck,
	}

	// An "ok" would be misleading, because this process knows nothing about the panics of other servers.
	if c := run("internal-errors", true, d.checkPanics); c.Status != api.CheckOK {
		checks = append(checks, c)
	}
	return &api.DoctorReport{Checks: checks}
}

// checkPanics reports the panics of the process that runs the checks. It needs no database.
func (d *doctor) checkPanics(_ context.Context, c *check.Result) {
	c.Summary = "ovn-vpc has recovered from a defect"
	fix := fmt.Sprintf("search the server's log for %q, and report the defect; a restart clears this warning", panics.LogMessage)
	for _, task := range panics.ListServerTasks() {
		if count := d.engine.Panics.Count(task); count > 0 {
			c.AddWarning(fix, "internal errors in the task %q since the start: %d", task, count)
		}
	}
}

// checkDatabases reports the databases that cannot be read. If the northbound database is readable, it also
// starts the probe of ovn-northd and the chassis, and reads the resources for the other checks.
func (d *doctor) checkDatabases(ctx context.Context, c *check.Result) {
	e := d.engine
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	datapaths, _, nbErr := e.Capacity(limited)
	cancel()
	d.datapaths = datapaths
	if errors.As(nbErr, new(*api.UninitializedError)) {
		c.AddFinding("run ovn-nbctl init, or start ovn-northd", "%s", nbErr)
	} else if nbErr != nil {
		fix := suggestDatabaseFix(nbErr, "start the database, or correct --nb or $OVN_NB_DB; for a cluster, see the clusters check; "+
			"to check a hypervisor, run ovn-vpc doctor --host there")
		c.AddFinding(fix, "cannot read the northbound database: %s", nbErr)
	}

	if e.SB != nil {
		limited, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		var err error
		if d.registered, err = e.SB.ReadChassis(limited); err != nil {
			fix := suggestDatabaseFix(err, "start the database, or correct --sb or $OVN_SB_DB")
			c.AddFinding(fix, "cannot read the southbound database: %s", err)
			e.SB = nil // only in doctor's own copy of the engine
		}
	}
	if nbErr != nil {
		return
	}

	d.probed = make(chan probeResult, 1)
	go func() {
		var result probeResult
		result.err = e.Panics.Run(e.Log, panics.Probe, func() (err error) {
			result.liveness, err = e.Prober().Probe(ctx)
			return err
		})
		d.probed <- result
	}()

	progress.Report(ctx, "reading the resources")
	d.specsErr = e.ReadAll(ctx, func(graph *model.Graph) { d.specs = extractSpecs(graph, e.NB.SchemaVersion()) })
}

// suggestDatabaseFix returns usualFix, unless the process may not open the database's socket or a TLS file.
func suggestDatabaseFix(err error, usualFix string) string {
	if strings.Contains(err.Error(), syscall.EACCES.Error()) { // nbdb joins the errors of its remotes as text
		return "run the command as root, for example with sudo; for a server, see Databases on the same host in docs/reference/server.md"
	}
	return usualFix
}

// awaitProbe completes the check of the databases with the result of the probe.
func (d *doctor) awaitProbe(c *check.Result) {
	result := <-d.probed
	if result.err != nil {
		c.AddFinding("check the logs of the databases, or increase --timeout", "%s", result.err)
		return
	}
	d.liveness = result.liveness

	// With a cluster, an ovn-northd that cannot reach the leader looks busy. Check whether the size explains its delay.
	hasLeaders := len(d.listClusters()) > 0
	if size, isKnown := d.estimateSize(); isKnown && hasLeaders && d.liveness.Northd.IsBehind() {
		d.liveness.SetNorthd(d.engine.ProbeLimits.ReviseNorthd(d.liveness.Northd, size), d.engine.Now())
	}

	if d.liveness.ReadOnly != nil {
		c.AddFinding("connect to the active server, and check its disk space and the client's role",
			"the northbound database is not writable: %s", d.liveness.ReadOnly)
	}

	c.Summary = "northbound schema " + d.engine.NB.SchemaVersion()
	if d.engine.SB != nil {
		c.Summary += ", southbound reachable"
		d.chassis = []api.Chassis{} // nil would mean that the chassis are unknown
	}
	for _, chassis := range d.registered {
		if chassis.Config["is-remote"] != "true" { // belongs to another availability zone
			d.chassis = append(d.chassis, d.liveness.Describe(chassis))
		}
	}
}

func (d *doctor) estimateSize() (size health.Size, isKnown bool) {
	if d.specs == nil {
		return 0, false
	}
	return health.EstimateSize(d.specs.resources, d.datapaths), true
}

func (d *doctor) checkNorthd(_ context.Context, c *check.Result) {
	switch northd := d.liveness.Northd; {
	case northd.State == health.NorthdFailed:
		fix := "start or resume ovn-northd, and check in its log that it stays connected to both databases"
		if len(d.listClusters()) > 0 {
			fix += "; ovn-northd must reach the leader of each cluster, so list all members in --ovn-northd-nb-db and --ovn-northd-sb-db of ovn-ctl"
		}
		c.AddFinding(fix, "%s", northd.Reason)
	case northd.State == health.NorthdBusy:
		c.AddWarning("run the command again later; changes take effect when ovn-northd has caught up", "%s", northd.Reason)
	case d.liveness.ReadOnly != nil:
		c.Skip("the northbound database is not writable")
	default:
		c.Summary = "ovn-northd processes changes"
	}
}

func (d *doctor) checkCapacity(ctx context.Context, c *check.Result) {
	used, limit, err := d.engine.Capacity(ctx)
	if err != nil {
		c.AddFinding("check the northbound database, or increase --timeout", "cannot count the datapaths: %s", err)
		return
	}

	c.Summary = fmt.Sprintf("%d of at most %d logical switches and routers", used, limit)
	if plan.IsNearLimit(used, limit) {
		report := c.AddWarning // tenants may create tiers up to the limit
		if used > limit {
			report = c.AddFinding
		}
		report("delete unused tiers and VPCs, or move all hypervisors from VXLAN to Geneve",
			"%d of the %d tunnel keys for logical switches and routers are in use", used, limit)
	}

	if d.specs != nil {
		d.checkGatewayLoad(c)
	}
}
