package cli

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// localBackend adapts an engine in this process to the methods of the REST client.
type localBackend struct {
	*engine.Engine
	*analysis.Analyzer
}

func newLocalBackend(e *engine.Engine) localBackend { return localBackend{e, e.Analyzer()} }

// withOpenings returns a backend whose changes may open only the named traffic.
func (b localBackend) withOpenings(named []api.Opening) localBackend {
	options := b.Options
	options.Openings = &named
	return newLocalBackend(b.With(options))
}

func (b localBackend) Faults(ctx context.Context, set *model.Set) (model.Diagnostics, error) {
	return b.Validate(ctx, set)
}

func (b localBackend) ApplyConfirmed(ctx context.Context, set *model.Set, prune bool, named []api.Opening, wait api.Wait) (*api.Result, error) {
	return b.withOpenings(named).Apply(ctx, set, prune, wait)
}

func (b localBackend) ReplaceACL(ctx context.Context, vpc, tier, acl string, wait api.Wait) (*api.Result, error) {
	return b.Update(ctx, model.ID{Kind: model.KindTier, VPC: vpc, Name: tier}, api.OperationReplaceACL,
		func(stored *model.Resource) *model.Resource { return model.WithACL(stored, acl) }, wait)
}

func (b localBackend) ReplaceACLConfirmed(ctx context.Context, vpc, tier, acl string, named []api.Opening, wait api.Wait) (*api.Result, error) {
	return b.withOpenings(named).ReplaceACL(ctx, vpc, tier, acl, wait)
}
