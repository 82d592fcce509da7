// Package client pulls from the HTTP APIs of agents.
//
// Each hypervisor announces the URL of its own agent, so the client trusts neither the URL nor the answer.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// DefaultTimeout is the default of Client.Timeout.
const DefaultTimeout = 2 * time.Second

const (
	// maxConcurrent is the number of agents that one call asks at the same time.
	maxConcurrent  = 64
	maxHeaderBytes = 8 << 10
	maxBodyBytes   = 1 << 20
	// maxTextBytes limits a text from an agent that is shown to users.
	maxTextBytes = 500
)

// Client asks agents. It keeps no connections, and is safe for concurrent use.
type Client struct {
	// TLS has the client's certificate and the CA of the chassis. With a certificate, the client never uses plain HTTP over TCP.
	TLS vswitchdb.TLSFiles
	// SocketDir is the directory in which the agents of this host have their Unix sockets.
	SocketDir string
	// Timeout limits the whole exchange with one agent. ReadConnections allows 2.5 times as long. Zero means DefaultTimeout.
	Timeout time.Duration
}

// Answers holds the results of a request to several agents, by chassis. An agent that was not asked is in neither map.
type Answers[T any] struct {
	Values map[string]T
	// Failures has the reason for each agent that gave no valid answer.
	Failures map[string]string
}

// ReadStatus asks agents for their status. urls has the announced URL of each chassis.
// It omits the agents that CheckAccess rejects, and those that ctx leaves no time for.
func (c *Client) ReadStatus(ctx context.Context, urls map[string]string) Answers[api.AgentStatus] {
	return getAll(ctx, c, urls, request[api.AgentStatus]{
		path:     func(string) string { return api.AgentStatusPath },
		maxBytes: maxBodyBytes,
		check:    checkStatus,
	})
}

// checkStatus makes the texts of a status safe to show, and removes the conditions that this version does not
// know.
func checkStatus(status *api.AgentStatus) error {
	status.SouthboundError = sanitize(status.SouthboundError)
	for i, plug := range status.Plugs {
		status.Plugs[i].Attachment = sanitize(plug.Attachment)
		status.Plugs[i].Error = sanitize(plug.Error)
	}

	// A later version of the agent may know more types and states.
	status.Conditions = slices.DeleteFunc(status.Conditions, func(c api.Condition) bool {
		states := []model.PathState{model.PathUp, model.PathDown, model.PathUnknown}
		return !slices.Contains(api.ConditionTypes(), c.Type) || !slices.Contains(states, c.State)
	})
	for i, condition := range status.Conditions {
		status.Conditions[i].Subject = sanitize(condition.Subject)
		status.Conditions[i].Message = sanitize(condition.Message)
	}
	return nil
}

// CheckAccess returns the reason why this client has no way to ask the agent that a chassis announces. That reason
// says nothing about the state of the agent. A result of nil does not mean that the agent will answer.
func (c *Client) CheckAccess(ctx context.Context, chassis, url string) error {
	canVerify := c.TLS.Certificate != "" && c.TLS.CACert != ""
	switch {
	case url == sbdb.NoAgentAPI:
		return errors.New("the agent's API is turned off or has no address; check --api-listen in /etc/default/ovn-vpc-agent")
	case strings.HasPrefix(url, "https://") && !canVerify:
		return errors.New("the agent requires TLS; set --private-key, --certificate and --agent-ca-cert " +
			"(if you use --server, set them on the server)")
	case !strings.HasPrefix(url, sbdb.AgentSocketScheme):
		return nil
	}

	// The agent has a Unix socket. That file exists only on the agent's own host.
	path := sbdb.AgentSocketPath(c.SocketDir, chassis, url)
	if _, err := os.Stat(path); err != nil && !errors.Is(err, fs.ErrPermission) {
		return errors.New("the agent has no certificate, so it answers only on its own host; " +
			"run the command there while the agent runs, or set a certificate in /etc/default/ovn-vpc-agent")
	}

	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if errors.Is(err, fs.ErrPermission) {
		return errors.New("only root and the group ovn-vpc may use the agent's socket; use sudo, or --server")
	}
	if err == nil { // the request reports any other error, as a failure of the agent
		_ = conn.Close() // nothing was sent
	}
	return nil
}

// request describes a question to agents whose answers have the type T.
type request[T any] struct {
	isSlow   bool                        // the answer takes the agent a while
	path     func(chassis string) string // with the query
	maxBytes int
	// check rejects an invalid answer, and makes its texts safe to show.
	check func(*T) error
}

// getAll sends a request to several agents concurrently. urls has the announced URL of each chassis.
func getAll[T any](ctx context.Context, c *Client, urls map[string]string, req request[T]) Answers[T] {
	answers := Answers[T]{Values: map[string]T{}, Failures: map[string]string{}}
	var mu sync.Mutex
	var requests errgroup.Group
	requests.SetLimit(maxConcurrent)

	for chassis, url := range urls {
		if c.CheckAccess(ctx, chassis, url) != nil {
			continue
		}
		requests.Go(func() error {
			return panics.Catch(func() error {
				value, err := req.send(ctx, c, chassis, url)

				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					answers.Values[chassis] = value
				} else if ctx.Err() == nil { // otherwise the agent is not to blame
					answers.Failures[chassis] = sanitize(err.Error())
				}
				return nil
			})
		})
	}

	if caught := requests.Wait(); caught != nil {
		panic(caught) // in the caller's goroutine, whose panics.Recoverer reports it
	}
	return answers
}

// send asks the agent of one chassis, and returns its checked answer.
func (r request[T]) send(ctx context.Context, c *Client, chassis, url string) (value T, err error) {
	timeout := cmp.Or(c.Timeout, DefaultTimeout)
	if r.isSlow {
		timeout = timeout * 5 / 2
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	body, err := c.open(ctx, chassis, url, r.path(chassis))
	if err == nil {
		defer body.Close()
		err = r.decode(body, &value)
	}
	if err != nil && ctx.Err() != nil {
		return value, fmt.Errorf("no answer from %s within %s", url, timeout)
	}
	return value, err
}

func (r request[T]) decode(body io.Reader, value *T) error {
	data, err := io.ReadAll(io.LimitReader(body, int64(r.maxBytes)+1))
	if err != nil {
		return err
	}
	if len(data) > r.maxBytes {
		return fmt.Errorf("the response is larger than %d bytes", r.maxBytes)
	}

	if err := json.Unmarshal(data, value); err != nil {
		return fmt.Errorf("invalid response: %w", err)
	}
	if err := model.ParseEnums(value); err != nil {
		return fmt.Errorf("invalid response: %w", err)
	}
	if err := r.check(value); err != nil {
		return fmt.Errorf("invalid response: %w", err)
	}
	return nil
}

// open sends a GET request to the agent of a chassis, and returns the body of a successful response.
func (c *Client) open(ctx context.Context, chassis, url, path string) (io.ReadCloser, error) {
	// Used directly, a Transport follows no redirects. This one uses no proxy either.
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeaderBytes, TLSHandshakeTimeout: time.Minute}

	// The URL selects a Unix socket, TLS or plain HTTP.
	scheme, hostPort, _ := strings.Cut(url, "://")
	address, err := netip.ParseAddrPort(hostPort)
	isHTTP := scheme == "http" || scheme == "https"
	switch {
	case strings.HasPrefix(url, sbdb.AgentSocketScheme):
		socket := sbdb.AgentSocketPath(c.SocketDir, chassis, url)
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}
		url = "http://localhost"
	case err != nil || !isHTTP || address.Addr().Zone() != "":
		return nil, fmt.Errorf("the announced URL %q is not of the form https://IP:PORT", url)
	case scheme == "https":
		if transport.TLSClientConfig, err = c.newTLSConfig(chassis); err != nil {
			return nil, err
		}
	case c.TLS.Certificate != "":
		return nil, errors.New("the agent offers only plain HTTP, which a client with a certificate does not use")
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		transport.CloseIdleConnections() // also cancels a pending dial
		return nil, err
	}

	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		reason, _ := io.ReadAll(io.LimitReader(response.Body, maxTextBytes+1)) // the status is enough without it
		return nil, fmt.Errorf("HTTP status %d: %s", response.StatusCode, strings.TrimSpace(diag.TruncateTo(string(reason), maxTextBytes)))
	}
	return response.Body, nil
}

func (c *Client) newTLSConfig(chassis string) (*tls.Config, error) {
	// The certificate names a chassis and not an address, so VerifyConnection replaces Go's own verification.
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := tlsfiles.VerifyServer(state, c.TLS.CACert, ""); err != nil {
			return err
		}
		if name := tlsfiles.PeerName(state); name != chassis {
			return fmt.Errorf("the certificate belongs to %q, not to %q", name, chassis)
		}
		return nil
	}
	return config, tlsfiles.SetClientCertificate(config, c.TLS.Certificate, c.TLS.PrivateKey)
}

// sanitize shortens a text from a hypervisor, and replaces the characters that could control a terminal.
func sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, diag.TruncateTo(text, maxTextBytes))
}
