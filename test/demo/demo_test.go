// Package demo_test runs the demo scenarios and checks their results. It uses a lab in network
// namespaces or, with -compose, the running container lab.
package demo_test

import (
	"context"
	"flag"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/compose"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/demo"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const repoRoot = "../.."

var useCompose = flag.Bool("compose", false, "use the running lab of docker-compose.yml")

func openEnvironment(t *testing.T) demo.Environment {
	t.Helper()
	if *useCompose {
		env, err := compose.Open(context.WithoutCancel(t.Context()), repoRoot)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, env.Close()) })
		t.Cleanup(func() {
			logs, err := env.Compose(context.WithoutCancel(t.Context()), "logs", "--no-color")
			require.NoError(t, err)
			panictest.CheckLog(t, "the Compose lab", logs)
		})
		return env
	}
	binary := program.Build(t, repoRoot)
	env, err := demo.NewNamespaceEnvironment(context.WithoutCancel(t.Context()), labtest.NewTestLab(t, demo.LabOptions()), binary, repoRoot)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, env.Close()) })
	return env
}

func TestDemoScenarios(t *testing.T) {
	if *useCompose {
		t.Run("doctor finds no problem", testDoctorPasses)
		t.Run("internet has no route out", testInternetHasNoRouteOut)
		t.Run("tcpdump writes a file", testTcpdumpWritesFile)
		t.Run("lab guide", func(t *testing.T) { requireDocumentedOutput(t, readPage(t, "how-to/lab.md")) })
		t.Run("tutorial", testTutorialEndsInCurl)
		t.Run("least privilege guide", testLeastPrivilegeGuide)
		t.Run("guests work in a recreated VPC", testGuestsWorkInRecreatedVPC)
		t.Run("guests recover after hypervisor restart", testGuestsRecoverAfterRestart)
	} else {
		testflag.LongOnly(t) // CI runs the same scenarios in the Compose lab.
	}
	var output strings.Builder
	report, err := demo.Run(t.Context(), openEnvironment(t), io.MultiWriter(t.Output(), &output))
	require.NoError(t, err)
	t.Run("README quotes the output", func(t *testing.T) {
		quote := regexp.MustCompile("(?s)```text\n(.+?)```").FindStringSubmatch(readPage(t, "../README.md"))
		require.NotNil(t, quote)
		require.Contains(t, output.String(), quote[1])
	})
	t.Run("least privilege", func(t *testing.T) { requireLeastPrivilege(t, report.LeastPrivilege) })
	t.Run("connectivity", func(t *testing.T) { requireConnectivity(t, report.Connectivity) })
	t.Run("drops and hits", func(t *testing.T) {
		drop := report.Observation.Drop
		require.Equal(t, []string{"app-2", "web-1", "app/ingress default"}, []string{drop.Attachment, drop.RemoteAttachment, drop.Reason})
		require.EqualValues(t, 3, report.Observation.Connections)
	})
	t.Run("ACL replacement", func(t *testing.T) { requireReplacement(t, report.ACLReplacement) })
	t.Run("migration", func(t *testing.T) { requireMigration(t, report.Migration) })
	t.Run("routing paths", func(t *testing.T) { requirePaths(t, report.Paths) })
	t.Run("names", func(t *testing.T) {
		require.Regexp(t, `^Hello from api-[12] to 10\.100\.1\.11$`, report.Names.VPCPage)
		require.Equal(t, "Hello from internet to 203.0.113.21", report.Names.InternetPage)
	})
	t.Run("failover", func(t *testing.T) { requireFailover(t, report.Failover) })

	if *useCompose { // This comes last, because the uplinks are down for a while after it.
		t.Run("internet keeps its MAC", testInternetKeepsItsMAC)
	}
}

func requireLeastPrivilege(t *testing.T, r demo.LeastPrivilege) {
	require.Regexp(t, `db-1 .* app-2 .* tcp 443 .* demo-strict/egress default`, r.Plan)
	require.Contains(t, r.Plan, "would break 1 of the", "the ACL allows the other connections")
	require.Contains(t, r.Rejection, "db-1 -> app-2 tcp 443")
	require.Equal(t, map[string]lab.Outcome{
		"web-1 -> app-2 tcp 8080": lab.Answered,
		"web-2 -> app-1 tcp 8080": lab.Answered,
		"app-1 -> db-1 tcp 5432":  lab.Answered,
		"db-1 -> app-2 tcp 443":   lab.Answered,
		"web-1 -> db-1 tcp 5432":  lab.TimedOut,
	}, r.Outcomes)
}

func requireFailover(t *testing.T, f demo.Failover) {
	const first, second = "Hello from www-1 to 203.0.113.1", "Hello from www-2 to 203.0.113.1"
	summarize := func(r demo.Responses) []string { return append(slices.Sorted(maps.Keys(r.Pages)), r.Gateway) }
	require.Equal(t, []string{first, second, "hv3"}, summarize(f.Initial))
	require.Equal(t, []string{second, "hv3"}, summarize(f.BackendStopped))
	require.Equal(t, []string{first, second, "hv2"}, summarize(f.UplinkCut))
	require.Equal(t, []string{first, second, "hv3"}, summarize(f.UplinkRestored))
	require.Equal(t, []string{first, second, "hv2"}, summarize(f.GatewayStopped))
	require.Equal(t, []string{first, second, "hv3"}, summarize(f.Restored))
	require.Positive(t, f.Download.Received)
}

// requireConnectivity checks every pair of guests against the policy in the README of examples/three-tier.
func requireConnectivity(t *testing.T, results []demo.Connectivity) {
	ports := []uint16{9, 443, 5432, 8080}
	type expectation struct {
		ping bool
		tcp  map[uint16]lab.Outcome // other ports must time out
	}
	betweenTiers := map[string]expectation{
		"web-app": {ping: true, tcp: map[uint16]lab.Outcome{8080: lab.Answered}},
		"web-db":  {tcp: map[uint16]lab.Outcome{5432: lab.Refused}},
		"app-web": {ping: true, tcp: map[uint16]lab.Outcome{443: lab.Answered}},
		"app-db":  {tcp: map[uint16]lab.Outcome{5432: lab.Answered}},
		"db-web":  {},
		"db-app":  {},
	}
	require.Len(t, results, 5*4)
	for _, r := range results {
		from, _, _ := strings.Cut(r.From, "-")
		to, _, _ := strings.Cut(r.To, "-")
		want, crossTier := betweenTiers[from+"-"+to]
		require.True(t, crossTier || from == to, "%s to %s", r.From, r.To)
		require.Equal(t, want.ping || from == to, r.Ping, "ping from %s to %s", r.From, r.To)
		require.Len(t, r.TCP, len(ports))
		for _, port := range ports {
			outcome := lab.TimedOut
			if from == to {
				outcome = lab.Answered
			} else if special, ok := want.tcp[port]; ok {
				outcome = special
			}
			require.Equal(t, outcome, r.TCP[port], "tcp %d from %s to %s", port, r.From, r.To)
		}
	}
}

func requireReplacement(t *testing.T, r demo.ACLReplacement) {
	require.Greater(t, r.AllowedReplies, 100)
	require.Less(t, r.MaxGap, time.Second, "the stream stalled although both ACLs allow it")
	require.Zero(t, r.DeniedReplies, "messages passed an ACL that denies them")
	require.Equal(t, lab.TimedOut, r.NewConnection)
	require.True(t, r.Resumed)
}

func requireMigration(t *testing.T, m demo.Migration) {
	require.Equal(t, [3]string{"hv1", "hv3", "hv3"}, [3]string{m.From, m.To, m.Chassis})
	require.Greater(t, m.Sent, 10)
	require.GreaterOrEqual(t, m.Received, m.Sent*9/10, "too many of %d pings were lost", m.Sent)
}

func requirePaths(t *testing.T, results []demo.Path) {
	const n = demo.PingCount
	type counts = []demo.PacketCount
	require.Equal(t, []demo.Path{
		{From: "web-1", To: "app-1", Distributed: true, Packets: counts{{}, {}, {}}},
		{From: "web-1", To: "app-2", Distributed: true, Packets: counts{{In: n, Out: n}, {In: n, Out: n}, {}}},
		{From: "web-1", To: "app-1", Packets: counts{{In: 2 * n, Out: 2 * n}, {}, {In: 2 * n, Out: 2 * n}}},
		{From: "web-1", To: "app-2", Packets: counts{{In: n, Out: n}, {In: n, Out: n}, {In: 2 * n, Out: 2 * n}}},
	}, results)
}
