// Package alerts_test checks the Prometheus alert rules in packaging/prometheus.
package alerts_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/agent"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	rulesFile = "../../packaging/prometheus/ovn-vpc.rules.yml"
	testsFile = "../../packaging/prometheus/ovn-vpc.test.yml"
)

func readFile(t *testing.T, path string) string {
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

func runPromtool(t *testing.T, stdin string, args ...string) {
	cmd := exec.CommandContext(t.Context(), "promtool", args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "make setup-full installs promtool\n%s", out)
}

func TestRulesPassPromtool(t *testing.T) {
	testflag.SkipIfShort(t, "needs promtool")
	testflag.FullOnly(t)
	runPromtool(t, "", "check", "rules", rulesFile)
	runPromtool(t, "", "test", "rules", testsFile)
}

func TestEveryAlertIsTestedAndDocumented(t *testing.T) {
	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(readFile(t, rulesFile), -1)
	require.NotEmpty(t, alerts)
	for _, alert := range alerts {
		require.Contains(t, readFile(t, testsFile), "alertname: "+alert[1]+"\n")
		require.Contains(t, readFile(t, "../../docs/how-to/monitoring.md"), "`"+alert[1]+"`")
	}
}

func TestRulesUseExportedMetrics(t *testing.T) {
	testflag.FullOnly(t) // It needs promtool.
	binary := program.Build(t, "../..")
	databases := labtest.NewTestSandbox(t, sandbox.Options{})
	nb := databases.NB()
	out, err := exec.CommandContext(t.Context(), binary, "apply", "--nb", nb, "-f", "../../examples/public-web").CombinedOutput()
	require.NoError(t, err, "%s", out)
	agentAPI := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"conditions": [{"type": "forwarding", "state": "up"}]}`)
	}))
	defer agentAPI.Close()
	_, err = databases.SBCtl(t.Context(), "chassis-add", "hv1", "geneve", "192.0.2.1", "--",
		"set", "Chassis", "hv1", `other_config:ovn-cms-options="ovn-vpc-agent=default:dns@`+agentAPI.URL+`"`)
	require.NoError(t, err)
	server := program.Serve(t, binary, "--nb", nb, "--sb", databases.SB())
	var exported []byte
	require.Eventually(t, func() bool {
		exported, err = server.Get(t.Context(), "/metrics")
		hasAgents := strings.Contains(string(exported), "\novn_vpc_chassis_condition_down{")
		return err == nil && hasAgents && strings.Contains(string(exported), "\novn_vpc_drift_findings{")
	}, testflag.Scale(time.Minute), 20*time.Millisecond)
	runPromtool(t, string(exported), "check", "metrics")

	registry, scraped := prometheus.NewRegistry(), httptest.NewRecorder()
	_, err = agent.New(agent.Options{
		Services:   agent.ListServices(),
		OVS:        "unix:unused",
		Registerer: registry,
		Log:        slog.New(slog.DiscardHandler),
		Now:        time.Now,
	})
	require.NoError(t, err)
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(scraped, httptest.NewRequest("GET", "/metrics", nil))
	samples := string(exported) + scraped.Body.String()

	// The unit tests have the label names on which the rules rely.
	for _, selector := range regexp.MustCompile(`(ovn_vpc_\w+)(\{.*?\})?`).FindAllStringSubmatch(readFile(t, rulesFile)+readFile(t, testsFile), -1) {
		sample := regexp.MustCompile(`(?m)^` + selector[1] + `[{ ].*`).FindString(samples)
		require.NotEmpty(t, sample, "%s is not exported", selector[1])
		for _, label := range regexp.MustCompile(`(\w+)[=!]`).FindAllStringSubmatch(selector[2], -1) {
			if label[1] != "job" && label[1] != "instance" {
				require.Contains(t, sample, label[1]+`="`)
			}
		}
	}
}
