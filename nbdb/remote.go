package nbdb

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
)

// Options configures a Client.
type Options struct {
	// Remotes lists servers, separated by commas: unix:FILE, tcp:HOST:PORT or
	// ssl:HOST:PORT, with IPv6 addresses in brackets (ovsdb(7)). The default PORT is 6640. A relative FILE
	// starts at $OVS_RUNDIR or DefaultOVSRunDir. An element cid:UUID rejects the servers of other clusters.
	Remotes string
	// Database is the name of the database. The default is Northbound.
	Database string
	// PrivateKey, Certificate and CACert are PEM files for ssl remotes, like
	// ovn-nbctl's -p, -c and -C. They are read for each connection. As in OVS, the
	// server's name is not verified. The CACert "none" disables all verification.
	PrivateKey, Certificate, CACert string
	// AnyMember makes the client choose among several remotes at random, like ovn-controller. Its reads
	// can then lag behind the cluster. By default, it uses the remote that is the cluster's leader.
	// A single remote is used whatever its role.
	AnyMember bool
	// InactivityTimeout is the time after which a server that sends nothing counts
	// as unresponsive. The default is 10 seconds.
	InactivityTimeout time.Duration
	// KeepaliveInterval is the time between two echo requests. The default is a tenth of InactivityTimeout.
	// The timeout starts with the last response, so a busy server has only the difference of both for one request.
	KeepaliveInterval time.Duration
	// Logger receives debug messages, and a line for each monitor that resumes. It may be nil.
	Logger *slog.Logger

	leaderOnly bool   // rejects cluster members other than the leader
	clusterID  string // if not empty, rejects servers of other clusters
}

// DefaultOVSRunDir is the directory of Open vSwitch's sockets, unless $OVS_RUNDIR is set.
const DefaultOVSRunDir = "/var/run/openvswitch"

// defaultPort is the port of a remote that names none (ovsdb(7)). OVN's databases usually listen on other ports.
const defaultPort = "6640"

const formHint = "a remote reads unix:FILE, tcp:HOST:PORT or ssl:HOST:PORT, IPv6 addresses in brackets; separate several by commas"

// CheckRemotes returns a *RemoteError unless remotes is valid as Options.Remotes.
func CheckRemotes(remotes string) error {
	_, _, err := parseRemotes(remotes)
	return err
}

// NormalizeRemotes returns valid remotes in a form for OVN's own programs. Those warn about a missing port,
// and abort on a list with cid:UUID unless it is sorted.
func NormalizeRemotes(remotes string) (string, error) {
	parsed, clusterID, err := parseRemotes(remotes)
	if err != nil {
		return "", err
	}

	if clusterID != "" {
		parsed = append(parsed, "cid:"+clusterID)
		slices.Sort(parsed)
	}
	return strings.Join(parsed, ","), nil
}

// parseRemotes splits and validates remotes, makes socket paths absolute and adds missing ports.
// clusterID is empty unless the list has an element cid:UUID.
func parseRemotes(remotes string) (parsed []string, clusterID string, err error) {
	for remote := range strings.SplitSeq(remotes, ",") {
		remote = strings.TrimSpace(remote)
		if remote == "" {
			continue
		}

		if text, isClusterID := strings.CutPrefix(remote, "cid:"); isClusterID {
			id, err := uuid.Parse(text)
			if err != nil || clusterID != "" {
				return nil, "", &RemoteError{fmt.Errorf("remote %q: expected one cid:UUID, with the output of ovsdb-tool db-cid", remote)}
			}
			clusterID = id.String()
			continue
		}

		p, err := parseRemote(remote)
		if err != nil {
			return nil, "", &RemoteError{fmt.Errorf("remote %q: %w (%s)", remote, err, formHint)}
		}
		parsed = append(parsed, p)
	}

	if len(parsed) == 0 {
		return nil, "", &RemoteError{fmt.Errorf("no remote given (%s)", formHint)}
	}
	return parsed, clusterID, nil
}

func parseRemote(remote string) (string, error) {
	method, rest, ok := strings.Cut(remote, ":")
	if !ok {
		return "", errors.New("no connection method")
	}

	switch method {
	case "unix":
		if rest == "" {
			return "", errors.New("no file")
		}
		if !filepath.IsAbs(rest) {
			rest = filepath.Join(cmp.Or(os.Getenv("OVS_RUNDIR"), DefaultOVSRunDir), rest)
		}
		path, err := filepath.Abs(rest)
		return "unix:" + path, err
	case "tcp", "ssl":
		hasPort := strings.Contains(rest, ":") && !strings.HasSuffix(rest, "]")
		if !hasPort {
			rest += ":" + defaultPort
		}

		host, port, err := net.SplitHostPort(rest)
		if err != nil {
			if address, ok := errors.AsType[*net.AddrError](err); ok {
				return "", errors.New(address.Err)
			}
			return "", err
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return "", fmt.Errorf("port %q is not in 1..65535", port)
		}
		if host == "" {
			return "", errors.New("no host")
		}
		return method + ":" + rest, nil
	case "punix", "ptcp", "pssl":
		return "", errors.New("this is a method to listen, not to connect")
	}
	return "", fmt.Errorf("unknown connection method %q", method)
}

// dialRemote opens a connection to a remote as parseRemotes returns it.
func dialRemote(ctx context.Context, remote string, config *tls.Config) (net.Conn, error) {
	method, address, _ := strings.Cut(remote, ":")
	if method == "ssl" {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	}
	return new(net.Dialer).DialContext(ctx, method, address)
}

// tlsConfig returns nil if no remote uses TLS.
func (o Options) tlsConfig(remotes []string) (*tls.Config, error) {
	if !slices.ContainsFunc(remotes, func(r string) bool { return strings.HasPrefix(r, "ssl:") }) {
		return nil, nil
	}
	if o.PrivateKey == "" || o.Certificate == "" || o.CACert == "" {
		return nil, &RemoteError{errors.New("an ssl remote needs -p KEY, -c CERTIFICATE and -C CACERT (or -C none)")}
	}

	// The host's name isn't checked, so Go's own verification is off and the
	// chain is verified by hand.
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	if err := tlsfiles.SetClientCertificate(config, o.Certificate, o.PrivateKey); err != nil {
		return nil, &RemoteError{err}
	}

	if o.CACert == "none" {
		return config, nil
	}
	if _, err := tlsfiles.ReadPool(o.CACert); err != nil {
		return nil, &RemoteError{err}
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		err := tlsfiles.VerifyServer(state, o.CACert, "")
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			err = fmt.Errorf("%w (give the certificate of its CA by -C)", err)
		}
		return err
	}
	return config, nil
}

// RemoteHosts returns the host names and addresses of the tcp and ssl remotes in
// comma-separated lists. As in ovn-controller's ovn-remote, ports are optional.
func RemoteHosts(lists ...string) []string {
	var hosts []string
	remotes := strings.ReplaceAll(strings.Join(lists, " "), ",", " ")
	for _, remote := range strings.Fields(remotes) {
		if method, address, _ := strings.Cut(remote, ":"); method == "tcp" || method == "ssl" {
			hosts = append(hosts, (&url.URL{Host: address}).Hostname())
		}
	}
	return hosts
}
