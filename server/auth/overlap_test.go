package auth

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// newTenantToken returns a token and its line, for an editor whose offering has the editor's name.
func newTenantToken(t *testing.T, name, pattern string) (token, line string) {
	token, credential, err := NewToken(rand.Reader)
	require.NoError(t, err)
	return token, Grant{Principal: Principal{Name: name, Role: Editor, VPCs: []string{pattern}, Offering: name}, Credential: credential}.String()
}

func TestPatternsOfTenantsMustNotOverlap(t *testing.T) {
	const red = "red editor red-*,shop cert:CN=red offering=red"
	for other, isValid := range map[string]bool{
		"b editor red-team-* cert:CN=b offering=b":  false,
		"b viewer red-1 cert:CN=b offering=b":       false,
		"b editor red-* cert:CN=b offering=b":       false,
		"b editor * cert:CN=b offering=b":           false,
		"b editor *-prod cert:CN=b offering=b":      false,
		"b admin b,sho? cert:CN=b offering=b":       false,
		"b editor [q-s]ho[^x] cert:CN=b offering=b": false,

		"b editor blue-* cert:CN=b offering=b":    true,
		"b editor red,shop? cert:CN=b offering=b": true,
		"b editor [^r]*-1 cert:CN=b offering=b":   true,
		"b editor red-* cert:CN=b offering=red":   true, // the tenant's pipeline
		"red editor red-* cert:CN=b offering=b":   true, // the tenant moves to another offering
		"b editor red-* cert:CN=b":                true, // support staff
		"b operator * cert:CN=b offering=b":       true, // a portal
		"b admin * cert:CN=b offering=b":          true,
	} {
		for _, file := range []string{red + "\n" + other, other + "\n" + red} {
			grants, err := ParseGrants("tokens", []byte(file))
			if isValid {
				require.NoError(t, err, file)
				require.Len(t, grants, 2, file)
			} else {
				require.ErrorContains(t, err, "overlaps", file)
				require.Empty(t, grants, file)
			}
		}
	}
}

func TestOverlappingTenantsStopTheStart(t *testing.T) {
	_, red := newTenantToken(t, "red", "red-*")
	_, team := newTenantToken(t, "red-team", "red-team-*")
	path := servertest.NewTokenFile(t, red, "# a comment", team)

	_, err := NewAuthenticator(Options{TokenFile: path})
	require.ErrorContains(t, err, path+":1: pattern red-* of tenant red overlaps pattern red-team-* of tenant red-team on line 3")
	require.ErrorContains(t, err, path+":3: pattern red-team-* of tenant red-team overlaps pattern red-* of tenant red on line 1")
}

func TestReloadRejectsOnlyTheNewTenantOfAnOverlap(t *testing.T) {
	team, teamLine := newTenantToken(t, "red-team", "red-team-*")
	rotated, rotatedLine := newTenantToken(t, "red-team", "red-team-*")
	red, redLine := newTenantToken(t, "red", "red-*")
	blue, blueLine := newTenantToken(t, "blue", "blue-*")
	a, log := newTestAuthenticator(t, teamLine, blueLine)
	caller, _ := authenticateWith(a, "Bearer "+team)
	reload := func(lines ...string) {
		servertest.WriteTokenFile(t, a.path, lines...)
		a.refreshGrants()
	}

	// The position of the new line does not matter. The same edit revokes a token.
	for _, lines := range [][]string{{redLine, teamLine}, {teamLine, redLine}} {
		reload(lines...)
		require.False(t, acceptsToken(a, red))
		require.False(t, acceptsToken(a, blue))
		require.True(t, acceptsToken(a, team))
		require.True(t, a.IsFaulty())
	}
	requireNotClosed(t, caller.Revoked)
	require.Contains(t, log.String(), a.path+":1: pattern red-* of tenant red overlaps")

	// The first tenant can still replace its token.
	reload(redLine, rotatedLine)
	require.False(t, acceptsToken(a, team))
	require.True(t, acceptsToken(a, rotated))
	require.False(t, acceptsToken(a, red))

	// A line that grows into the VPCs of another tenant counts as new.
	reload(blueLine, rotatedLine)
	require.False(t, a.IsFaulty())
	reload(strings.Replace(blueLine, "blue-*", "blue-*,r*", 1), rotatedLine)
	require.False(t, acceptsToken(a, blue))
	require.True(t, acceptsToken(a, rotated))

	// If both tenants are new, nothing shows who owns the VPCs.
	reload(blueLine)
	reload(redLine, teamLine, blueLine)
	require.False(t, acceptsToken(a, red))
	require.False(t, acceptsToken(a, team))
	require.True(t, acceptsToken(a, blue))
}

func TestCompatibleEndsHideNoOverlap(t *testing.T) {
	terms := []string{"", "a", "b", "*", "?", "[ab]", "[^a]"}
	var patterns []string
	for _, first := range terms {
		for _, second := range terms {
			patterns = append(patterns, first+second, first+"a"+second)
		}
	}

	for _, a := range patterns {
		for _, b := range patterns {
			if !haveCompatibleEnds(a, b) {
				require.False(t, patternsOverlap(a, b), "%s and %s", a, b)
			}
		}
	}
}

func BenchmarkParseGrantsOfManyTenants(b *testing.B) {
	var file []byte
	for i := range 1000 {
		file = fmt.Appendf(file, "t%d editor t%[1]d--* cert:CN=t%[1]d offering=t%[1]d\n", i)
	}
	for b.Loop() {
		_, err := ParseGrants("tokens", file)
		require.NoError(b, err)
	}
}
