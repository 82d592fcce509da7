package provider

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// separateSuffix ends the manager of every resource that the provider creates outside of an ovnvpc_vpc. An import
// of the VPC can thus tell a separate expectation from a member, and leave it out.
const separateSuffix = ":separate"

// managerPrefix starts the manager of every resource that the provider creates.
const managerPrefix = "opentofu-"

// noManager is the manager of requests that write nothing.
const noManager = ""

// session holds the connection to the server, and the changes that one run of OpenTofu has planned so far.
type session struct {
	client  *client.Client // nil until the provider is configured
	options client.Options
	timeout time.Duration

	// OpenTofu plans a resource after those that it refers to, so a preview can take their changes into account.
	mu            sync.Mutex
	plannedShared map[model.ID]*model.Resource
	changed       map[model.ID]bool
	changedScopes map[string]bool
	// plans has the latest result of ModifyPlan for each resource.
	plans map[model.ID]plannedChange
	// fates says for each resource whether the plans so far keep or delete it.
	fates map[model.ID]fate

	// read has the IDs of the resources that Read was called for.
	read sync.Map
	// suspended has the IDs of the attachments that Read has found suspended.
	suspended sync.Map
	// updates has a *vpcUpdate for the ID of each VPC that this run updates.
	updates sync.Map
	// deleted has the IDs of the resources and members that this run has started to delete.
	deleted sync.Map
	// unpreviewed has the kinds for which a warning has said that unknown values prevent a preview.
	unpreviewed sync.Map
}

func newSession() *session {
	return &session{
		plannedShared: map[model.ID]*model.Resource{},
		changed:       map[model.ID]bool{},
		changedScopes: map[string]bool{},
		plans:         map[model.ID]plannedChange{},
		fates:         map[model.ID]fate{},
	}
}

// newManager returns a random manager for a new resource. The server stores it, so the provider can later tell
// its own resource from another with the same name.
func newManager(kind model.Kind) string {
	manager := managerPrefix + strings.ToLower(rand.Text()[:12])
	if kind != model.KindVPC {
		manager += separateSuffix
	}
	return manager
}

// retry calls attempt until it succeeds, fails for a lasting reason, or the timeout has passed. The
// client that attempt receives writes as the given manager.
//
// If the user interrupts OpenTofu, the running attempt may finish, so that its result reaches the state.
func (s *session) retry(ctx context.Context, manager string, attempt func(context.Context, *client.Client) error) error {
	options := s.options
	options.Manager = manager
	c, err := client.New(options)
	if err != nil {
		return err
	}
	defer c.Close()

	// Both contexts end at the deadline, but an interrupt ends only ctx, and with it the wait between attempts.
	deadline := time.Now().Add(s.timeout)
	attemptCtx, cancelAttempt := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer cancelAttempt()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	delays := backoff.NewExponentialBackOff(backoff.WithInitialInterval(200*time.Millisecond), backoff.WithMaxInterval(5*time.Second),
		backoff.WithMaxElapsedTime(0))
	for {
		err := attempt(attemptCtx, c)
		if err == nil || !isTransient(err) {
			return err
		}
		if !sleep.For(ctx, delays.NextBackOff()) {
			return err
		}
	}
}

// isTransient is true for a lost response, a conflict with another writer, a limit, and an unavailable server.
func isTransient(err error) bool {
	switch {
	case errors.As(err, new(*ownershipError)), errors.Is(err, errStalePlan):
		return false
	case errors.As(err, new(*client.UnknownOutcomeError)), client.IsAlreadyExists(err): // the next attempt reads first
		return true
	}
	return !client.IsFatal(err)
}

// readObject returns a stored resource with its status and manager, or an *api.NotFoundError.
func readObject(ctx context.Context, c *client.Client, id model.ID) (api.Object, error) {
	objects, err := readObjects(ctx, c, id, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	if err != nil {
		return api.Object{}, err
	}
	return objects[0], nil
}

// readObjects lists resources, which must include the one with the ID.
func readObjects(ctx context.Context, c *client.Client, id model.ID, filter api.Filter) ([]api.Object, error) {
	objects, err := c.Get(ctx, filter)
	if err != nil && !client.IsNotFound(err) {
		return nil, err
	}
	for _, o := range objects {
		if o.Resource.ID() == id {
			return objects, nil
		}
	}

	// The resource is not in the list. But a list also skips a corrupt record, which must not look like a
	// deletion. Asking for the resource itself returns the right error.
	if _, err := c.GetOne(ctx, id); err != nil {
		return nil, err
	}
	return nil, api.Modified(id) // it was created between the two requests
}

// recordChange notes a planned change of a resource. r is nil if its values are not known yet.
func (s *session) recordChange(id model.ID, r *model.Resource) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed[id] = true
	s.changedScopes[id.Scope()] = true
	if r != nil && id.Scope() == model.SharedScope {
		s.plannedShared[id] = r
	}
}

// recordPlan stores the plan for a resource. It returns the previous plan of this run, or the zero value.
func (s *session) recordPlan(id model.ID, change plannedChange) plannedChange {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.plans[id]
	s.plans[id] = change
	return previous
}

// findStranded returns a resource that the plans so far keep in a VPC that they delete.
func (s *session) findStranded(vpc string) (model.ID, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fates[model.VPCID(vpc)] != fateDeleted {
		return model.ID{}, false
	}

	for id, f := range s.fates {
		if id.VPC == vpc && f == fateKept {
			return id, true
		}
	}
	return model.ID{}, false
}

// recordFate stores the fate of a resource. It returns the previous fate of this run, or fateUnplanned.
func (s *session) recordFate(id model.ID, f fate) fate {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.fates[id]
	s.fates[id] = f
	return previous
}

// hasReported reports whether the latest plan for a resource has a diagnostic.
func (s *session) hasReported(id model.ID, d tfdiag.Diagnostic) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	reported := s.plans[id].diagnostics
	return reported.Contains(d)
}

// followsChange reports whether this run changes something that a resource depends on. Other changes
// do not count, because OpenTofu plans them in no particular order.
func (s *session) followsChange(r *model.Resource) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	// An expectation can depend on resources that it does not name, so any change in its VPC counts.
	if nestingOf(r.Kind) == model.NestedOrSeparate {
		return s.changedScopes[r.Scope()]
	}
	return slices.ContainsFunc(r.Refs(), func(ref model.Ref) bool { return s.changed[ref.To] })
}

// addPlannedShared returns the set together with the external networks and offerings that it uses and that this run changes.
func (s *session) addPlannedShared(set *model.Set) *model.Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	extended := &model.Set{}
	for _, r := range set.Resources {
		extended.Add(r)
		for _, ref := range r.Refs() {
			if shared := s.plannedShared[ref.To]; shared != nil && extended.Get(ref.To) == nil {
				extended.Add(shared)
			}
		}
	}
	return extended
}
