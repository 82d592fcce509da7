package analysis

import (
	"context"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Source provides the resources to analyze.
type Source interface {
	// Preview returns a graph with at least the given VPC, the VPCs of the set and their peers,
	// as they would be after applying the set, and warnings. With a nil set it
	// returns the stored state, and an empty vpc means all VPCs.
	Preview(ctx context.Context, set *model.Set, vpc string) (*model.Graph, diag.Diagnostics, error)
	// ListVPCs returns the sorted names of the set's VPCs, and of those that its prune covers too.
	ListVPCs(ctx context.Context, set *model.Set) ([]string, error)
	// Get returns stored resources with their status.
	Get(ctx context.Context, f api.Filter) ([]api.Object, error)
	// FindNeighbor is model.FindNeighbor for the stored resources of all VPCs.
	FindNeighbor(ctx context.Context, exit *model.Resource, destination netip.Addr) (model.Neighbor, error)
	// ReadOptionalHealth returns a Snapshot that is not available if the southbound database cannot be read.
	ReadOptionalHealth(ctx context.Context, q *health.Query) *health.Snapshot
	// ReadOptionalFlows returns the logical flows of the named switches that have one of the stage
	// hints. A flow's stage hint is the first 8 digits of the UUID of the northbound row that caused the flow.
	// It returns nil if the southbound database is not available.
	ReadOptionalFlows(ctx context.Context, hints, switches []string) []sbdb.HintedFlow
	// ReadRows returns the OVN rows that are labeled for a VPC, as they were at one moment. networks
	// lists the external networks of its gateways.
	ReadRows(ctx context.Context, vpc string, networks []model.ID) ([]nbdb.Row, error)
	// TrafficDrift returns, by scope, the drift and the unmanaged rows that can change which packets pass.
	// A scope is the name of a VPC, or model.SharedScope for the resources that belong to none.
	TrafficDrift(ctx context.Context, scopes []string) (map[string][]api.DriftFinding, error)
}

// Analyzer runs queries for one installation. It is safe for concurrent use.
//
// Reach, Exposure, Verify and Trace analyze the state that applying a set would produce, or
// the stored state if the set is nil.
type Analyzer struct {
	Source Source
	NB     nbdb.Database
	Owner  string // the installation's name, with which its rows are labeled
	// CanView reports whether results may name the resources of another VPC. nil allows that for all VPCs.
	CanView func(vpc string) bool
	// CheckSouthbound checks that the southbound database reflects all changes that were committed
	// before the call. It is nil if there is no southbound database.
	CheckSouthbound func(ctx context.Context) (SouthboundCheck, error)
}

// selectVPCs returns the VPCs that a query covers: the named VPC, or else those
// of the set and its prune, or else all.
func (a *Analyzer) selectVPCs(ctx context.Context, g *model.Graph, set *model.Set, vpc string) ([]string, error) {
	if vpc != model.AllVPCs {
		if id := model.VPCID(vpc); g.Get(id) == nil {
			return nil, &api.NotFoundError{ID: id}
		}
		return []string{vpc}, nil
	}

	var scopes []string
	if set != nil {
		var err error
		if scopes, err = a.Source.ListVPCs(ctx, set); err != nil {
			return nil, err
		}
	} else {
		scopes = g.Scopes()
	}

	var names []string
	for _, scope := range scopes {
		if g.Get(model.VPCID(scope)) != nil {
			names = append(names, scope)
		}
	}
	return names, nil
}
