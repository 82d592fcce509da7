package engine

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Engine manages the resources of one installation in one northbound database.
// Set its fields before use. Its methods are safe for concurrent use, also with
// engines in other processes.
type Engine struct {
	NB    nbdb.Database
	SB    Southbound // optional
	Owner string     // the name of the installation, with which all of its rows are labeled
	// HasLostSB is set if SB is nil because the connection to that database has failed.
	HasLostSB bool

	// Agents is the client for the agents on the hypervisors. The zero value asks only those that use plain HTTP.
	Agents agentclient.Client
	// LatestAgents is optional. It has the agents' latest answers, so that a read of a status need not ask them.
	LatestAgents *probe.LatestAgents

	// Cache is optional. It serves reads while Watch is running.
	Cache *store.Cache

	Observer Observer // optional
	Panics   *panics.Recoverer
	Log      *slog.Logger
	Now      func() time.Time
	// Rand varies the allocated addresses after a conflict.
	Rand func() uint64
	// ProbeLimits are the times after which ovn-northd or a chassis is late.
	ProbeLimits health.Limits

	Options

	// queues has the calls of Edit that wait for their turn.
	queues *queues
	// northdTimeout limits a wait for OVN that the caller has not asked for.
	northdTimeout time.Duration
}

// Options are the settings that can differ between callers.
type Options struct {
	// Manager is recorded as the creator of resources and the author of changes.
	Manager string
	// User is the person or program that the history names.
	User string
	// Request identifies the caller's request in the audit trail.
	Request auditlog.Request
	api.ChangeOptions

	// Authorizer restricts the caller's changes; nil allows all. Drift bypasses
	// it, so authorize that call as a whole.
	Authorizer plan.Authorizer

	// HideHosts omits the warnings about the configuration of hosts, for a caller who may not list the chassis.
	HideHosts bool
	// OmitShared makes the export of a VPC omit its offering and external networks, for a tenant, who could not apply them.
	OmitShared bool
	// SkipAgents makes Get omit what only the agents know, so that it does not wait for an agent.
	SkipAgents bool
	// SkipQuotas makes Get omit the quotas of a VPC. Without a cache, counting them can read the records of all VPCs.
	SkipQuotas bool

	// MaxPlanSize is the plan.Request.MaxSize of an apply and of its plan.
	MaxPlanSize int

	// OverrideExpectations allows changes that break expectations.
	OverrideExpectations bool
	// OverwriteCorrupt allows overwriting and deleting corrupt records.
	OverwriteCorrupt bool

	// ConfirmWithin, if not zero, is the time after which the structural changes
	// of Apply are rolled back unless Confirm is called.
	ConfirmWithin time.Duration
	// AwaitsChassis requests the WaitScope of results, for a caller that calls Await with api.WaitHV.
	AwaitsChassis bool
	// Skipped, if not nil, is called for each corrupt record that Get omits.
	Skipped func(vpc string, d diag.Diagnostic)
}

// Southbound provides the status that only the southbound database has.
type Southbound interface {
	probe.Southbound
	nbdb.Cluster
	ReadHintedFlows(ctx context.Context, hints, switches []string) ([]sbdb.HintedFlow, error)
	FindDatapaths(ctx context.Context, names []string) (map[string]string, error)
	ListGuestChassis(ctx context.Context, vpcs []string) ([]string, error)
	ReadGatewayBindings(ctx context.Context) (map[string]sbdb.Binding, error)
	ReadHostnames(ctx context.Context) (map[string]string, error)
	RunMirror(ctx context.Context, m *sbdb.Mirror) error
	UpdateServiceMonitors(ctx context.Context, updates []sbdb.MonitorUpdate) error
}

// New returns an engine for an installation.
func New(nb nbdb.Database, owner, manager string) *Engine {
	return &Engine{
		NB:            nb,
		Owner:         owner,
		Options:       Options{Manager: manager},
		Now:           time.Now,
		Rand:          rand.Uint64,
		Panics:        &panics.Recoverer{},
		Log:           slog.New(slog.DiscardHandler),
		queues:        &queues{waiting: map[queueKey][]*queuedEdit{}},
		northdTimeout: 15 * time.Second,
		ProbeLimits:   health.Limits{Response: 5 * time.Second, Busy: 2 * time.Minute, MinBusy: 10 * time.Second},
	}
}

// With returns an engine with other options that shares everything else.
func (e *Engine) With(o Options) *Engine {
	other := *e
	other.Options = o
	return &other
}

// Prober returns a prober for the engine's databases.
func (e *Engine) Prober() *probe.Prober {
	return &probe.Prober{
		NB:     e.NB,
		SB:     e.SB,
		Store:  e.store(),
		Agents: &e.Agents,
		Latest: e.LatestAgents,
		Owner:  e.Owner,
		Limits: e.ProbeLimits,

		HasLostSB: e.HasLostSB,
		Log:       e.Log,
		Now:       e.Now,
	}
}

// Analyzer returns an analyzer for the engine's resources.
func (e *Engine) Analyzer() *analysis.Analyzer {
	a := &analysis.Analyzer{Source: e, NB: e.NB, Owner: e.Owner, CanView: e.canView}
	if e.SB != nil {
		a.CheckSouthbound = e.Prober().CheckSouthbound
	}
	return a
}

func (e *Engine) canView(vpc string) bool { return e.Authorizer == nil || e.Authorizer.CanView(vpc) }

// Capacity returns the number of switches and routers of all owners, and OVN's limit for it.
func (e *Engine) Capacity(ctx context.Context) (used, limit int, err error) {
	return plan.Capacity(ctx, e.store())
}

// ReadUnmanagedAddresses returns the addresses that the routers and guests of other tools use on a segment.
func (e *Engine) ReadUnmanagedAddresses(ctx context.Context, segment model.Segment) (model.UnmanagedAddresses, error) {
	return e.store().ReadUnmanagedAddresses(ctx, segment)
}

// CheckReadable returns an error if the database cannot be read, or has a storage format that this version does not know.
func (e *Engine) CheckReadable(ctx context.Context) error {
	return e.store().Read(ctx, store.Selection{}, (*store.Snapshot).CheckKnown)
}

func (e *Engine) store() store.Store { return store.Store{DB: e.NB, Owner: e.Owner, Cache: e.Cache} }

// hasErrorType reports whether an error in err's tree has the type T.
func hasErrorType[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

// EmptyDatabase is a read-only nbdb.Database without resources, for analyzing files offline.
type EmptyDatabase struct{}

var errNoDatabase = errors.New("there is no database")

// Select finds only the NB_Global row.
func (EmptyDatabase) Select(_ context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	results := make([][]nbdb.Row, len(queries))
	for i, q := range queries {
		if q.Table == nbdb.NBGlobalTable {
			results[i] = []nbdb.Row{&nbdb.NBGlobal{}}
		}
	}
	return results, nil
}

// Commit fails.
func (EmptyDatabase) Commit(context.Context, txn.Transaction, bool) (int, error) {
	return 0, errNoDatabase
}

// WaitCfg fails.
func (EmptyDatabase) WaitCfg(context.Context, string, int) error { return errNoDatabase }

// Monitor fails.
func (EmptyDatabase) Monitor(context.Context, nbdb.Handler, ...nbdb.Query) error {
	return errNoDatabase
}

// SchemaVersion returns "".
func (EmptyDatabase) SchemaVersion() string { return "" }

// AwaitsElection returns false.
func (EmptyDatabase) AwaitsElection() bool { return false }

// ReadMembers returns no members.
func (EmptyDatabase) ReadMembers(context.Context) []nbdb.Member { return nil }

// LeaderChanges returns 0.
func (EmptyDatabase) LeaderChanges() int { return 0 }
