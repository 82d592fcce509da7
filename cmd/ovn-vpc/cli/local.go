package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// localBackend implements backend with an in-process engine.
type localBackend struct {
	*engine.Engine
	*analysis.Analyzer
	connections []*nbdb.Client
}

func newLocalBackend(e *engine.Engine, connections ...*nbdb.Client) localBackend {
	return localBackend{e, e.Analyzer(), connections}
}

// Verify adds the verdict of the apply if the set is analyzed with its prune, as a server does.
func (b localBackend) Verify(ctx context.Context, set *model.Set, vpc string) (*api.VerifyReport, error) {
	if set != nil && set.AnalyzeWithPrune {
		return b.VerifyApply(ctx, set, vpc)
	}
	return b.Analyzer.Verify(ctx, set, vpc)
}

// openLocalBackend connects to the databases. An unreachable southbound database is only a warning.
func (a *app) openLocalBackend(ctx context.Context, dbs databases) (backend, error) {
	log := a.newLogger()
	progress.Report(ctx, "connecting to the northbound database")
	defer a.status.set("querying the database")
	nb, err := nbdb.Dial(ctx, a.northboundOptions(log))
	if err != nil {
		if !a.isNorthboundConfigured() {
			err = fmt.Errorf("%w (specify the database with --nb or $OVN_NB_DB, or a server with --server)", err)
		}
		return nil, err
	}

	e := a.newEngine(nb, log)
	e.User = a.findUser()
	e.Skipped = func(_ string, d diag.Diagnostic) { a.warnSkipped(d) }
	e.OverrideExpectations = a.flags.overrideExpectations
	e.ConfirmWithin = a.flags.confirmWithin
	e.OverwriteCorrupt = a.flags.overwriteCorrupt
	e.SkipQuotas = !a.showsQuotas

	opts := a.southboundOptions(log)
	needsSouthbound := dbs != northboundOnly || a.awaitsChassis
	if !needsSouthbound || opts.Remotes == "" {
		return newLocalBackend(e, nb), nil
	}

	if dbs == withLazySouthbound {
		sb, err := nbdb.New(opts)
		if err != nil {
			nb.Close()
			return nil, err
		}
		e.SB = sbdb.Southbound{Client: sb}
		return newLocalBackend(e, nb, sb), nil
	}

	ctx, cancel := a.withOptionalDialTimeout(ctx)
	defer cancel()
	a.status.set("connecting to the southbound database")
	sb, err := nbdb.Dial(ctx, opts)
	if err != nil {
		a.printer.Noticef("warning: continuing without the southbound database: %s", a.formatError(err))
		e.HasLostSB = true
		return newLocalBackend(e, nb), nil
	}
	e.SB = sbdb.Southbound{Client: sb}
	return newLocalBackend(e, nb, sb), nil
}

// newLazyEngine returns an engine that connects on first use, so the databases may still be down.
func (a *app) newLazyEngine(log *slog.Logger) (e *engine.Engine, closeEngine func(), err error) {
	nb, err := nbdb.New(a.northboundOptions(log))
	if err != nil {
		return nil, nil, err
	}
	e = a.newEngine(nb, log)
	if a.flags.sb == "" {
		return e, nb.Close, nil
	}

	sb, err := nbdb.New(a.southboundOptions(log))
	if err != nil {
		return nil, nil, err
	}
	e.SB = sbdb.Southbound{Client: sb}
	return e, func() { nb.Close(); sb.Close() }, nil
}

// newEngine returns an engine without a southbound database.
func (a *app) newEngine(nb *nbdb.Client, log *slog.Logger) *engine.Engine {
	e := engine.New(nb, a.flags.owner, a.flags.manager)
	e.Log = log
	e.Agents = a.newAgentClient()
	return e
}

func (b localBackend) Close() {
	for _, c := range b.connections {
		c.Close()
	}
}

// findUser returns the name of the person who runs the command. Under sudo, that is not the current user.
func (a *app) findUser() string {
	if name := a.getenv("SUDO_USER"); name != "" && api.CheckMessage(name) == nil {
		return name
	}
	if current, err := user.Current(); err == nil {
		return current.Username
	}
	return "uid:" + strconv.Itoa(os.Getuid())
}
