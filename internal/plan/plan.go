package plan

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Mutation creates, replaces or deletes one resource.
type Mutation struct {
	ID model.ID
	// Resource is the new version as the user wrote it, or nil for a deletion.
	Resource *model.Resource
	// Cascade also deletes the users of a deleted resource.
	Cascade bool
	// MustExist makes the deletion of a resource without record and rows an *api.NotFoundError.
	MustExist bool
	// Pruned marks the deletion of a resource that the user has not named, in a prune or a cascading rollback.
	// It also marks a move that a rollback undoes.
	Pruned bool
	// Adopt makes the manager of an apply list the resource, even if it exists. See model.Resource.Apply.
	Adopt bool
	// SkipRepair leaves rows unread unless their translation changes.
	SkipRepair bool
	// Authorizer restricts this mutation. It may be nil.
	Authorizer Authorizer
}

// Authorizer applies a caller's defaults and permissions. The transaction has preconditions
// on the stored state that the Authorizer sees, so a concurrent write cannot invalidate its
// decision. Its methods must not modify their arguments.
type Authorizer interface {
	// Default returns after with the caller's defaults. before is nil for a new resource.
	Default(before, after *model.Resource) *model.Resource
	// Authorize returns an error with diag.CodeForbidden for each forbidden part of
	// a change. before is nil for a creation, after for a deletion. They are equal
	// if only the resource's rows change. before has no Spec if its record is lost or corrupt.
	Authorize(before, after *model.Resource) diag.Diagnostics
	// AuthorizeRefs is like Authorize for the references of r to Shared resources.
	AuthorizeRefs(stored model.View, r *model.Resource) diag.Diagnostics
	// AuthorizeReuse is like Authorize for a claim of r whose value is in quarantine.
	AuthorizeReuse(desired model.View, r *model.Resource, c model.Claim, release model.Release) diag.Diagnostics
	// CanView reports whether a plan may reveal the resources of a VPC.
	CanView(vpc string) bool
}

// Gate inspects the changes that affect one VPC, including those of its peers, and may add to its
// plan. Reads through the views become preconditions. If the context ends, a gate may stop early, and planning fails.
type Gate func(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID) diag.Diagnostics

// RollbackGate inspects the Runtime resources that a plan writes or deletes while the VPC's structure is provisional.
// without and with are the states that a rollback would leave, without and with those writes. during is the state
// after the plan. As for a Gate, reads through the views become preconditions.
type RollbackGate func(ctx context.Context, vpc string, without, with, during model.View, written []model.ID) diag.Diagnostics

// Mode says what the caller does with a plan.
type Mode int

const (
	// ModeCommit is for a plan that is committed at once.
	ModeCommit Mode = iota
	// ModeDryRun is for a plan that is discarded. It is rejected for the same reasons as in ModeCommit.
	ModeDryRun
	// ModePreview is for a plan that a user receives:
	//
	//   - The errors that the user can override or wait out are only warnings.
	//   - The transactions that depend on a VPC which the user may not view are left out.
	ModePreview
)

// Request describes one planning attempt.
type Request struct {
	Mode      Mode
	Mutations []Mutation
	// Unlisted has resources without a mutation, which stay although the files of Manager no longer list them.
	Unlisted []model.ID
	// Scopes adds VPCs that have no mutation.
	Scopes []string

	// Authorizers restrict the changes that follow from the mutations. Elements may be nil.
	Authorizers  []Authorizer
	Gate         Gate         // may be nil
	RollbackGate RollbackGate // may be nil
	// Report, if not nil, is called like Gate, but only informs: its reads are not preconditions.
	Report func(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID)
	// OnWithdrawal, if not nil, is called for each VPC that ends a link, even if planning then meets a conflict.
	OnWithdrawal func(vpc string)
	// ReadChassis returns the hostname of each chassis by name, or false if they are unknown. FindUnmapped returns those
	// of the chassis that have no bridge mapping for a physical network. Both serve warnings, and may be nil.
	ReadChassis  func() (map[string]string, bool)
	FindUnmapped func(physicalNetwork string, chassis []string) []string

	// OperationID is random, and the same in all attempts of an operation.
	OperationID string
	Operation   api.Operation
	Manager     string
	Now         time.Time
	// IsManagerUnknown is set for the analysis of files that any manager may apply later.
	IsManagerUnknown bool
	// User and Message are recorded in the history.
	User, Message string
	// RollbackTo is the state that a rollback restores.
	RollbackTo *int
	// Dropped lists the resources that a rollback cannot restore. They are reported, and recorded in the history.
	Dropped []history.Dropped
	// ConfirmWithin makes structural changes provisional if it is not zero.
	ConfirmWithin time.Duration
	// EndPending ends the wait for confirmation in the request's VPCs.
	EndPending bool

	// Batched is set if the mutations come from several callers. Each resource then has its own warnings.
	Batched bool
	// OverrideExpectations turns the gate's diag.CodeExpectation errors into warnings.
	OverrideExpectations bool
	// OverwriteCorrupt allows overwriting and deleting corrupt records.
	OverwriteCorrupt bool
	// ApprovePrune turns diag.CodeProtected errors into warnings.
	ApprovePrune bool

	// Salt varies the allocated addresses, so that two writers that have collided choose different ones next time.
	Salt uint64
	// Checks selects the reads that serve only to explain a failure in advance.
	Checks Checks
	// MaxSize, unless it is UnlimitedSize, bounds the memory of a plan for many VPCs. The plan fails if the VPCs
	// before its last one change more resources and rows. One VPC always fits, because its change cannot be split.
	MaxSize int
}

// UnlimitedSize disables Request.MaxSize.
const UnlimitedSize = 0

// Checks are optional reads. Without them the database still rejects a duplicate or a
// dangling reference, but unmanaged ports do not count towards the port limit.
type Checks struct {
	// Claims looks for claim rows that the snapshot does not explain.
	Claims bool
	// Tables scans for duplicate names even in tables with a unique index, and
	// counts the ports of a switch even if it seems far from full.
	Tables bool
	// Referrers scans for unmanaged rows that refer to deleted ones.
	Referrers bool
}

// Plan is the result of Build.
type Plan struct {
	api.Plan
	// Stored is the snapshot's graph, and Desired is that graph after the plan.
	Stored, Desired *model.Graph
	// Global is the NB_Global row as read during planning. It is nil if no OVN rows were compared, as in a drain.
	Global *nbdb.NBGlobal
	// Unconfirmed lists the provisional changes that the plan starts.
	Unconfirmed []api.Unconfirmed
}

// NewEmpty returns a plan that changes nothing.
func NewEmpty(snap *store.Snapshot) *Plan {
	return &Plan{Plan: api.Plan{VPCs: []api.VPCPlan{}}, Stored: snap.Graph, Desired: snap.Graph.Clone()}
}

// ErrNeedFull means that the records do not show which rows exist. Plan again
// with a full snapshot, which also repairs all drift in the request's VPCs.
var ErrNeedFull = errors.New("planning needs a full snapshot")

// planner holds the state of one call of Build that all scopes share. The work is divided as follows:
//
//	planner              one for each request: resolves the mutations, and orders the commits
//	  commitGroup        one for each set of scopes that commit together: builds the transactions
//	    scopePlanner     one for each scope: translates, reads and compares
//	      change         one for each affected resource
type planner struct {
	request *Request
	db      nbdb.Database
	snap    *store.Snapshot
	plan    *Plan

	mutations map[model.ID]*Mutation
	scopes    map[string]*scopePlanner
	changes   map[model.ID]*change // of all scopes
	inputs    []*model.Resource    // the written resources, with their allocated values
	size      int                  // the changed resources and rows of the scopes so far; see Request.MaxSize
	reversed  bool                 // the scopes commit in reverse order; see chooseCommitOrder

	unreadable       []model.ID // the resources whose records stay lost or corrupt after the plan
	isRejectedByGate bool       // Request.Gate has returned an error

	// These save scans in the search for duplicate names (names.go). The first key of each is a table.
	names       map[string]map[string][]nbdb.Row // all rows of the table, by name
	usedNames   map[string]map[string]bool       // all names in the table
	nameLookups map[string]int                   // how many names were looked up so far

	// inserted holds the Shared rows that the plan inserts, and unlinked the edges that it removes,
	// for the checks of the scopes that commit later.
	inserted map[string]*change
	unlinked map[nbdb.Edge]bool

	labeledRows *nbdb.State // of all scopes of a full snapshot
	// sharedRows holds the UUIDs of the Shared rows of a full snapshot, and sharedEdges their edges by target.
	sharedRows  map[string]bool
	sharedEdges map[string][]nbdb.Edge
}

// scopePlanner plans the transactions of one scope: a VPC, or the Shared resources.
type scopePlanner struct {
	// planner has the state that all scopes share. request and snap are the same as its fields.
	planner *planner
	request *Request
	snap    *store.Snapshot

	scope string
	// before shows the stored resources, and after the desired ones. Both note their reads in
	// reads, from which the preconditions of the transaction follow.
	reads         *store.ReadSet
	before, after model.View

	affected    []*change
	dependents  []*model.Resource // to validate here, even if another scope writes them
	invalidated []model.Ref       // lists of referrers; concurrent plans that have read one must fail
	result      api.VPCPlan
	overridden  []string // the names of the overridden expectations
	consentFix  string   // set if a Peering waits for new consent; see warnAboutMissingConsent

	group        *commitGroup
	changedPeers []*scopePlanner // whose changes alter their link to this scope
	cause        *model.Resource // the peer's resource that added the scope; see isRequested
	repairsAll   bool            // all of the scope's rows are compared, using a full snapshot
	isUpgrade    bool            // repairsAll is set, and the VPC is outdated; see upgrade.go

	// rows holds the rows that were read. labeled and claimRows are set only with repairsAll.
	rows      *nbdb.State
	labeled   []nbdb.Row            // the rows whose external_ids name this scope
	claimRows map[model.ID][]string // the keys of the stored claims, by holder

	// kept holds the resources whose rows are left alone, with the reason.
	kept    map[model.ID]error
	orphans []nbdb.Row // the rows of resources without a readable record
}

// change is the effect of a plan on one resource.
//
// It has three fragments. The transaction turns have into want, and old tells why they differ:
//
//	old differs from want   the request changes the rows
//	old differs from have   the rows have drifted
type change struct {
	id            model.ID
	before, after *model.Resource // nil if there is no readable record
	modified      bool            // the resource changes; see also changesOwnership
	// followsRuntime is set if the record changes only because the Runtime resources that it names are deleted or moved:
	// it loses weak references, or probes another tier. That is always allowed, and has no revision.
	followsRuntime bool
	// followsMembers is set if the record changes only because the members of its backend group do. That has no
	// revision either, and the gates check the members instead.
	followsMembers bool
	move           *model.Move // set if the revision records it; see recordMoves
	repair         bool        // all rows are compared with the database

	old, want nbdb.Fragment // the translations of before and after
	have      nbdb.Fragment // the rows and edges in the database

	// missingClaims and surplusClaims are keys of claim rows.
	missingClaims, surplusClaims []string
	action                       api.Action
}

// actionNone is the action of a resource whose record and rows stay as they are.
const actionNone api.Action = ""

// Build plans a request. The snapshot must include the scopes of the request.
//
// A rejected request is an *api.InvalidError, *api.ConflictError, *api.CorruptError,
// *api.NotFoundError or *api.FormatError. An *nbdb.ConflictError means that the
// snapshot is out of date. See also ErrNeedFull.
func Build(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r Request) (*Plan, error) {
	if err := snap.CheckWritable(); err != nil {
		return nil, err
	}

	p, err := resolveMutations(ctx, db, snap, r)
	if err == nil {
		p.reportWithdrawals()
		err = p.planScopes(ctx)
	}
	if err != nil {
		return nil, p.redactError(p.confirmRejection(ctx, err))
	}

	p.redactPlan()
	return p.plan, nil
}

// Preview returns the state after a request, with warnings. It reads no OVN rows and runs no gate.
func Preview(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r Request) (*model.Graph, diag.Diagnostics, error) {
	p, err := resolveMutations(ctx, db, snap, r)
	return p.plan.Desired, p.plan.Diagnostics, err
}

func newPlanner(db nbdb.Database, snap *store.Snapshot, r Request) *planner {
	p := &planner{
		request:     &r,
		db:          db,
		snap:        snap,
		plan:        NewEmpty(snap),
		mutations:   map[model.ID]*Mutation{},
		scopes:      map[string]*scopePlanner{},
		changes:     map[model.ID]*change{},
		names:       map[string]map[string][]nbdb.Row{},
		usedNames:   map[string]map[string]bool{},
		nameLookups: map[string]int{},
		inserted:    map[string]*change{},
		unlinked:    map[nbdb.Edge]bool{},
	}

	for i, m := range r.Mutations {
		p.mutations[m.ID] = &r.Mutations[i]
	}
	for _, scope := range r.Scopes {
		p.scopeFor(scope)
	}
	return p
}

// scopeFor returns the planner of a scope. A new scope starts in a commit group of its own.
func (p *planner) scopeFor(scope string) *scopePlanner {
	if sp := p.scopes[scope]; sp != nil {
		return sp
	}

	reads := p.snap.NewReadSet()
	reads.IsForeign = p.isForeign
	sp := &scopePlanner{
		planner:   p,
		request:   p.request,
		snap:      p.snap,
		scope:     scope,
		reads:     reads,
		before:    reads.View(p.snap.Graph),
		after:     reads.View(p.plan.Desired),
		result:    api.VPCPlan{VPC: scope},
		claimRows: map[model.ID][]string{},
		kept:      map[model.ID]error{},
	}
	sp.group = &commitGroup{planner: p, scopes: []*scopePlanner{sp}}
	p.scopes[scope] = sp
	return sp
}

// planScopes turns the validated desired state into transactions, one commit group after the other.
func (p *planner) planScopes(ctx context.Context) error {
	p.markFormerMembers()
	if err := p.chooseCommitOrder(ctx); err != nil {
		return err
	}

	// The transactions of the first groups must not hide a concurrent write from the preconditions of later ones.
	writer := p.snap.NewWriter(p.request.Now)
	groups := p.sortedGroups()
	for _, sp := range p.scopes {
		if sp.group != groups[0] {
			writer.ExpectPreconditions(sp.reads)
		}
	}

	planned := 0
	total := countVPCs(p.sortedScopes())
	for _, g := range groups {
		progress.ReportVPCs(ctx, "planning", planned, total)
		planned += countVPCs(g.scopes)

		if err := p.checkSizeBefore(g); err != nil {
			return err
		}
		if err := g.compareRows(ctx); err != nil {
			return err
		}
		for _, sp := range g.scopes {
			sp.warnAboutKept()
			sp.warnAboutUnreadableUsers()
		}

		if err := g.yieldToWithdrawals(); err != nil {
			return err
		}
		if err := g.buildTransactions(ctx, writer); err != nil {
			return err
		}
	}

	// The remaining checks concern the plan as a whole.
	if _, err := p.selectRows(ctx, nil); err != nil { // reads Global if no other read has
		return err
	}
	p.report(model.CheckMonitorMAC(p.inputs, p.plan.Global.Options["svc_monitor_mac"])...)
	if err := p.checkDatapaths(ctx); err != nil {
		return err
	}
	if err := p.warnAboutDisruptions(ctx); err != nil {
		return err
	}
	return api.Invalid(p.plan.Diagnostics)
}

// checkSizeBefore returns an error if the plan is too large to add the VPCs of a group.
func (p *planner) checkSizeBefore(g *commitGroup) error {
	limit := p.request.MaxSize
	if limit == UnlimitedSize || p.size <= limit || countVPCs(g.scopes) == 0 {
		return nil
	}

	p.report(diag.Diagnostic{
		Severity: diag.LevelError, Code: diag.CodeLimit, Fatal: true,
		Problem: fmt.Sprintf("the request changes more than %d resources and rows in several VPCs", limit),
		Fix:     "apply the VPCs separately",
	})
	return api.Invalid(p.plan.Diagnostics)
}

func countVPCs(scopes []*scopePlanner) (count int) {
	for _, sp := range scopes {
		if sp.scope != model.SharedScope {
			count++
		}
	}
	return count
}

func (p *planner) report(found ...diag.Diagnostic) {
	p.plan.Diagnostics = append(p.plan.Diagnostics, found...)
}

// confirmRejection returns a conflict instead of err if the snapshot is out of date, so that the caller plans again.
// Rows are read after the snapshot, so a concurrent change can look like corruption:
//
//  1. Alice takes a snapshot, in order to attach a guest to the tier "web".
//  2. Bob deletes that tier.
//  3. Alice reads the rows, and finds no switch for a tier that her snapshot still has.
func (p *planner) confirmRejection(ctx context.Context, err error) error {
	// A gate reads only the snapshot, so its verdict is sound. It may have read every member
	// of a busy VPC, so that the snapshot would be out of date after every attempt.
	if p.isRejectedByGate && errors.As(err, new(*api.InvalidError)) {
		return err
	}

	rejected := errors.Is(err, ErrNeedFull) || errors.As(err, new(*api.InvalidError)) || errors.As(err, new(*api.CorruptError))
	hasReadRows := p.plan.Global != nil || len(p.snap.ClaimRows()) > 0
	if !rejected || !hasReadRows || p.snap.Incomplete() {
		return err
	}

	for _, sp := range p.scopes {
		for _, c := range sp.affected {
			if c.modified || c.changesOwnership() || p.mutations[c.id] != nil {
				sp.reads.AddRecord(c.id)
			}
		}
		if stale := sp.reads.Verify(ctx); stale != nil {
			return stale
		}
	}
	return err
}
