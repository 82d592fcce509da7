package server_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// logLine is a line of the JSON log.
type logLine struct {
	Msg, Request, Method, Path, Caller, Client string
	Reason, VPC, Resource, Chassis, Outcome    string
	DryRun                                     bool
	Changes                                    []string
}

// auditedFixture is a server that keeps its log.
type auditedFixture struct {
	*fixture
	log      *servertest.LogBuffer
	requests int
}

func startAuditedServer(t *testing.T, o server.Options) *auditedFixture {
	log := &servertest.LogBuffer{}
	o.Log = slog.New(slog.NewJSONHandler(log, nil))
	box := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	return &auditedFixture{fixture: startServer(t, box, o), log: log}
}

// awaitLine returns the first matching line. A request is logged after its response is sent.
func (f *auditedFixture) awaitLine(matches func(logLine) bool) (found logLine) {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		for text := range strings.Lines(f.log.String()) {
			found = logLine{}
			if json.Unmarshal([]byte(text), &found) == nil && matches(found) {
				return true
			}
		}
		return false
	}, servertest.Timeout, time.Millisecond)
	return found
}

// logRequest sends a request and returns its line.
func (f *auditedFixture) logRequest(method, path, body string, headers ...string) logLine {
	f.t.Helper()
	f.requests++
	id := fmt.Sprint("audit-", f.requests)
	f.request(method, path, body, append(headers, api.HeaderRequestID, id)...)
	return f.awaitLine(func(l logLine) bool { return l.Msg == "request" && l.Request == id })
}

const changeOpenACL = `{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"name": "open", "vpc": "shop"}, "spec": {"rules": []}}`

func TestWritesAreLoggedWithTheirChanges(t *testing.T) {
	f := startAuditedServer(t, server.Options{Insecure: true})
	f.createShop()
	f.deleteDHCPOptions()
	const attachment = `{"metadata": {"name": "vm"}, "spec": {"tier": "web"}}`
	for _, c := range []struct{ method, path, body, outcome, change string }{
		{"POST", "/v1/drift/repair", "", "committed", "repair Tier shop/web"},
		{"POST", "/v1/drift/repair", "", "unchanged", ""},
		{"POST", "/v1/vpcs/shop/attachments?dryRun=true", attachment, "dry-run", "create Attachment shop/vm"},
		{"POST", "/v1/vpcs/shop/attachments", attachment, "committed", "create Attachment shop/vm"},
		{"POST", "/v1/vpcs/shop/attachments", attachment, "rejected", ""},
		{"PUT", "/v1/vpcs/shop/attachments/vm", attachment, "unchanged", ""},
		{"PATCH", "/v1/vpcs/shop/attachments/vm", `{"spec": {"enabled": false}}`, "committed", "update Attachment shop/vm"},
		{"POST", "/v1/vpcs/shop/acls/open/rules", `{"protocol": "udp"}`, "committed", "update ACL shop/open"},
		{"POST", "/v1/plan", changeOpenACL, "", ""},
		{"POST", "/v1/apply?confirmWithin=1h", changeOpenACL, "committed", "update ACL shop/open"},
		{"POST", "/v1/vpcs/shop/confirm", "", "committed", ""},
		{"POST", "/v1/vpcs/shop/rollback", "", "committed", "update ACL shop/open"},
		{"POST", "/v1/delete", `{"items": [{"kind": "Attachment", "vpc": "shop", "name": "vm"}]}`, "committed", "delete Attachment shop/vm"},
		{"DELETE", "/v1/vpcs/shop", "", "rejected", ""},
		{"DELETE", "/v1/vpcs/shop?cascade=true", "", "committed", "delete Tier shop/web"},
	} {
		line := f.logRequest(c.method, c.path, c.body)
		path, query, _ := strings.Cut(c.path, "?")
		require.Equal(t, path, line.Path)
		require.Equal(t, "anonymous", line.Caller)
		require.Regexp(t, `^127\.0\.0\.1:\d+$`, line.Client)
		require.Equal(t, c.outcome, line.Outcome, c)
		require.Equal(t, query == "dryRun=true", line.DryRun, c)
		if c.body == attachment {
			require.Equal(t, "Attachment shop/vm", line.Resource, c)
		}
		if c.change == "" {
			require.Empty(t, line.Changes, c)
		} else {
			require.Contains(t, line.Changes, c.change, c)
		}

		if c.outcome == "committed" {
			intent := f.awaitLine(func(l logLine) bool { return l.Msg == "write intent" && l.Request == line.Request })
			require.Equal(t, logLine{
				Msg: "write intent", Request: line.Request, Method: c.method, Path: path, Caller: "anonymous", VPC: "shop", Changes: line.Changes,
			}, intent)
		}
	}
}

func TestPartialCommitsAreLogged(t *testing.T) {
	f := startAuditedServer(t, server.Options{Insecure: true})
	f.createShop() // the first write to a database conflicts with every other
	vpc := func(name string) string {
		return `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "` + name + `"}, "spec": {"cidrs": ["10.0.0.0/16"]}}`
	}
	other := engine.New(f.nb.Client, "default", "other")
	set, diags := manifest.Load(manifest.Input{Name: "b.json", Data: []byte(vpc("b"))})
	require.Empty(t, diags)
	f.nb.beforeCommit.Store(new(func() {
		_, err := other.Apply(t.Context(), set, false, api.WaitNone)
		assert.NoError(t, err)
	}))
	line := f.logRequest("POST", "/v1/apply?createOnly=true", `{"items": [`+vpc("a")+`,`+vpc("b")+`]}`)
	require.Equal(t, "partial", line.Outcome)
	require.Equal(t, []string{"create VPC a"}, line.Changes)
}

func TestAutomaticWritesAreLogged(t *testing.T) {
	f := startAuditedServer(t, server.Options{Insecure: true, Drift: api.DriftModeRepair, DriftInterval: 10 * time.Millisecond})
	f.createShop()
	f.deleteDHCPOptions()
	line := f.awaitLine(func(l logLine) bool { return l.Reason == "drift" })
	require.Equal(t, logLine{Msg: "automatic write", Reason: "drift", VPC: "shop", Outcome: "committed",
		Changes: []string{"repair Tier shop/web"}}, line)

	f.request("POST", "/v1/apply?confirmWithin=1s", changeOpenACL).requireStatus(200)
	line = f.awaitLine(func(l logLine) bool { return l.Reason == "expiry" })
	require.Equal(t, "committed", line.Outcome)
	require.Contains(t, line.Changes, "update ACL shop/open")
}

func TestLongNamesAreLoggedWithWholeCharacters(t *testing.T) {
	f := startAuditedServer(t, server.Options{Insecure: true})
	for _, prefix := range []string{"", "a"} {
		line := f.logRequest("POST", "/v1/drain?chassis="+prefix+strings.Repeat("%D0%B6", 200), "")
		require.Regexp(t, `^a?ж+\.\.\.$`, line.Chassis)
	}
}

func TestRejectedWritesAreLoggedWithoutSecrets(t *testing.T) {
	token, credential, err := auth.NewToken(strings.NewReader(strings.Repeat("a", 64)))
	require.NoError(t, err)
	grant := auth.Grant{Principal: auth.Principal{Name: "red", Role: auth.Editor, VPCs: []string{"red-*"}}, Credential: credential}
	f := startAuditedServer(t, server.Options{TokenFile: servertest.NewTokenFile(t, grant.String())})
	red := []string{"Authorization", "Bearer " + token}

	line := f.logRequest("DELETE", "/v1/vpcs/blue-a", "")
	require.Equal(t, "rejected", line.Outcome)
	require.Empty(t, line.Caller)
	line = f.logRequest("DELETE", "/v1/vpcs/blue-a?dryRun=true", "", red...)
	require.Equal(t, "rejected", line.Outcome)
	require.Equal(t, "red", line.Caller)
	require.True(t, line.DryRun)

	require.Equal(t, "/v1/vpcs/a%0Acaller=blue", f.logRequest("DELETE", "/v1/vpcs/a%0Acaller=blue", "", red...).Path)
	require.Less(t, len(f.logRequest("DELETE", "/v1/vpcs/"+strings.Repeat("a", 4000), "", red...).Path), 300)

	f.request("DELETE", "/v1/vpcs/"+token+"?token="+token, "", append(red, api.HeaderRequestID, token)...)
	f.awaitLine(func(l logLine) bool { return l.Path == "/v1/vpcs/ovt_..." })
	body := `{"metadata": {"annotations": {"password": "hunter2"}}, "spec": {"cidrs": ["10.0.0.0/16"]}}`
	require.Equal(t, "committed", f.logRequest("PUT", "/v1/vpcs/red-a?message=hunter2", body, red...).Outcome)
	for _, secret := range []string{strings.TrimPrefix(token, auth.TokenPrefix), credential, "hunter2"} {
		require.NotContains(t, f.log.String(), secret)
	}
}
