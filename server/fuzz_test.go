package server_test

import (
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// fuzzResources is the content of the database before each request.
const fuzzResources = `
{"items": [
{"apiVersion": "ovn-vpc/v1", "kind": "VPCOffering", "metadata": {"name": "small"}, "spec": {"limits": {"tiers": 3}}},
{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "v"}, "spec": {"cidrs": ["10.0.0.0/8", "fd00::/48"]}},
{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"name": "l", "vpc": "v"}, "spec": {"rules": [{"protocol": "tcp", "ports": [80]}]}},
{"apiVersion": "ovn-vpc/v1", "kind": "Tier", "metadata": {"name": "t", "vpc": "v"}, "spec": {"cidrs": ["10.0.1.0/24"], "acl": "l"}},
{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "a", "vpc": "v"}, "spec": {"tier": "t"}},
{"apiVersion": "ovn-vpc/v1", "kind": "Expectation", "metadata": {"name": "e", "vpc": "v"},
 "spec": {"from": "outside", "to": "t", "traffic": "tcp 22", "expect": "deny"}}
]}`

// FuzzCall checks that every response matches the OpenAPI document and is not a server error.
func FuzzCall(f *testing.F) {
	methods := []string{http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodPost, http.MethodDelete}
	const get, put, patch, post, remove = 0, 1, 2, 3, 4
	for _, seed := range []struct {
		method                  uint8
		target, mediaType, body string
	}{
		{get, "/v1/resources?kind=tier&labels=a%3Db&limit=1", "", ""},
		{get, "/v1/drift?vpc=v", "", ""},
		{get, "/v1/vpcs/v/attachments?tier=t&up=false", "", ""},
		{put, "/v1/vpcs/v", "application/json", `{"spec": {"cidrs": ["10.0.0.0/8"], "mtu": 1400}}`},
		{put, "/v1/vpcs/v/tiers/u", "application/yaml", "spec:\n  cidrs: [10.0.2.0/24]\n"},
		{put, "/v1/vpcs/v/acls/l", "application/x-www-form-urlencoded", `{"spec": {"rules": [{"number": 1, "cidrs": ["::/0"], "tiers": ["t"], "log": true}]}}`},
		{put, "/v1/offerings/small", "application/json", `{"metadata": {"labels": {"a/b": "c"}}, "spec": {"limits": {"tiers": 1}}}`},
		{patch, "/v1/vpcs/v/attachments/a", "application/merge-patch+json", `{"spec": {"hostname": "h", "mac": null}, "metadata": {"labels": {"a": "b"}}}`},
		{post, "/v1/vpcs/v/attachments", "application/json; charset=utf-8", `{"spec": {"tier": "t", "addresses": ["10.0.1.9"]}}`},
		{post, "/v1/validate?strict=true", "application/json", fuzzResources},
		{post, "/v1/plan?prune=true&manager=m", "application/json", fuzzResources},
		{post, "/v1/apply?keepClosed=true", "application/json", fuzzResources},
		{post, "/v1/delete?cascade=true", "application/json", `{"items": [{"kind": "Tier", "vpc": "v", "name": "t"}]}`},
		{post, "/v1/explain", "application/json", `{"text": "name=\"v/l/ingress/1\"", "items": []}`},
		{post, "/v1/trace", "application/json", `{"from": "a", "to": "10.0.1.7", "traffic": "tcp/80", "vpc": "v"}`},
		{post, "/v1/verify", "application/json", `{"items": []}`},
		{post, "/v1/drift/repair", "", ""},
		{remove, "/v1/vpcs/v?cascade=true", "", ""},
	} {
		f.Add(seed.method, seed.target, seed.mediaType, []byte(seed.body))
	}
	// A fuzz worker inherits these descriptors. If ovsdb-server kept them open after
	// the worker is killed, "go test -fuzz" would never end.
	for fd := 3; fd <= 5; fd++ {
		syscall.CloseOnExec(fd)
	}
	s := newFixture(f, sandbox.Options{NoNorthd: true})
	set, diags := manifest.Load(manifest.Input{Name: "fuzzed", Data: []byte(fuzzResources)})
	require.Empty(f, diags)
	// Skip input that the HTTP client cannot send or that net/http rejects itself.
	isInvalidInURL := func(r rune) bool { return unicode.IsControl(r) || unicode.IsSpace(r) || r == unicode.ReplacementChar }
	committed := int64(-1)
	f.Fuzz(func(t *testing.T, method uint8, target, mediaType string, body []byte) {
		address, err := url.Parse(s.url + target)
		switch {
		case err != nil, !strings.HasPrefix(target, "/"), strings.ContainsFunc(target, isInvalidInURL), strings.ContainsFunc(mediaType, unicode.IsControl),
			strings.HasPrefix(address.Path, "/v1/watch"), // never finishes
			strings.Contains(address.RawQuery, "wait"):   // ovn-northd is not running
			return
		}
		s := *s
		s.t = t // the testing.F must not be used inside the fuzz target
		if committed != s.nb.commits.Load() {
			s.resetDatabase(set)
			committed = s.nb.commits.Load()
		}
		r, err := s.tryRequest(methods[int(method)%len(methods)], target, string(body), "Content-Type", mediaType)
		require.NoError(t, err)
		require.Less(t, r.status, 500, r.text)
	})
}

// resetDatabase replaces the content of the database with set.
func (f *fixture) resetDatabase(set *model.Set) {
	f.t.Helper()
	var args []string
	for _, table := range append([]string{store.Table}, translate.Tables()...) {
		args = append(args, "--", "--all", "destroy", table)
	}
	_, err := f.sandbox.NBCtl(f.t.Context(), args...)
	require.NoError(f.t, err)
	_, err = f.engine.Apply(f.t.Context(), set, false, api.WaitNone)
	require.NoError(f.t, err)
}
