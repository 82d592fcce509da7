package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server"
)

const serveLong = `Run the REST API server.

All state is in the northbound database, so several servers can share one
database. The server starts even if the database is unavailable; /readyz fails
until it has loaded the resources.

--tokens enables authentication and authorization; see "ovn-vpc token new".
Without it, every client has the admin role. Listening on a non-loopback address
requires TLS and --tokens, unless --insecure is set.

The server limits the requests of each viewer and editor. A surplus request waits
for up to 10 seconds, and then gets status 429.

The server checks for drift in the background, a few VPCs at a time. It logs the
findings and exports them as metrics. With --drift=repair it also restores the
rows, but keeps unmanaged rows and those whose record is missing or corrupt.

With --sb, the server probes ovn-northd and the chassis in the background, so
that statuses and metrics show failures. All servers together send one probe per
--probe-interval, and fewer while ovn-northd is slow. The server also moves
gateways away from failed uplinks and from chassis that do not claim them, and
keeps connections away from backends that are not started or whose chassis is
dead. That needs write access to --sb.

A request times out after 30 seconds, plus any wait that it asks for. For a
caller with a role in all VPCs, the 30 seconds start again after each step of a
long request. --timeout only sets how long the server waits for an agent: 2
seconds by default, 4 with 1m, and at most 10. On SIGTERM, requests in progress
have 10 seconds to finish.`

const serveExample = `  # Serve http://127.0.0.1:8080 without authentication
  ovn-vpc serve

  # Serve on all addresses with TLS and bearer tokens
  ovn-vpc serve --listen [::]:8443 --tls-cert cert.pem --tls-key key.pem --tokens tokens

  # Undo manual changes to OVN's rows within about a minute
  ovn-vpc serve --drift=repair --drift-interval 1m

  # Serve a test network; every client has the admin role
  ovn-vpc serve --listen 192.0.2.1:8080 --insecure`

// The default addresses, without and with TLS.
const (
	defaultListen    = "127.0.0.1:8080"
	defaultTLSListen = "127.0.0.1:8443"
)

const (
	defaultDriftInterval = 5 * time.Minute
	minDriftInterval     = 100 * time.Millisecond
	defaultProbeInterval = 20 * time.Second
)

type serveFlags struct {
	listen, metricsListen string
	cert, key, clientCA   string
	tokens                string
	insecure              bool

	logFormat          string
	drift              api.DriftMode
	driftInterval      time.Duration
	probeInterval      time.Duration
	tenants, operators server.Limits
}

func (a *app) newServeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "serve",
		Short:   "Run the REST API server",
		Long:    serveLong,
		Example: serveExample,
		Args:    a.requireNoArgs(),
	}

	f := serveFlags{logFormat: outputText, drift: api.DriftModeReport, tenants: server.DefaultTenantLimits()}
	flags := cmd.Flags()
	flags.StringVar(&f.listen, "listen", "",
		"Address and port to listen on (default "+defaultListen+", or "+defaultTLSListen+" with --tls-cert)")
	flags.StringVar(&f.cert, "tls-cert", "", "Server certificate chain file (PEM); reloaded for each connection")
	flags.StringVar(&f.key, "tls-key", "", "Private key file (PEM) for --tls-cert")
	flags.StringVar(&f.clientCA, "client-ca", "", "CA file (PEM) for client certificates, which the token file maps to roles")
	flags.StringVar(&f.tokens, "tokens", "", "Token file that maps credentials to roles; reloaded when it changes")
	flags.BoolVar(&f.insecure, "insecure", false, "Allow a non-loopback address without TLS or --tokens")
	flags.StringVar(&f.metricsListen, "metrics-listen", "",
		"Also serve /metrics, /healthz, /readyz and /version on this address, without authentication")
	addLimitFlags(cmd, &f.tenants, "tenant", "viewer or editor")
	addLimitFlags(cmd, &f.operators, "operator", "operator or admin")
	addEnumFlag(cmd, &f.drift, "drift", "", "What to do about drift in the background",
		api.DriftModeReport, api.DriftModeRepair, api.DriftModeOff)
	flags.DurationVar(&f.driftInterval, "drift-interval", defaultDriftInterval, "Pause between two drift checks of all VPCs")
	flags.DurationVar(&f.probeInterval, "probe-interval", defaultProbeInterval,
		"Shortest time between two liveness probes of ovn-northd and the chassis, from 1s to 10m; 0 disables them")
	addEnumFlag(cmd, &f.logFormat, "log-format", "", "Format of the log on standard error", outputText, outputJSON)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		a.started = true
		a.commandPath = cmd.CommandPath()

		if !cmd.Flags().Changed("listen") {
			f.listen = f.chooseDefaultListen()
		}
		err := errors.Join(a.flags.validate(), f.validate(), validateLimits(f.tenants, "tenant"), validateLimits(f.operators, "operator"))
		if err != nil {
			return err
		}

		if !cmd.Flags().Changed("manager") {
			a.flags.manager = model.ServerManager
		}
		if err := a.resolveConnection(roleServer); err != nil {
			return err
		}
		return a.runServe(cmd.Context(), f)
	}
	return cmd
}

// addLimitFlags adds a flag for each limit. Their present values become the defaults.
// The flags are hidden, because they are for tuning, and may change in any release.
func addLimitFlags(cmd *cobra.Command, l *server.Limits, prefix, roles string) {
	cmd.Flags().IntVar(&l.Concurrency, prefix+"-concurrency", l.Concurrency, "Maximum concurrent requests of each "+roles)
	cmd.Flags().IntVar(&l.Rate, prefix+"-rate", l.Rate, "Maximum requests per second of each "+roles)
	cmd.Flags().IntVar(&l.Watches, prefix+"-watches", l.Watches, "Maximum open watches of each "+roles)
	for _, suffix := range []string{"-concurrency", "-rate", "-watches"} {
		cmd.Flags().Lookup(prefix + suffix).Hidden = true
	}
}

func validateLimits(l server.Limits, prefix string) error {
	if min(l.Concurrency, l.Rate, l.Watches) < 0 {
		return usageErrorf("--%[1]s-concurrency, --%[1]s-rate and --%[1]s-watches must not be negative (use 0 for no limit)", prefix)
	}
	return nil
}

func (f *serveFlags) chooseDefaultListen() string {
	if f.cert != "" {
		return defaultTLSListen
	}
	return defaultListen
}

func (f *serveFlags) validate() error {
	isProbeOutOfRange := f.probeInterval < probe.MinInterval || f.probeInterval > health.MaxProbeInterval
	hasTLSAndTokens := f.cert != "" && f.tokens != ""

	host, _, err := net.SplitHostPort(f.listen)
	switch {
	case err != nil:
		return usageErrorf("invalid --listen %q: must be ADDRESS:PORT, such as %s: %w", f.listen, f.chooseDefaultListen(), err)
	case f.driftInterval < minDriftInterval:
		return usageErrorf("invalid --drift-interval %s: must be at least %s (use --drift=off to disable the check)",
			f.driftInterval, minDriftInterval)
	case f.probeInterval != 0 && isProbeOutOfRange:
		return usageErrorf("invalid --probe-interval %s: must be at least %s and at most %s (use 0 to disable the probe)",
			f.probeInterval, probe.MinInterval, health.MaxProbeInterval)
	case (f.cert == "") != (f.key == ""):
		return usageErrorf("--tls-cert and --tls-key must be used together")
	case f.clientCA != "" && !hasTLSAndTokens:
		return usageErrorf("--client-ca requires --tls-cert and --tokens")
	case isLoopback(host) || f.insecure:
		return nil
	case !hasTLSAndTokens:
		return usageErrorf("--listen %s is not a loopback address: specify --tls-cert, --tls-key and --tokens, or --insecure", f.listen)
	}
	return nil
}

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsLoopback()
}

// newTLSConfig returns nil if TLS is disabled. The files are read for each connection, so they can
// be rotated without a restart.
func (f *serveFlags) newTLSConfig() (*tls.Config, error) {
	if f.cert == "" {
		return nil, nil
	}

	// Read the files once now, so that a mistake stops the start rather than each connection.
	if _, err := f.readTLSConfig(nil); err != nil {
		return nil, &usageError{err}
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: f.readTLSConfig}, nil
}

func (f *serveFlags) readTLSConfig(*tls.ClientHelloInfo) (*tls.Config, error) {
	pair, err := tlsfiles.ReadKeyPair(f.cert, f.key)
	if err != nil {
		return nil, fmt.Errorf("reading the server's certificate: %w", err)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
	if f.clientCA == "" {
		return config, nil
	}

	config.ClientAuth = tls.VerifyClientCertIfGiven
	// A resumed session must not outlive the CA that signed its client certificate.
	config.SessionTicketsDisabled = true
	if config.ClientCAs, err = tlsfiles.ReadPool(f.clientCA); err != nil {
		return nil, fmt.Errorf("--client-ca: %w", err)
	}
	return config, nil
}

// minServerHeap is added to the size at which the server collects garbage.
const minServerHeap = 16 << 20

func (a *app) runServe(ctx context.Context, f serveFlags) error {
	// The garbage collector runs when the heap has doubled, which in a small installation is after almost every request.
	// These bytes count as live, but are never touched, so the kernel gives them no memory.
	defer runtime.KeepAlive(make([]byte, minServerHeap))

	log := a.newServiceLogger(f.logFormat)
	tlsConfig, err := f.newTLSConfig()
	if err != nil {
		return err
	}

	e, closeEngine, err := a.newLazyEngine(log)
	if err != nil {
		return err
	}
	defer closeEngine()

	noAuth := f.tokens == ""
	handler, err := server.New(server.Options{
		Engine: e, TokenFile: f.tokens, Insecure: noAuth, LoopbackOnly: noAuth && !f.insecure,
		TenantLimits: f.tenants, OperatorLimits: f.operators,
		Drift: f.drift, DriftInterval: f.driftInterval, ProbeInterval: f.probeInterval,
		Metrics: prometheus.NewRegistry(), Version: readBuildInfo(), Log: log, Now: time.Now, Rand: rand.Uint64,
	})
	if err != nil {
		return explainTokenFileError(err, f.tokens)
	}
	if noAuth {
		log.Warn("authentication is disabled: without --tokens, every client has the admin role", "listen", f.listen)
	}

	apiServer, err := listenHTTP(ctx, f.listen, handler, tlsConfig, log)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	servers := []*httpServer{apiServer}
	if f.metricsListen != "" {
		metricsServer, err := listenHTTP(ctx, f.metricsListen, handler.ProbeHandler(), nil, log)
		if err != nil {
			return errors.Join(fmt.Errorf("--metrics-listen: %w", err), apiServer.listener.Close())
		}
		servers = append(servers, metricsServer)
	}

	log.Info("listening", "url", apiServer.formatURL(), "address", apiServer.listener.Addr().String(),
		"tls", tlsConfig != nil, "drift", f.drift)
	// The databases may still be down. Waiting for them would make an outage block the boot of this host.
	notifyReady(log)
	return runServers(ctx, handler.Run, servers)
}

// explainTokenFileError adds a fix to the error about an unreadable or invalid token file.
// "token new" creates a file that only its owner can read, but the packaged service runs as another user.
func explainTokenFileError(err error, path string) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return usageErrorf("%w (to create it, run: ovn-vpc token new --name admin --role admin --vpc '*' --append %[2]s && chmod 640 %[2]s)",
			err, path)
	case errors.Is(err, fs.ErrPermission):
		return usageErrorf("%w (for the packaged service, run: chgrp ovn-vpc %[2]s && chmod 640 %[2]s)", err, path)
	}
	return &usageError{err}
}
