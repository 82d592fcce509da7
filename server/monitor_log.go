package server

import (
	"log/slog"
	"strings"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Errors can differ in each attempt, for example in a source port, so their rate is limited too.
const (
	monitorLogBurst    = 5
	monitorLogInterval = time.Minute
)

const socketPermissionFix = "OVN's sockets admit only root: enable ovn-vpc-db@nb.socket and use unix:/run/ovn-vpc/nb.sock"

// monitorLogger is an engine.EventHandler that logs why the northbound database cannot be
// monitored, once for each cause, and logs the recovery.
type monitorLogger struct {
	engine.EventHandler
	log     *slog.Logger
	limiter *rate.Limiter
	logged  error // the last error in the log; nil after a recovery
}

func newMonitorLogger(next engine.EventHandler, log *slog.Logger) *monitorLogger {
	return &monitorLogger{EventHandler: next, log: log, limiter: rate.NewLimiter(rate.Every(monitorLogInterval), monitorLogBurst)}
}

// Lost implements engine.EventHandler.
func (m *monitorLogger) Lost(err error) {
	m.EventHandler.Lost(err)

	isRepeated := m.logged != nil && m.logged.Error() == err.Error()
	if isRepeated || !m.limiter.Allow() {
		return
	}

	m.logged = err
	attributes := []any{"error", err}
	if strings.Contains(err.Error(), syscall.EACCES.Error()) { // nbdb joins the errors of its remotes as text
		attributes = append(attributes, "fix", socketPermissionFix)
	}
	m.log.Warn("cannot read the northbound database, retrying", attributes...)
}

// Reset implements engine.EventHandler.
func (m *monitorLogger) Reset(all []api.Object) {
	m.EventHandler.Reset(all)
	if m.logged != nil {
		m.logged = nil
		m.log.Info("the northbound database is available")
	}
}
