package server_test

import (
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

func TestGuideAnswersAnAbuseReport(t *testing.T) {
	box := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	logs := map[string]*servertest.LogBuffer{"hv1": {}, "hv2": {}, "hv3": {}}
	hv1 := startServer(t, box, server.Options{Insecure: true, Log: slog.New(slog.NewTextHandler(logs["hv1"], nil))})
	hv2 := startServer(t, box, server.Options{Insecure: true, Log: slog.New(slog.NewTextHandler(logs["hv2"], nil))})

	hv1.createShop()
	hv1.request("PUT", "/v1/externalnetworks/public",
		`{"spec": {"physicalNetwork": "p", "cidrs": ["203.0.113.0/24"], "pools": ["203.0.113.10-203.0.113.200"], "chassis": ["hv1"]}}`).
		requireStatus(201)
	hv1.request("PUT", "/v1/vpcs/shop/gateways/internet", `{"spec": {"network": "public", "addresses": ["203.0.113.100"]}}`).requireStatus(201)

	// A message must neither look like the line of another address, nor reveal a token.
	const forged = `x" msg="address change" address=203.0.113.10 event=taken`
	token := auth.TokenPrefix + strings.Repeat("a", 43)
	for name, message := range map[string]string{"web-1": forged, "web-2": token} {
		hv1.request("PUT", attachmentsPath+"/"+name+"?message="+url.QueryEscape(message), `{"spec": {"tier": "web"}}`).requireStatus(201)
	}
	require.NotContains(t, logs["hv1"].String(), token)

	const www = "/v1/vpcs/shop/floatingips/www"
	hv2.request("PUT", www, `{"spec": {"address": "203.0.113.10", "attachment": "web-1"}}`).requireStatus(201)
	hv2.request("PATCH", www+"?message=ticket+4711", `{"spec": {"attachment": "web-2"}}`).requireStatus(200)
	patched := time.Now() // the log has milliseconds, and the next line must have a later time
	require.Eventually(t, func() bool { return time.Since(patched) > time.Millisecond }, servertest.Timeout, time.Millisecond)
	hv1.request("DELETE", www, "").requireStatus(200)

	// The guide's command gets the logs from a shell function instead of ssh.
	dir := t.TempDir()
	for node, log := range logs {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "root@"+node), []byte(log.String()), 0o600))
	}
	guide, err := os.ReadFile("../docs/how-to/abuse-report.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```sh\n(.*?)```").FindStringSubmatch(string(guide))
	require.NotNil(t, block)
	shell := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", `ssh() { cat "$1"; }; `+block[1])
	shell.Dir = dir
	output, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", output)

	lines := slices.Collect(strings.Lines(string(output)))
	require.Len(t, lines, 6)
	for i, change := range []string{
		`event=taken holder="FloatingIP shop/www" target="Attachment shop/web-1"`,
		`event=retargeted holder="FloatingIP shop/www" target="Attachment shop/web-2" ` +
			`network="ExternalNetwork public" caller=anonymous manager=server message="ticket 4711" outcome=`,
		`event=released holder="FloatingIP shop/www" target="Attachment shop/web-2"`,
	} {
		require.Regexp(t, change+".*unknown\n$", lines[2*i])
		require.Regexp(t, change+".*committed\n$", lines[2*i+1])
	}
}
