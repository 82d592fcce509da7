package auth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// reloadInterval is how often Run reads the token file.
	reloadInterval = time.Second
	// unreadableGrace is how long the grants outlast their file. Some editors delete a file before they write it again.
	unreadableGrace = 3 * time.Second
)

// Options configures an Authenticator. TokenFile or Insecure must be set.
type Options struct {
	// TokenFile is the path of a file with one Grant per line.
	TokenFile string
	// Insecure makes every caller an admin of all VPCs. It is ignored if TokenFile is set.
	Insecure bool
	Log      *slog.Logger     // defaults to slog.Default()
	Now      func() time.Time // defaults to time.Now
}

// Caller is an authenticated principal.
type Caller struct {
	Principal
	// Revoked is closed when the caller's grant expires, changes or is removed from the token
	// file. It is nil if authentication is disabled.
	Revoked <-chan struct{}
}

// Authenticator identifies the callers of HTTP requests. It is safe for concurrent use.
type Authenticator struct {
	path   string // of the token file; empty if authentication is disabled
	now    func() time.Time
	log    *slog.Logger
	grants atomic.Pointer[[]*activeGrant]
	// isFaulty is set while the token file has invalid lines, or has been unreadable for longer than unreadableGrace.
	isFaulty atomic.Bool

	// After construction, only Run accesses these fields.
	lastContent []byte    // nil if the grants do not come from the file's content
	lastRead    time.Time // of the last successful read
}

// NewAuthenticator loads the token file. It returns an error if the file is unreadable or invalid.
func NewAuthenticator(o Options) (*Authenticator, error) {
	a := &Authenticator{path: o.TokenFile, now: o.Now, log: cmp.Or(o.Log, slog.Default())}
	if a.now == nil {
		a.now = time.Now
	}

	if a.path == "" {
		if !o.Insecure {
			return nil, errors.New("a token file is required unless insecure mode is enabled")
		}
		return a, nil
	}

	data, err := os.ReadFile(a.path)
	if err != nil {
		return nil, fmt.Errorf("reading token file: %w", err)
	}
	grants, err := ParseGrants(a.path, data)
	if err != nil {
		return nil, err
	}

	a.lastContent = data
	a.lastRead = a.now()
	a.activate(grants)
	if len(grants) == 0 {
		a.log.Warn("token file is empty, all API requests will be rejected", "file", a.path)
	}
	return a, nil
}

// Authenticate returns the caller of a request, or false if the request has no valid credential.
// A client certificate is used only if the TLS listener has verified it and the request has no
// Authorization header.
func (a *Authenticator) Authenticate(r *http.Request) (Caller, bool) {
	if a.path == "" {
		return Caller{Principal: Principal{Name: "anonymous", Role: Admin, VPCs: []string{AllVPCs}}}, true
	}

	grants := *a.grants.Load()
	var grant *activeGrant
	header := r.Header.Get("Authorization")
	hasCertificate := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
	if header == "" && hasCertificate {
		grant = findByCertificate(grants, r.TLS.VerifiedChains[0][0])
	} else {
		scheme, token, _ := strings.Cut(header, " ")
		grant = findByToken(grants, strings.TrimSpace(token))
		if !strings.EqualFold(scheme, "Bearer") {
			grant = nil
		}
	}

	if grant == nil || grant.isExpired(a.now()) {
		return Caller{}, false
	}
	return Caller{Principal: grant.Principal, Revoked: grant.revoked}, true
}

// Principals returns the principals of the unexpired grants. The result may have duplicates.
func (a *Authenticator) Principals() []Principal {
	if a.path == "" {
		return nil
	}
	var principals []Principal
	for _, g := range *a.grants.Load() {
		if !g.isExpired(a.now()) {
			principals = append(principals, g.Principal)
		}
	}
	return principals
}

// IsFaulty reports whether the token file has invalid lines, or admits nobody because it is unreadable.
func (a *Authenticator) IsFaulty() bool { return a.isFaulty.Load() }

// Run reloads the token file and revokes expired grants every second until ctx is done. Only the valid lines of the
// present file count, so that no mistake keeps a deleted token alive. Calls of Run must not overlap.
func (a *Authenticator) Run(ctx context.Context) {
	if a.path == "" {
		<-ctx.Done()
		return
	}

	ticker := time.NewTicker(reloadInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			a.refreshGrants()
		}
	}
}

// refreshGrants is one iteration of Run.
func (a *Authenticator) refreshGrants() {
	a.reloadTokenFile()

	for _, g := range *a.grants.Load() {
		if g.isExpired(a.now()) {
			g.revoke()
		}
	}
}

// reloadTokenFile logs each fault once. It detects changes by content, because a quick
// edit can leave both the size and the modification time unchanged.
func (a *Authenticator) reloadTokenFile() {
	data, err := os.ReadFile(a.path)
	if err != nil {
		if a.lastContent != nil && a.now().Sub(a.lastRead) > unreadableGrace {
			a.lastContent = nil
			a.activate(nil)
			a.isFaulty.Store(true)
			a.log.Error("cannot read the token file, all API requests will be rejected", "error", err)
		}
		return
	}

	a.lastRead = a.now()
	if a.lastContent != nil && bytes.Equal(data, a.lastContent) {
		return
	}
	a.lastContent = data

	grants, err := parseGrants(a.path, data, a.Principals())
	a.activate(grants)
	a.isFaulty.Store(err != nil)
	a.log.Info("reloaded token file", "file", a.path, "entries", len(grants))
	if err != nil {
		a.log.Error("the token file has invalid lines, which admit nobody", "error", err)
	}
}

// activate puts grants into effect, and revokes all others.
func (a *Authenticator) activate(grants []Grant) {
	previous := map[string]*activeGrant{}
	if old := a.grants.Load(); old != nil {
		for _, g := range *old {
			previous[g.String()] = g
		}
	}

	// An unchanged line keeps its activeGrant, so that the watches of its callers stay open.
	active := make([]*activeGrant, len(grants))
	for i, g := range grants {
		if unchanged := previous[g.String()]; unchanged != nil {
			active[i] = unchanged
			delete(previous, g.String())
		} else {
			active[i] = newActiveGrant(g)
		}
	}

	a.grants.Store(&active)
	for _, removed := range previous {
		removed.revoke()
	}
}
