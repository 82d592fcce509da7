package engine

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// EventHandler receives the results of Watch. Its methods are called one at a
// time, in commit order, and must not block.
type EventHandler interface {
	// Reset delivers all stored resources, sorted by ID, after each connection.
	Reset(all []api.Object)
	// Change delivers the changes of one or more transactions, at most one per resource.
	Change(events []api.Event)
	// Lost reports a failed connection. The next state arrives through Reset.
	Lost(err error)
}

// Watch monitors all resources and maintains the Cache until the context ends.
// It reconnects as needed. Only resources with a switch port or a peer have a status, which
// lacks the southbound fields. A corrupt record counts as deleted.
func (e *Engine) Watch(ctx context.Context, handler EventHandler) error {
	return e.deliverEvents(ctx, handler, e.store().Watch)
}

// WatchVPC is like Watch, but monitors only a VPC and the peers that it names, unless vpc is model.AllVPCs.
// Only the status of the VPC's own resources is reliable. A new peer causes a Reset.
func (e *Engine) WatchVPC(ctx context.Context, vpc string, handler EventHandler) error {
	if vpc == model.AllVPCs {
		return e.Watch(ctx, handler)
	}

	// The peers are known only once the monitor has delivered the VPC. So the monitor is
	// stopped whenever the VPC names a new peer, and started again with that peer.
	scopes := []string{vpc}
	return e.deliverEvents(ctx, handler, func(ctx context.Context, notify store.WatchFunc) error {
		for {
			monitored := len(scopes)
			monitorCtx, stop := context.WithCancel(ctx)
			err := e.store().WatchScopes(monitorCtx, scopes, func(before, after *store.Snapshot, changed []model.ID) {
				for _, peer := range model.ListPeers(vpc, after.Graph) {
					if !slices.Contains(scopes, peer) {
						scopes = append(scopes, peer)
					}
				}
				if len(scopes) > monitored { // the status of a peering depends on the peer
					stop()
					return
				}
				notify(before, after, changed)
			})
			stop()

			if len(scopes) == monitored {
				return err
			}
		}
	})
}

// deliverEvents passes the updates of a monitor to a handler, and starts the monitor again when it fails or panics.
func (e *Engine) deliverEvents(ctx context.Context, handler EventHandler, monitor func(context.Context, store.WatchFunc) error) error {
	delays := backoff.NewExponentialBackOff(backoff.WithInitialInterval(150*time.Millisecond), backoff.WithMultiplier(2),
		backoff.WithMaxInterval(3*time.Second), backoff.WithMaxElapsedTime(0))

	// before is nil in the first call after each connection, which delivers everything.
	notify := func(before, after *store.Snapshot, changed []model.ID) {
		var all []api.Object
		var events []api.Event
		affected := e.addReferringPorts(before, after, addLinkEnds(before, after, changed))
		for _, id := range affected {
			if cause := after.Corrupt[id]; cause != nil {
				e.Log.Warn("a record is corrupt", "resource", diag.Truncate(id.String()), "error", cause)
			}
			event := api.Event{Before: e.watchedObject(ctx, before, id), After: e.watchedObject(ctx, after, id)}
			if before == nil && event.After != nil {
				all = append(all, *event.After)
			} else if !reflect.DeepEqual(event.Before, event.After) {
				events = append(events, event)
			}
		}

		if before == nil {
			handler.Reset(all)
			delays.Reset()
		} else if len(events) > 0 {
			handler.Change(events)
		}
	}

	runMonitor := func() error {
		return e.Panics.Run(e.Log, panics.Watch, func() error { return monitor(ctx, notify) })
	}
	return backoff.RetryNotify(runMonitor, backoff.WithContext(delays, ctx), func(err error, _ time.Duration) { handler.Lost(err) })
}

// addLinkEnds adds the resources whose status may follow the changed ones, also in other VPCs.
// For example, when "shop" deletes its Peering with "bank", that of "bank" becomes pending without being written.
func addLinkEnds(before, after *store.Snapshot, changed []model.ID) []model.ID {
	if before == nil {
		return changed
	}

	all := slices.Clone(changed)
	seen := map[string]bool{}
	for _, id := range changed {
		if vpc := id.Scope(); id.Kind.DefinesLinks() && !seen[vpc] {
			seen[vpc] = true
			ends := slices.Concat(model.ListLinkEnds(before.Graph, vpc), model.ListLinkEnds(after.Graph, vpc))
			all = append(all, idsOf(ends)...)
		}
	}

	slices.SortFunc(all, model.CompareIDs)
	return slices.Compact(all)
}

// addReferringPorts adds the resources with a switch port that refer to a changed part of a VPC's structure.
// Their status repeats some of its fields, such as the MTU.
func (e *Engine) addReferringPorts(before, after *store.Snapshot, changed []model.ID) []model.ID {
	if before == nil {
		return changed
	}

	all := slices.Clone(changed)
	for _, id := range changed {
		if id.Kind.Lifecycle() != model.Versioned || model.EqualSpecs(before.Graph.Get(id), after.Graph.Get(id)) {
			continue
		}
		for _, referrer := range after.Graph.Referrers(id, model.IndexAll) {
			if e.portUUID(referrer) != "" {
				all = append(all, referrer.ID())
			}
		}
	}

	slices.SortFunc(all, model.CompareIDs)
	return slices.Compact(all)
}

// watchedObject returns nil if the snapshot is nil or lacks the resource.
func (e *Engine) watchedObject(ctx context.Context, snap *store.Snapshot, id model.ID) *api.Object {
	if snap == nil {
		return nil
	}
	r := snap.Graph.Get(id)
	if r == nil {
		return nil
	}
	if e.portUUID(r) == "" && model.PeerOf(r) == "" {
		return &api.Object{Resource: r}
	}

	object := &api.Object{Resource: r}
	// After a panic, the resource has no status. Ending the monitor would take the cache from all VPCs.
	_ = e.Panics.Do(e.Log, panics.Watch, func() {
		states, _ := e.readStates(ctx, snap, snap.Graph, []*model.Resource{r}, &health.Snapshot{}) // a watched snapshot needs no I/O
		object.Status = r.Status(snap.Graph, states[0])
	})
	return object
}
