package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Grant is one line of a token file. It binds a credential to a principal. Fields are separated
// by whitespace; empty lines and lines that start with # are ignored:
//
//	NAME ROLE PATTERN[,PATTERN...] CREDENTIAL [EXPIRES] [offering=NAME]
//
// EXPIRES is an RFC 3339 time. The optional fields may appear in either order. Each credential must
// be unique, but names may repeat, so that a token can be rotated without downtime.
//
// Two lines with different names and different offerings belong to different tenants, so their patterns must not overlap.
type Grant struct {
	Principal
	// Credential is one of
	//
	//	HEX              the SHA-256 of a bearer token, 64 hexadecimal digits
	//	cert:sha256:HEX  the SHA-256 of a client certificate (its fingerprint; colons are allowed)
	//	cert:CN=NAME     the common name of a client certificate's subject, without spaces
	//
	// A certificate must also pass TLS verification. A fingerprint takes precedence over a common
	// name.
	Credential string
	Expires    time.Time // zero if the grant never expires
}

const (
	tokenBytes        = 32
	fingerprintPrefix = "cert:sha256:"
	commonNamePrefix  = "cert:CN="
	offeringPrefix    = "offering="
)

// TokenPrefix starts every token that NewToken returns.
const TokenPrefix = api.TokenPrefix

// isResourceName reports whether a text can be the name of a VPC or an offering.
func isResourceName(text string) bool { return model.VPCID(text).HasValidNames() }

// NewToken generates a bearer token from random, normally crypto/rand.Reader. It also returns the
// token's hash, for use as Grant.Credential.
func NewToken(random io.Reader) (token, credential string, err error) {
	secret := make([]byte, tokenBytes)
	if _, err := io.ReadFull(random, secret); err != nil {
		return "", "", fmt.Errorf("generating token: %w", err)
	}
	token = TokenPrefix + base64.RawURLEncoding.EncodeToString(secret)
	sum := sha256.Sum256([]byte(token))
	return token, hex.EncodeToString(sum[:]), nil
}

// String formats the grant as a line of a token file, without the newline.
func (g Grant) String() string {
	fields := []string{g.Name, string(g.Role), strings.Join(g.VPCs, ","), g.Credential}
	if !g.Expires.IsZero() {
		fields = append(fields, g.Expires.UTC().Format(time.RFC3339))
	}
	if g.Offering != "" {
		fields = append(fields, offeringPrefix+g.Offering)
	}
	return strings.Join(fields, " ")
}

// ParseGrants returns the valid lines of a token file, even with an error. The error lists every invalid line by
// file name and line number. It never quotes a malformed line, which could contain a secret.
// If the patterns of two tenants overlap, both lines are invalid.
func ParseGrants(file string, data []byte) ([]Grant, error) {
	return parseGrants(file, data, nil)
}

// parseGrants is like ParseGrants, but an overlap does not invalidate the line of a principal that is already admitted.
// Suppose that "red-team-*" is in use, and someone adds a line for "red-*" anywhere in the file. Only that new line
// is invalid, so the mistake does not lock out red-team. The admitted principals must not overlap each other.
func parseGrants(file string, data []byte, admitted []Principal) ([]Grant, error) {
	lines, err := parseLines(file, data)
	errs := []error{err}

	var grants []Grant
	for _, line := range lines {
		if !slices.ContainsFunc(admitted, line.equal) {
			if err := line.checkOverlap(lines); err != nil {
				errs = append(errs, fmt.Errorf("%s:%d: %w", file, line.number, err))
				continue
			}
		}
		grants = append(grants, line.Grant)
	}
	return grants, errors.Join(errs...)
}

// parseLines returns the lines that are well-formed and repeat no credential, and an error for each other line.
func parseLines(file string, data []byte) ([]grantLine, error) {
	var lines []grantLine
	var errs []error
	seen := map[string]int{} // line number by credential
	number := 0
	for line := range strings.Lines(string(textfile.Decode(data))) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}

		g, err := parseGrant(strings.Fields(line))
		if first, duplicate := seen[g.Credential]; err == nil && duplicate {
			err = fmt.Errorf("line %d has the same credential (remove one of them)", first)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", file, number, err))
			continue
		}

		seen[g.Credential] = number
		lines = append(lines, grantLine{Grant: g, number: number})
	}
	return lines, errors.Join(errs...)
}

func parseGrant(fields []string) (Grant, error) {
	if len(fields) < 4 || len(fields) > 6 {
		return Grant{}, fmt.Errorf("found %d fields, expected NAME ROLE PATTERN[,PATTERN...] CREDENTIAL [EXPIRES] [offering=NAME] "+
			"(generate a line with ovn-vpc token new)", len(fields))
	}

	g := Grant{
		Principal:  Principal{Name: fields[0], Role: Role(fields[1]), VPCs: strings.Split(fields[2], ",")},
		Credential: normalizeCredential(fields[3]),
	}

	for i, field := range fields[4:] {
		offering, isOffering := strings.CutPrefix(field, offeringPrefix)
		expires, err := time.Parse(time.RFC3339, field)
		switch {
		case isOffering && offering != "" && g.Offering == "":
			g.Offering = offering
		case err == nil && g.Expires.IsZero():
			g.Expires = expires
		default:
			return Grant{}, fmt.Errorf("field %d is invalid: expected at most one RFC 3339 time, such as 2030-12-31T23:59:59Z, "+
				"and at most one offering=NAME", i+5)
		}
	}
	return g, g.Check()
}

// normalizeCredential lowercases hashes and removes the colons from fingerprints.
func normalizeCredential(credential string) string {
	if strings.HasPrefix(credential, commonNamePrefix) {
		return credential
	}
	if fingerprint, ok := strings.CutPrefix(credential, fingerprintPrefix); ok {
		return fingerprintPrefix + strings.ToLower(strings.ReplaceAll(fingerprint, ":", ""))
	}
	if strings.HasPrefix(credential, TokenPrefix) {
		return credential
	}
	return strings.ToLower(credential)
}

// Check returns an error that lists the invalid fields of the grant. It never quotes a value,
// because a token may have been pasted into the wrong field.
func (g Grant) Check() error {
	var errs []error
	if !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@:-]{0,62}$`).MatchString(g.Name) {
		errs = append(errs, errors.New("invalid name: must be 1 to 63 letters, digits or . _ @ : - and start with a letter or digit"))
	}
	if !slices.Contains(Roles(), g.Role) {
		errs = append(errs, errors.New("invalid role: must be viewer, editor, operator or admin"))
	}
	if g.Offering != "" && !isResourceName(g.Offering) {
		errs = append(errs, errors.New("invalid offering name: must be 1 to 63 lowercase letters, digits or hyphens"))
	}

	pattern := regexp.MustCompile(`^[]a-z0-9*?[^-]+$`) // the characters of names and of globs
	isInvalid := func(p string) bool {
		_, err := path.Match(p, "")
		return err != nil || !pattern.MatchString(p)
	}
	if len(g.VPCs) == 0 || slices.ContainsFunc(g.VPCs, isInvalid) {
		errs = append(errs, errors.New("invalid VPC pattern: must be a name or glob such as shop, shop-*, team[12]-? or *"))
	}
	return errors.Join(append(errs, checkCredential(g.Credential))...)
}

func checkCredential(credential string) error {
	if strings.HasPrefix(credential, TokenPrefix) {
		return errors.New("credential is a plaintext token: store its SHA-256 instead (printf %s TOKEN | sha256sum) " +
			"and replace the token if others could read the file")
	}

	if name, ok := strings.CutPrefix(credential, commonNamePrefix); ok {
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' }) {
			return errors.New("common name is empty or contains whitespace (use cert:sha256:FINGERPRINT instead)")
		}
		return nil
	}

	digits := strings.TrimPrefix(credential, fingerprintPrefix)
	sum, err := hex.DecodeString(digits)
	if err != nil || len(sum) != sha256.Size {
		return errors.New("invalid credential: must be the token's SHA-256 in 64 hex digits, cert:sha256:FINGERPRINT or cert:CN=NAME")
	}
	// Hashing an unset shell variable gives this value, which would match a request without a token.
	if [sha256.Size]byte(sum) == sha256.Sum256(nil) {
		return errors.New("credential is the SHA-256 of an empty string (generate a token with ovn-vpc token new)")
	}
	return nil
}

// activeGrant is a grant that an Authenticator has loaded.
type activeGrant struct {
	Grant
	tokenHash [sha256.Size]byte // valid if isToken
	isToken   bool
	revoked   chan struct{} // closed by revoke
}

func newActiveGrant(g Grant) *activeGrant {
	active := &activeGrant{Grant: g, revoked: make(chan struct{})}
	// The credential of a certificate starts with "cert:", so it is not hexadecimal.
	if sum, err := hex.DecodeString(g.Credential); err == nil {
		active.tokenHash = [sha256.Size]byte(sum)
		active.isToken = true
	}
	return active
}

func (g *activeGrant) isExpired(now time.Time) bool {
	return !g.Expires.IsZero() && !now.Before(g.Expires)
}

// revoke notifies the callers that use the grant. It must not be called concurrently.
func (g *activeGrant) revoke() {
	select {
	case <-g.revoked:
	default:
		close(g.revoked)
	}
}

// findByToken returns the grant of a bearer token, or nil. Its running time does not depend on
// whether or where the token is found.
func findByToken(grants []*activeGrant, token string) *activeGrant {
	sum := sha256.Sum256([]byte(token))
	found := -1
	for i, g := range grants {
		if g.isToken {
			found = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(sum[:], g.tokenHash[:]), i, found)
		}
	}

	if found < 0 {
		return nil
	}
	return grants[found]
}

// findByCertificate returns the grant that matches a verified certificate's fingerprint or, failing
// that, its common name. It returns nil if there is none.
func findByCertificate(grants []*activeGrant, c *x509.Certificate) *activeGrant {
	sum := sha256.Sum256(c.Raw)
	for _, credential := range []string{fingerprintPrefix + hex.EncodeToString(sum[:]), commonNamePrefix + c.Subject.CommonName} {
		if i := slices.IndexFunc(grants, func(g *activeGrant) bool { return g.Credential == credential }); i >= 0 {
			return grants[i]
		}
	}
	return nil
}
