package auth

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// newToken returns a new token and its line for the token file.
func newToken(t *testing.T, name string, role Role, vpcs ...string) (token, line string) {
	token, credential, err := NewToken(rand.Reader)
	require.NoError(t, err)
	return token, Grant{Principal: Principal{Name: name, Role: role, VPCs: vpcs}, Credential: credential}.String()
}

// newTestAuthenticator returns an authenticator for a token file with the given lines, and its log.
func newTestAuthenticator(t *testing.T, lines ...string) (*Authenticator, *servertest.LogBuffer) {
	log := &servertest.LogBuffer{}
	a, err := NewAuthenticator(Options{TokenFile: servertest.NewTokenFile(t, lines...), Log: slog.New(slog.NewTextHandler(log, nil))})
	require.NoError(t, err)
	return a, log
}

// authenticateWith authenticates a request with an Authorization header and a verified chain.
func authenticateWith(a *Authenticator, authorization string, chain ...*x509.Certificate) (Caller, bool) {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	if len(chain) > 0 {
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}
	}
	return a.Authenticate(r)
}

func acceptsToken(a *Authenticator, token string) bool {
	_, ok := authenticateWith(a, "Bearer "+token)
	return ok
}

func TestAuthenticateMatchesVerifiedCertificates(t *testing.T) {
	certificate := func(raw, name string) *x509.Certificate {
		return &x509.Certificate{Raw: []byte(raw), Subject: pkix.Name{CommonName: name}}
	}
	alice, aliceLine := newToken(t, "alice", Viewer, "shop")
	a, _ := newTestAuthenticator(t, aliceLine,
		"agents editor * cert:CN=agent",
		// SHA-256 of "pinned", in the format that openssl prints.
		"pinned admin * cert:sha256:3F:AB:5C:18:1B:D2:8A:09:B6:43:97:DF:76:AE:2B:FA:F1:EA:C1:82:97:9B:5F:DB:7A:34:28:58:00:4F:36:AF")
	for _, c := range []struct {
		raw, name, want string
	}{{"x", "agent", "agents"}, {"pinned", "anything", "pinned"}, {"pinned", "agent", "pinned"}, {"x", "other", ""}, {"x", "", ""}} {
		caller, ok := authenticateWith(a, "", certificate(c.raw, c.name))
		require.Equal(t, c.want, caller.Name)
		require.Equal(t, c.want != "", ok)
	}
	caller, _ := authenticateWith(a, "Bearer "+alice, certificate("x", "agent"))
	require.Equal(t, "alice", caller.Name, "a token takes precedence over a certificate")
	_, ok := authenticateWith(a, "Bearer nonsense", certificate("x", "agent"))
	require.False(t, ok, "an invalid token must not fall back to the certificate")

	r := httptest.NewRequest(http.MethodGet, "/v1/vpcs", nil)
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate("x", "agent")}}
	_, ok = a.Authenticate(r)
	require.False(t, ok, "an unverified certificate must be rejected")
}

func TestInsecureAppliesOnlyWithoutTokenFile(t *testing.T) {
	a, err := NewAuthenticator(Options{Insecure: true})
	require.NoError(t, err)
	caller, _ := authenticateWith(a, "Bearer whatever")
	require.True(t, caller.HasRole(Admin, "shop"))
	require.True(t, caller.HasRole(Admin, ""))

	_, err = NewAuthenticator(Options{})
	require.ErrorContains(t, err, "a token file is required")

	_, line := newToken(t, "alice", Viewer, "*")
	path := servertest.NewTokenFile(t, line)
	a, err = NewAuthenticator(Options{TokenFile: path, Insecure: true, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	_, ok := authenticateWith(a, "")
	require.False(t, ok, "a token file overrides Insecure")
}

func TestInvalidTokenFileIsRejectedWithoutLeakingSecrets(t *testing.T) {
	token, good := newToken(t, "alice", Viewer, "*")
	hash := strings.Fields(good)[3]
	for _, c := range []struct{ line, want string }{
		{"alice viewer *", "3 fields"},
		{token, "1 fields"},
		{"alice viewer * e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", "SHA-256 of an empty string"},
		{"alice viewer * " + hash + " 2030-01-01T00:00:00Z offering=a more", "7 fields"},
		{"alice viewer * " + hash + " offering=", "field 5 is invalid"},
		{"alice viewer * " + hash + " offering=a offering=b", "field 6 is invalid"},
		{"alice viewer * cert:CN=alice offering=A 2030-01-01T00:00:00Z", "invalid offering name"},
		{"alice viewer * " + token, "plaintext token"},
		{"alice viewer * " + hash[1:], "invalid credential"},
		{"alice viewer * " + hash + "ab", "invalid credential"},
		{"alice viewer * cert:sha256:" + hash[2:], "invalid credential"},
		{"alice viewer * cert:CN=", "common name is empty"},
		{"alice root * " + hash, "invalid role"},
		{token + "/x viewer * " + hash, "invalid name"},
		{"alice viewer shop,, " + hash, "invalid VPC pattern"},
		{"alice viewer [a " + hash, "invalid VPC pattern"},
		{"alice viewer Shop " + hash, "invalid VPC pattern"},
		{"alice viewer * " + hash + " tomorrow", "field 5 is invalid"},
		{good + "\nbob admin * " + strings.ToUpper(hash), "line 2 has the same credential"},
	} {
		path := servertest.NewTokenFile(t, "# a comment", c.line)
		_, err := NewAuthenticator(Options{TokenFile: path, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		require.ErrorContains(t, err, c.want, c.line)
		require.ErrorContains(t, err, fmt.Sprintf("%s:%d: ", path, 2+strings.Count(c.line, "\n")))
		require.NotContains(t, err.Error(), hash[2:20])
		require.NotContains(t, err.Error(), token[len(TokenPrefix):])
	}
	_, err := NewAuthenticator(Options{TokenFile: filepath.Join(t.TempDir(), "nosuch")})
	require.ErrorContains(t, err, "reading token file")
}

func TestRunReloadsTokenFile(t *testing.T) {
	alice, aliceLine := newToken(t, "alice", Viewer, "shop")
	bob, bobLine := newToken(t, "bob", Editor, "*")
	a, log := newTestAuthenticator(t, aliceLine, bobLine)
	revoked := func(token string) <-chan struct{} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		c, ok := a.Authenticate(r)
		require.True(t, ok)
		return c.Revoked
	}
	aliceRevoked, bobRevoked := revoked(alice), revoked(bob)
	done := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	go func() { defer close(done); a.Run(ctx) }()

	servertest.WriteTokenFile(t, a.path, bobLine, "alice nonsense")
	require.Eventually(t, func() bool { return strings.Contains(log.String(), a.path+":2: found 2 fields") }, servertest.Timeout, 10*time.Millisecond)
	require.False(t, acceptsToken(a, alice), "an invalid line must not keep a deleted token alive")
	require.True(t, a.IsFaulty())
	require.NotContains(t, log.String(), "nonsense")
	requireClosed(t, aliceRevoked)
	require.True(t, acceptsToken(a, bob))
	requireNotClosed(t, bobRevoked)

	// Changing a token's permissions revokes its previous grant.
	servertest.WriteTokenFile(t, a.path, strings.Replace(bobLine, "editor", "viewer", 1))
	requireClosed(t, bobRevoked)
	bobRevoked = revoked(bob)
	require.Eventually(t, func() bool { return !a.IsFaulty() }, servertest.Timeout, 10*time.Millisecond)

	servertest.WriteTokenFile(t, a.path)
	requireClosed(t, bobRevoked)
	require.False(t, acceptsToken(a, bob), "an empty file must revoke all tokens")
	cancel()
	requireClosed(t, done)
	require.Equal(t, 1, strings.Count(log.String(), "2 fields"), "the error must be logged only once")
}

func TestUnreadableTokenFileAdmitsNobody(t *testing.T) {
	alice, line := newToken(t, "alice", Viewer, "*")
	a, log := newTestAuthenticator(t, line)
	now := time.Now()
	a.now = func() time.Time { return now }
	refreshAfter := func(delay time.Duration) {
		now = now.Add(delay)
		a.refreshGrants()
	}
	refreshAfter(0)
	revoked := (*a.grants.Load())[0].revoked

	// An editor replaces the file.
	require.NoError(t, os.Remove(a.path))
	refreshAfter(unreadableGrace)
	servertest.WriteTokenFile(t, a.path, line)
	refreshAfter(time.Second)
	requireNotClosed(t, revoked)
	require.False(t, a.IsFaulty())

	require.NoError(t, os.Remove(a.path))
	refreshAfter(unreadableGrace + time.Second)
	refreshAfter(time.Second)
	requireClosed(t, revoked)
	require.False(t, acceptsToken(a, alice))
	require.True(t, a.IsFaulty())
	require.Equal(t, 1, strings.Count(log.String(), "no such file"))

	servertest.WriteTokenFile(t, a.path, line)
	refreshAfter(time.Second)
	require.True(t, acceptsToken(a, alice))
	require.False(t, a.IsFaulty())
}

func TestExpiredGrantIsRevoked(t *testing.T) {
	alice, line := newToken(t, "alice", Viewer, "*")
	a, _ := newTestAuthenticator(t, line+" 2030-01-01T00:00:00Z")
	now := time.Date(2029, 12, 31, 23, 59, 59, 0, time.UTC)
	a.now = func() time.Time { return now }
	revoked := (*a.grants.Load())[0].revoked
	a.refreshGrants()
	requireNotClosed(t, revoked)
	require.True(t, acceptsToken(a, alice))
	now = now.Add(time.Second)
	require.False(t, acceptsToken(a, alice))
	a.refreshGrants()
	a.refreshGrants()
	requireClosed(t, revoked)
}

func requireClosed(t *testing.T, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(servertest.Timeout):
		require.FailNow(t, "timed out waiting for the channel to close")
	}
}

func requireNotClosed(t *testing.T, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
		require.FailNow(t, "channel is closed")
	default:
	}
}
