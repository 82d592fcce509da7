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

// reloadInterval is how often Run reads the token file.
const reloadInterval = time.Second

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

	// After construction, only Run accesses these fields.
	lastContent []byte
	lastError   string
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

	if err := a.loadTokenFile(); err != nil {
		return nil, err
	}
	if len(*a.grants.Load()) == 0 {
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

// Run reloads the token file and revokes expired grants every second until ctx is done. While the
// file is unreadable or invalid, the previous grants stay active. Calls of Run must not overlap.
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

// refreshGrants is one iteration of Run. It logs a persistent error only once.
func (a *Authenticator) refreshGrants() {
	message := ""
	if err := a.loadTokenFile(); err != nil {
		if message = err.Error(); message != a.lastError {
			a.log.Error("failed to reload token file, keeping the previous tokens", "error", err)
		}
	}
	a.lastError = message

	for _, g := range *a.grants.Load() {
		if g.isExpired(a.now()) {
			g.revoke()
		}
	}
}

// loadTokenFile activates the grants in the file and revokes all others. It detects changes by
// content, because a quick edit can leave both the size and the modification time unchanged.
func (a *Authenticator) loadTokenFile() error {
	data, err := os.ReadFile(a.path)
	if err != nil {
		return fmt.Errorf("reading token file: %w", err)
	}
	if a.lastContent != nil && bytes.Equal(data, a.lastContent) {
		return nil
	}

	a.lastContent = data
	grants, err := ParseGrants(a.path, data)
	if err != nil {
		return err
	}

	previous := map[string]*activeGrant{}
	if old := a.grants.Load(); old != nil {
		for _, g := range *old {
			previous[g.String()] = g
		}
		a.log.Info("reloaded token file", "file", a.path, "entries", len(grants))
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
	return nil
}
