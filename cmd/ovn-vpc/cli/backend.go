package cli

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"time"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// optionalDialTimeout limits the wait for a database that the command can work without.
const optionalDialTimeout = 5 * time.Second

// backend is the API that commands use. localBackend and *client.Client implement it.
type backend interface {
	Get(ctx context.Context, f api.Filter) ([]api.Object, error)
	Watch(ctx context.Context, opts client.WatchOptions) iter.Seq2[client.Event, error]
	Export(ctx context.Context, vpc string) ([]*model.Resource, error)

	Validate(ctx context.Context, set *model.Set) (diag.Diagnostics, error)
	Plan(ctx context.Context, set *model.Set, prune bool) (*api.Plan, error)
	Apply(ctx context.Context, set *model.Set, prune bool, wait api.Wait) (*api.Result, error)
	Delete(ctx context.Context, ids []model.ID, cascade bool, wait api.Wait) (*api.Result, error)
	Replace(ctx context.Context, r *model.Resource, version string, wait api.Wait) (*api.Result, error)

	History(ctx context.Context, vpc string) (*api.History, error)
	HistoryState(ctx context.Context, vpc string, number int) ([]*model.Resource, error)
	Rollback(ctx context.Context, vpc string, o api.RollbackOptions, wait api.Wait) (*api.Result, error)
	Confirm(ctx context.Context, vpc string) (*api.Unconfirmed, error)

	Drain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error)
	Undrain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error)

	Reach(ctx context.Context, set *model.Set, o api.ReachOptions) (*api.ReachReport, error)
	Exposure(ctx context.Context, set *model.Set, vpc string) (*api.ExposureReport, error)
	Verify(ctx context.Context, set *model.Set, vpc string) (*api.VerifyReport, error)
	Drift(ctx context.Context, vpc string, repair bool, wait api.Wait) (*api.DriftReport, error)
	Trace(ctx context.Context, q api.TraceQuery) (*api.TraceReport, error)
	Explain(ctx context.Context, vpc, text string, set *model.Set) ([]api.Explanation, error)

	Drops(ctx context.Context, q api.TrafficFilter, after string) (*api.DropList, error)
	Connections(ctx context.Context, q api.TrafficFilter) (*api.ConnectionList, error)
	Hits(ctx context.Context, vpc string) (*api.HitReport, error)

	Close()
}

// withOptions returns a backend that shares b's connections, and makes its changes with the given options.
func withOptions(b backend, o api.ChangeOptions) backend {
	local, isLocal := b.(localBackend)
	if !isLocal {
		return b.(*client.Client).With(o)
	}

	options := local.Options
	options.ChangeOptions = o
	local.Engine = local.With(options)
	return local
}

// databases selects the databases that a local backend connects to.
type databases int

const (
	northboundOnly     databases = iota
	withSouthbound               // also the southbound database, if it is configured and reachable
	withLazySouthbound           // also the southbound database, if it is configured; it is connected on first use
)

// openBackend returns a REST client if a server is configured, and a local backend otherwise.
// The caller must close it.
func (a *app) openBackend(ctx context.Context, dbs databases) (backend, error) {
	if a.flags.server == "" {
		return a.openLocalBackend(ctx, dbs)
	}

	progress.Report(ctx, "waiting for the server")
	c, err := a.newClient()
	if err != nil {
		return nil, err
	}
	return c, nil
}

// openBackendOrEmpty is like openBackend, but falls back to an empty database if no server or
// database is configured and the default socket does not respond.
func (a *app) openBackendOrEmpty(ctx context.Context, dbs databases) (backend, error) {
	if a.flags.server != "" || a.isNorthboundConfigured() {
		return a.openBackend(ctx, dbs)
	}

	ctx, cancel := a.withOptionalDialTimeout(ctx)
	defer cancel()
	b, err := a.openLocalBackend(ctx, dbs)
	if err != nil {
		a.newLogger().Info("no database available, using only the input files", "error", err)
		b = newLocalBackend(engine.New(engine.EmptyDatabase{}, a.flags.owner, a.flags.manager))
	}
	return b, nil
}

// withOptionalDialTimeout returns a short-lived context that leaves most of --timeout to the command.
func (a *app) withOptionalDialTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(optionalDialTimeout, a.flags.timeout/4))
}

// newClient returns a client for the configured server. It does not connect, so all its errors are usage errors.
func (a *app) newClient() (*client.Client, error) {
	if a.flags.caCert == noCACert {
		return nil, usageErrorf("--ca-cert none cannot be used with a server: specify its CA certificate, or omit the flag")
	}

	opts := client.Options{
		URL:                  a.flags.server,
		CACert:               a.flags.caCert,
		Certificate:          a.flags.certificate,
		Key:                  a.flags.key,
		Manager:              a.flags.manager,
		OverrideExpectations: a.flags.overrideExpectations,
		OverwriteCorrupt:     a.flags.overwriteCorrupt,
		ConfirmWithin:        a.flags.confirmWithin,
		MaxAttempts:          1,
		OnCorrupt:            a.warnSkipped,
		OnUnknownKind:        a.warnUnknownKind,
		UserAgent:            "ovn-vpc/" + readBuildInfo().Version,
		Log:                  a.newLogger(),
	}
	if a.flags.tokenFile != "" {
		opts.Token = client.TokenFile(a.flags.tokenFile)
	}

	c, err := client.New(opts)
	if err != nil {
		return nil, &usageError{err}
	}
	return c, nil
}

func (a *app) isNorthboundConfigured() bool { return a.flags.nb != "" }

func (a *app) northboundOptions(log *slog.Logger) nbdb.Options {
	return nbdb.Options{Remotes: cmp.Or(a.flags.nb, a.findDefaultNB()), PrivateKey: a.flags.key,
		Certificate: a.flags.certificate, CACert: a.flags.caCert, Logger: log}
}

// southboundOptions returns options without remotes if there is no southbound database.
func (a *app) southboundOptions(log *slog.Logger) nbdb.Options {
	options := a.northboundOptions(log)
	options.Remotes = a.flags.sb
	options.Database = nbdb.Southbound
	return options
}

// newAgentClient uses the certificate for the databases, but not their CA: a CA that signs for
// hypervisors must not be trusted to identify a database.
func (a *app) newAgentClient() agentclient.Client {
	return agentclient.Client{
		TLS:       vswitchdb.TLSFiles{PrivateKey: a.flags.key, Certificate: a.flags.certificate, CACert: a.flags.agentCACert},
		SocketDir: a.findSocketDir(),
		Timeout:   deriveAgentTimeout(a.flags.timeout),
	}
}

// maxAgentTimeout lets a server answer within its 30 seconds, even if it asks a silent agent for the connections of a VPC.
const maxAgentTimeout = 10 * time.Second

// deriveAgentTimeout returns the time that an agent has to answer, for a value of --timeout.
// That time is the agents' default for the default --timeout, and grows in proportion to a longer --timeout.
func deriveAgentTimeout(timeout time.Duration) time.Duration {
	const ratio = defaultTimeout / agentclient.DefaultTimeout
	share := max(timeout/ratio, agentclient.DefaultTimeout)
	return min(share, timeout/3, maxAgentTimeout) // a silent agent must not use up a short --timeout
}

// findSocketDir returns the directory of the agent's socket, for the agent and for its clients.
func (a *app) findSocketDir() string { return cmp.Or(a.getenv("OVN_VPC_RUNDIR"), "/run/ovn-vpc") }
