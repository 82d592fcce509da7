// Package probe collects the evidence from which package health decides whether ovn-northd, the chassis
// and the agents work. It reads the databases and asks the agents, and writes only to NB_Global.
//
// A probe is an increment of nb_cfg. ovn-northd and each ovn-controller answer it by copying the
// number, as described under NB_Global in ovn-nb(5):
//
//	NB_Global.nb_cfg --ovn-northd--> NB_Global.sb_cfg
//	                       |
//	                       +-------> SB_Global.nb_cfg --ovn-controller--> Chassis_Private.nb_cfg
//
// A probe can cost ovn-northd a full recompute. All processes together therefore send at most one
// in MinInterval, and none while an earlier increment is unanswered.
//
// northd.go sends a probe, chassis.go waits for the answers of the chassis, and monitor.go repeats both in a server.
// southbound.go uses a probe to show that the southbound database is up to date. health.go and agents.go fill a
// health.Snapshot, without a probe.
package probe

import (
	"context"
	"errors"
	"log/slog"
	"time"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// southboundTimeout limits a read of the southbound database.
const southboundTimeout = 5 * time.Second

// ErrNoSouthbound is the error of a request that needs the southbound database, if none is configured.
var ErrNoSouthbound = &api.InvalidError{Diagnostics: diag.Diagnostics{{
	Severity: diag.LevelError,
	Problem:  "no southbound database is configured",
	Fix:      "specify it with --sb or $OVN_SB_DB; with --server, on the server",
}}}

// Southbound is the part of sbdb.Southbound that a Prober uses.
type Southbound interface {
	ReadChassis(ctx context.Context) ([]sbdb.Chassis, error)
	ReadBindings(ctx context.Context, portsByVPC map[string][]string) (map[string]sbdb.Binding, error)
	ReadProbes(ctx context.Context, ports []string) (map[model.Probe]bool, error)
	ReadChassisConfigs(ctx context.Context, chassis []string) (map[string]sbdb.ChassisConfig, error)
	ReadProgress(ctx context.Context, chassis ...string) (map[string]sbdb.Progress, error)
	ReadCfg(ctx context.Context) (nbCfg int, initialized bool, err error)
	HasActiveNorthd(ctx context.Context) (bool, error)
}

// Prober probes one OVN deployment. All its state is in the databases, so it is safe for concurrent
// use, also with probers in other processes.
type Prober struct {
	NB    nbdb.Database
	SB    Southbound  // optional
	Store store.Store // has the external networks, for the uplinks of chassis
	// HasLostSB is set if SB is nil because the connection to that database has failed.
	HasLostSB bool

	Agents *agentclient.Client
	// Latest is set in a server, which asks all agents at an interval, and not for each request.
	Latest *LatestAgents

	Owner  string
	Limits health.Limits
	Log    *slog.Logger
	Now    func() time.Time
}

func (p *Prober) logSouthboundError(err error) {
	p.Log.Warn("cannot read the southbound database", "error", err)
}

// exceedsTimeout reports whether wait is still waiting after the timeout.
func exceedsTimeout(ctx context.Context, timeout time.Duration, wait func(context.Context) error) (bool, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := wait(limited)
	if err != nil && ctx.Err() == nil && errors.Is(limited.Err(), context.DeadlineExceeded) {
		return true, nil
	}
	return false, err
}
