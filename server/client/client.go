package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Options configures a [Client]. Only URL is required.
type Options struct {
	// URL is the server's base URL, such as "https://192.0.2.1:8443". It may include a path prefix
	// if the server is behind a reverse proxy.
	URL string
	// Token, if not nil, returns the bearer token. It is called for every request, possibly
	// concurrently. See [TokenFile].
	Token func() (string, error)
	// CACert is the path of a PEM file with the CA certificates that verify the server. If it is
	// empty, the system's CA certificates are used.
	CACert string
	// Certificate and Key are the paths of the PEM files for mutual TLS. Like CACert, they are read
	// for every new connection, so they can be rotated.
	Certificate, Key string
	// Insecure allows sending the token over plain HTTP to a host other than localhost. It does not
	// disable certificate verification.
	Insecure bool

	// Manager is recorded as the manager of the resources that Plan and Apply create. The history
	// also shows it as the author of changes by Apply, Delete and Rollback. If it is
	// empty, the server's default is used.
	Manager string
	// OverrideExpectations allows changes that violate Expectation resources. The override is
	// recorded in the VPC's history.
	OverrideExpectations bool
	// OverwriteCorrupt allows Plan and Apply to overwrite, and Delete to remove, resources whose
	// stored spec is corrupt.
	OverwriteCorrupt bool
	// ConfirmWithin, if not zero, makes the server roll back the structural changes of Apply unless
	// [Client.Confirm] is called within this time. It is truncated to whole seconds.
	ConfirmWithin time.Duration

	// Timeout, if not zero, limits each request, including its retries. It does not apply to Watch.
	// Pagination and waiting for propagation can take several requests; use a context deadline to
	// limit a whole method call.
	Timeout time.Duration
	// MaxAttempts limits how often a request is sent. The default is 4, and 1 disables retries. It
	// does not apply to Watch, nor to attempts that the server turns away with status 429.
	MaxAttempts int
	// OnCorrupt, if not nil, is called for each resource that a list skips because its stored data is corrupt.
	// Collection.List and Watch also call it for an unreadable resource; see "Newer servers" in the package comment.
	OnCorrupt func(diag.Diagnostic)
	// OnUnknownKind, if not nil, is called for each resource that a list skips because the server is
	// newer than the client and has more kinds. Watch skips such resources without calling it.
	OnUnknownKind func(model.ID)
	// UserAgent identifies the calling program in the server's log. The default is
	// "ovn-vpc-client".
	UserAgent string
	// Log, if not nil, receives a message for each retry.
	Log *slog.Logger
}

// Client is a client for one ovn-vpc server. It is safe for concurrent use. Use [New] to create
// one.
type Client struct {
	options Options
	change  api.ChangeOptions

	base *url.URL
	http *http.Client
	log  *slog.Logger

	retryDelay  time.Duration // before the first retry
	idleTimeout time.Duration // a watch reconnects if it receives nothing for this long
}

const (
	defaultUserAgent = "ovn-vpc-client"
	defaultAttempts  = 4
	firstRetryDelay  = 300 * time.Millisecond
	// watchIdleTimeout is three times the interval of the server's watch heartbeats.
	watchIdleTimeout = 45 * time.Second
	// maxResponseBytes limits the size of a response body and of a watch event.
	maxResponseBytes = 64 << 20
)

// TokenFile returns a function for Options.Token that reads the token from a file. The file is read
// for every request, so the token can be rotated. Surrounding white space is ignored.
func TokenFile(path string) func() (string, error) {
	return func() (string, error) {
		data, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("reading the token: %w", err)
		}

		token := strings.TrimSpace(string(textfile.Decode(data)))
		if token == "" {
			return "", fmt.Errorf("reading the token: %s is empty (the file is read for every request, so it cannot be a pipe)", path)
		}
		if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return "", fmt.Errorf("reading the token: %s must contain exactly one token of printable ASCII characters", path)
		}
		return token, nil
	}
}

// New returns a client for the server at opts.URL. It validates the options and checks that the
// token and the TLS files are readable, but does not contact the server.
func New(opts Options) (*Client, error) {
	base, err := parseURL(opts.URL)
	if err != nil {
		return nil, err
	}
	if opts.Token != nil {
		if base.Scheme == "http" && !isLoopback(base.Hostname()) && !opts.Insecure {
			return nil, fmt.Errorf("cannot send a token over plain http to %s: use https", base.Host)
		}
		if _, err := opts.Token(); err != nil {
			return nil, err
		}
	}

	tlsConfig, err := newTLSConfig(opts, base.Hostname())
	if err != nil {
		return nil, err
	}

	opts.UserAgent = cmp.Or(opts.UserAgent, defaultUserAgent)
	opts.MaxAttempts = cmp.Or(opts.MaxAttempts, defaultAttempts)
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}

	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = tlsConfig
	return &Client{
		options:     opts,
		base:        base,
		http:        &http.Client{Transport: transport, CheckRedirect: ignoreRedirect},
		log:         opts.Log,
		retryDelay:  firstRetryDelay,
		idleTimeout: watchIdleTimeout,
	}, nil
}

// With returns a client that shares c's connections, and makes its changes with the given options:
//
//	result, err := c.With(api.ChangeOptions{DryRun: true}).Delete(ctx, ids, true, api.WaitNone)
func (c *Client) With(o api.ChangeOptions) *Client {
	other := *c
	other.change = o
	return &other
}

// ignoreRedirect disables redirects, so that the token is sent only to the configured server.
func ignoreRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// Close closes idle connections. It does not interrupt requests or watches in progress.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func parseURL(rawURL string) (*url.URL, error) {
	base, err := url.Parse(rawURL)
	switch {
	case err != nil || base.Opaque != "":
		// Do not quote the URL: it may contain a password.
		return nil, errors.New("invalid server URL: expected https://HOST:PORT")
	case base.User != nil:
		return nil, fmt.Errorf("invalid server URL %q: must not contain a user name or password (use a token instead)", base.Redacted())
	}

	isHTTP := base.Scheme == "http" || base.Scheme == "https"
	if !isHTTP || base.Hostname() == "" || base.RawQuery != "" || base.Fragment != "" {
		return nil, fmt.Errorf("invalid server URL %q: expected https://HOST:PORT", rawURL)
	}
	return base, nil
}

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.Unmap().IsLoopback()
}

func newTLSConfig(opts Options, host string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if opts.CACert != "" {
		if _, err := tlsfiles.ReadPool(opts.CACert); err != nil {
			return nil, err
		}
		// The CA file may be replaced, but RootCAs cannot change. So VerifyConnection replaces the built-in check.
		// ServerName is empty if the host is an IP address.
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return tlsfiles.VerifyServer(state, opts.CACert, cmp.Or(state.ServerName, host))
		}
	}

	if opts.Certificate == "" && opts.Key == "" {
		return config, nil
	}
	return config, tlsfiles.SetClientCertificate(config, opts.Certificate, opts.Key)
}
