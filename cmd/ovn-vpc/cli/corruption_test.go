package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// initialSpecs is applied before the database is corrupted.
const initialSpecs = `
{apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: small}, spec: {limits: {tiers: 9}}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/8, "fd00::/32"], offering: small}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: l, vpc: shop},
  spec: {rules: [{protocol: tcp, ports: [80, 8000-9000], tiers: [web], log: true}, {protocol: icmp, icmp: {type: 8}, cidrs: [192.0.2.0/24]}]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.1.0/24], reserved: [10.0.1.9-10.0.1.20]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: db, vpc: shop}, spec: {cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"], acl: l, dhcp: {dnsServers: [10.0.1.3]}}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web-1, vpc: shop, labels: {a: b}}, spec: {tier: web, allowedAddresses: [10.9.0.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: db-1, vpc: shop}, spec: {tier: db}}
---
{apiVersion: ovn-vpc/v1, kind: Expectation, metadata: {name: e, vpc: shop}, spec: {from: outside, to: db, traffic: tcp 22, expect: deny}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: other}, spec: {cidrs: [10.0.0.0/8]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: other}, spec: {cidrs: [10.0.1.0/24]}}
`

// corruptionFixture runs commands and REST requests against one database.
type corruptionFixture struct {
	nb         string
	url        string
	specFile   string // contains initialSpecs
	exportFile string // contains the exported specs, with defaults and allocations
}

// After random changes to rows and records, every command and route returns a result or an error.
// Reads write nothing, and unmanaged rows never change. Drift reports changed labels, and a repair
// followed by an apply restores the rows.
func TestCommandsSurviveRandomCorruption(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f := &corruptionFixture{nb: s.NB(), specFile: filepath.Join(t.TempDir(), "specs.yaml"), exportFile: filepath.Join(t.TempDir(), "export.yaml")}
	require.NoError(t, os.WriteFile(f.specFile, []byte(initialSpecs), 0o600))
	f.url, _ = startServer(t, s, "--insecure")
	testflag.Check(t, 3, 15, func(t *rapid.T) {
		db := dialRaw(t, f.nb)
		defer db.Close()
		db.deleteAll(t)
		f.runCommand(t, exitOK, "apply", "-f", f.specFile)
		require.NoError(t, os.WriteFile(f.exportFile, []byte(f.runCommand(t, exitOK, "export")), 0o600))
		c := &corrupter{T: t, db: db, steps: rapid.IntRange(1, 4).Draw(t, "steps")}
		for range c.steps {
			c.corruptRandomRow()
		}
		f.checkReadsDoNotWrite(t, db, c)
		f.checkWritesAndRepair(t, db)
	})
}

func (f *corruptionFixture) checkReadsDoNotWrite(t *rapid.T, db *rawNB, c *corrupter) {
	before := db.dumpAll(t)
	drift := f.runCommand(t, exitOK, "drift", "-o", "json")
	if len(c.wantInDrift) == 1 && c.steps == 1 {
		require.Contains(t, drift, c.wantInDrift[0].id, "drift did not report the changed row")
	}
	for _, args := range drawSubset(t, 6,
		"get all -o yaml", "get attachments -o wide", "get vpc shop", "get acl shop/l -o json", "get expectations -o json", "get offerings",
		"describe vpc shop", "describe tier shop/db", "describe attachment shop/web-1", "describe acl shop/l",
		"plan --rows -f "+f.specFile, "plan --prune -o json -f "+f.specFile, "plan -f "+f.exportFile, "validate -f "+f.specFile,
		"drift", "drift --vpc shop --exit-code", "export", "export --vpc shop", "reach --vpc shop --rules", "reach --vpc shop --by attachment -o json",
		"reach -f "+f.specFile, "verify --vpc shop", "verify -f "+f.specFile, "trace web-1 db-1 tcp/80 --vpc shop",
		"trace tier/db outside --vpc shop -o json",
		"trace web-1 tier/db --vpc shop -f "+f.specFile, "explain shop/l/ingress/1", "explain shop/l/ingress/1 -f "+f.specFile,
	) {
		f.runCommand(t, anyExit, strings.Fields(args)...)
	}
	for _, path := range drawSubset(t, 6, "/metrics", "/v1/resources?builtins=true&managers=true",
		"/v1/resources?kind=attachment&up=false", "/v1/vpcs", "/v1/offerings/small", "/v1/vpcs/shop",
		"/v1/vpcs/shop/tiers", "/v1/vpcs/shop/tiers/db", "/v1/vpcs/shop/acls/l", "/v1/vpcs/shop/attachments?tier=web", "/v1/vpcs/shop/attachments/web-1",
		"/v1/vpcs/shop/expectations", "/v1/vpcs/shop/expectations/e", "/v1/export", "/v1/drift", "/v1/drift?vpc=shop", "/v1/verify", "/v1/reach?vpc=shop") {
		f.sendRequest(t, http.MethodGet, path, "")
	}
	for _, path := range drawSubset(t, 2, "/v1/plan?prune=true", "/v1/validate?strict=true", "/v1/verify") {
		f.sendRequest(t, http.MethodPost, path, initialSpecs)
	}
	f.sendRequest(t, http.MethodPost, "/v1/trace", `{"from": "web-1", "to": "db-1", "traffic": "tcp/80", "vpc": "shop"}`)
	f.sendRequest(t, http.MethodPost, "/v1/explain", `{"text": "shop/l/ingress/1"}`)
	require.Equal(t, before, db.dumpAll(t), "a read-only command changed the database")
}

// drawSubset returns count random choices, to keep each test case short.
func drawSubset(t *rapid.T, count int, choices ...string) []string {
	return rapid.Permutation(choices).Draw(t, "subset")[:count]
}

// checkWritesAndRepair makes a random change, then checks that a repair converges and preserves
// unmanaged rows.
func (f *corruptionFixture) checkWritesAndRepair(t *rapid.T, db *rawNB) {
	unmanaged := db.dumpUnmanaged(t)
	switch rapid.IntRange(0, 3).Draw(t, "change") {
	case 0:
		f.runCommand(t, anyExit, "patch", "tier", "shop/web", "--set", "acl=l")
		f.runCommand(t, anyExit, "delete", "attachment", "shop/web-1")
	case 1:
		f.sendRequest(t, http.MethodPost, "/v1/vpcs/shop/attachments", `{"spec": {"tier": "web"}}`)
		f.sendRequest(t, http.MethodPut, "/v1/vpcs/shop/attachments/db-1", `{"spec": {"tier": "db", "enabled": false}}`)
		f.sendRequest(t, http.MethodPatch, "/v1/vpcs/shop/tiers/db", `{"metadata": {"labels": {"a": "b"}}}`)
		f.sendRequest(t, http.MethodPatch, "/v1/vpcs/shop/tiers/web", `{"spec": {"acl": "l"}}`)
		f.sendRequest(t, http.MethodPut, "/v1/offerings/small", `{"spec": {"capabilities": {"distributedRouting": true}}}`)
		f.sendRequest(t, http.MethodDelete, "/v1/vpcs/shop/attachments/db-1", "")
	case 2:
		f.runCommand(t, anyExit, "delete", "vpc", "shop", "--cascade")
		f.runCommand(t, anyExit, "delete", "-f", f.specFile)
	}
	f.runCommand(t, anyExit, "drift", "--repair")
	f.sendRequest(t, http.MethodPost, "/v1/drift/repair", "")
	f.checkCorruptRecordsPreserved(t, db)
	if run([]string{"--nb", f.nb, "apply", "--overwrite-corrupt", "-f", f.exportFile}, strings.NewReader(""), io.Discard, io.Discard) == exitOK {
		f.runCommand(t, anyExit, "drift", "--repair")
		var remaining api.DriftReport
		require.NoError(t, json.Unmarshal([]byte(f.runCommand(t, exitOK, "drift", "-o", "json")), &remaining))
		for _, finding := range remaining.Findings {
			if !strings.Contains(finding.Problem, "names no known resource") {
				require.Equal(t, api.DriftUnreadable, finding.Kind, "not repaired: %+v", finding)
			}
		}
	}
	require.Equal(t, unmanaged, db.dumpUnmanaged(t), "unmanaged rows were changed")
}

// checkCorruptRecordsPreserved checks that a plain apply overwrites no corrupt record.
func (f *corruptionFixture) checkCorruptRecordsPreserved(t *rapid.T, db *rawNB) {
	var report api.DriftReport
	require.NoError(t, json.Unmarshal([]byte(f.runCommand(t, exitOK, "drift", "-o", "json")), &report))
	corrupt := map[string]bool{}
	for _, finding := range report.Findings {
		if strings.Contains(finding.Problem, "record is corrupt") {
			corrupt["ovn-vpc/default/record/"+strings.Replace(finding.Resource, " ", "/", 1)] = true
		}
	}
	specs := func() map[string]string {
		all := map[string]string{}
		for _, r := range db.selectAll(t) {
			if corrupt[r.name] {
				all[r.id] = r.ids["spec"]
			}
		}
		return all
	}
	before := specs()
	f.runCommand(t, anyExit, "apply", "-f", f.exportFile)
	require.Equal(t, before, specs(), "a corrupt record was overwritten")
}

// anyExit accepts any documented exit code.
const anyExit = -1

// runCommand runs a command in this process, checks its exit code and returns its standard output.
func (f *corruptionFixture) runCommand(t *rapid.T, want int, args ...string) string {
	var stdout, stderr bytes.Buffer
	code := run(append([]string{"--nb", f.nb, "--timeout", "1m"}, args...), strings.NewReader(""), &stdout, &stderr)
	if want != anyExit {
		require.Equal(t, want, code, "%v: %s%s", args, truncateForLog(stdout.String()), truncateForLog(stderr.String()))
	}
	require.Contains(t, []int{exitOK, exitFailure, exitCheckFailed, exitInvalid, exitConflict}, code)
	if code != exitOK && code != exitCheckFailed {
		require.Contains(t, stderr.String(), "error", "%v", args)
	}
	return stdout.String()
}

func truncateForLog(text string) string { return text[:min(len(text), 2000)] }

// sendRequest sends a REST request and fails on a 5xx response.
func (f *corruptionFixture) sendRequest(t *rapid.T, method, path, body string) {
	ctx, cancel := context.WithTimeout(context.Background(), testflag.Scale(time.Minute))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, f.url+path, strings.NewReader(body))
	require.NoError(t, err)
	request.Header.Set("Content-Type", "application/json")
	if body == initialSpecs {
		request.Header.Set("Content-Type", "application/yaml")
	}
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err, "%s %s", method, path)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Less(t, response.StatusCode, http.StatusInternalServerError, "%s %s: %s", method, path, truncateForLog(string(text)))
}

// row is a database row in OVSDB's JSON encoding.
type row struct {
	table string
	id    string
	name  string
	ids   map[string]string
	raw   map[string]any
}

func (r row) isManaged() bool { return r.ids["ovn-vpc:owner"] == "default" }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func managedTables() []string {
	return append(translate.Tables(), store.Table)
}

func mustMarshal(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Errorf("encoding JSON: %w", err))
	}
	return string(text)
}
