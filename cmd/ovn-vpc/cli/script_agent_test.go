package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// newAgentCmd returns the script command "agent VARIABLE FILE", which answers each request with the file. The file
// is a template with the functions {{datapath "VPC/TIER"}} for the UUID of a tier, and {{ago "3h"}} for a time.
func newAgentCmd(t *testing.T, s *sandbox.Sandbox) func(*testscript.TestScript, bool, []string) {
	now := time.Now()
	functions := template.FuncMap{
		"datapath": func(name string) (string, error) {
			uuid, err := s.SBCtl(t.Context(), "--bare", "--columns=_uuid", "find", "Datapath_Binding", "external_ids:name="+name)
			return strings.TrimSpace(uuid), err
		},
		"recordingSince": func(port string) (string, error) { // in quotes
			since, err := s.SBCtl(t.Context(), "get", "Port_Binding", port, `external_ids:"ovn-vpc:recording-since"`)
			return strings.TrimSpace(since), err
		},
		"ago": func(text string) (string, error) {
			age, err := time.ParseDuration(text)
			return now.Add(-age).Format(time.RFC3339), err
		},
	}
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 {
			ts.Fatalf("usage: agent VARIABLE FILE")
		}
		answer, err := template.New(args[1]).Funcs(functions).Parse(ts.ReadFile(args[1]))
		ts.Check(err)
		var body bytes.Buffer
		ts.Check(answer.Execute(&body, nil))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body.Bytes()) }))
		ts.Defer(server.Close)
		ts.Setenv(args[0], server.URL)
	}
}
