package server_test

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestDoctorWarnsAboutOfferingsThatCredentialsName(t *testing.T) {
	f, tokens := serveWithTokens(t, sandbox.Options{},
		auth.Principal{Name: "owner", Role: auth.Admin, VPCs: []string{"*"}},
		auth.Principal{Name: "red", Role: auth.Editor, VPCs: []string{"red-*"}, Offering: "red"},
		auth.Principal{Name: "misspelled", Role: auth.Editor, VPCs: []string{"blue-*"}, Offering: "rde"},
		auth.Principal{Name: "unlimited", Role: auth.Editor, VPCs: []string{"green-*"}},
		auth.Principal{Name: "orchestrator", Role: auth.Operator, VPCs: []string{"*"}},
		auth.Principal{Name: "noc", Role: auth.Viewer, VPCs: []string{"*"}})
	asOwner := []string{"Authorization", "Bearer " + tokens["owner"]}
	for _, name := range []string{"red", "internal"} {
		f.request("PUT", "/v1/offerings/"+name, `{"spec": {"limits": {"tiers": 4}}}`, asOwner...).requireStatus(http.StatusCreated)
	}

	check := f.runDoctor("quotas", asOwner...)
	require.Equal(t, api.CheckWarning, check.Status)
	require.Len(t, check.Findings, 3)
	require.Regexp(t, "^VPCOffering red .* floatingIPs, .* vpcs$", check.Findings[0].Problem)
	require.Regexp(t, `^credential "misspelled" names the offering "rde"`, check.Findings[1].Problem)
	require.Regexp(t, `^credential "unlimited" has no offering`, check.Findings[2].Problem)
}

// runDoctor returns the result of one check.
func (f *fixture) runDoctor(name string, headers ...string) api.DoctorCheck {
	var report api.DoctorReport
	f.request("GET", "/v1/doctor", "", headers...).requireStatus(http.StatusOK).decodeInto(&report)
	return report.Checks[slices.IndexFunc(report.Checks, func(c api.DoctorCheck) bool { return c.Name == name })]
}

// startAfterDriftPass returns a server that has completed its only drift pass.
func startAfterDriftPass(t *testing.T, s *sandbox.Sandbox) *fixture {
	f := startServer(t, s, server.Options{Insecure: true, Drift: api.DriftModeReport, DriftInterval: time.Hour})
	require.Eventually(t, func() bool {
		var summary api.DriftSummary
		f.request("GET", "/v1/drift/summary", "").decodeInto(&summary)
		return !summary.CheckedAt.IsZero()
	}, servertest.Timeout, 10*time.Millisecond)
	return f
}

func TestDoctorUsesTheLastDriftPass(t *testing.T) {
	testflag.FullOnly(t)
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	withoutPass := serveInsecure(t, s)
	withoutPass.createShop()
	withoutPass.request("PUT", "/v1/vpcs/lab", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`).requireStatus(http.StatusCreated)
	beforeDamage := startAfterDriftPass(t, s)

	// One VPC gets a finding, and the other only a note that affects traffic.
	withoutPass.deleteDHCPOptions()
	_, err := s.NBCtl(t.Context(), "lr-policy-add", "lab", "1", "ip4", "drop")
	require.NoError(t, err)
	afterDamage := startAfterDriftPass(t, s)

	check := beforeDamage.runDoctor("drift")
	require.Equal(t, api.CheckOK, check.Status)
	require.Regexp(t, `^no known drift \(to check again now, run ovn-vpc drift\); the server's last drift check ended \w+s ago$`, check.Summary)

	current := withoutPass.runDoctor("drift")
	require.Equal(t, "checked now, because the server runs with --drift=off", current.Summary)
	require.Len(t, current.Findings, 2)
	check = afterDamage.runDoctor("drift")
	require.Equal(t, api.CheckFailed, check.Status)
	require.Contains(t, check.Summary, "last drift check")
	require.Equal(t, current.Findings, check.Findings)

	withoutPass.request("POST", "/v1/drift/repair", "").requireStatus(http.StatusOK)
	check = afterDamage.runDoctor("drift")
	require.Equal(t, current.Findings[1:], check.Findings, "a repair shows before the next pass")
	require.Equal(t, api.CheckWarning, check.Status, "the note is no drift")
}

func TestClientReceivesTheProgressOfARequest(t *testing.T) {
	var seconds atomic.Int64
	advancing := func() time.Time { return time.Now().Add(time.Duration(seconds.Add(1)) * time.Second) }
	f := startServer(t, labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}), server.Options{Insecure: true, Now: advancing})
	c, err := client.New(client.Options{URL: f.url})
	require.NoError(t, err)
	defer c.Close()
	var statuses []string
	ctx := progress.WithObserver(t.Context(), func(status string) { statuses = append(statuses, status) })
	report, err := c.Drift(ctx, "", false, api.WaitNone)
	require.NoError(t, err)
	require.Empty(t, report.Findings)
	require.Contains(t, statuses, "listing the VPCs")
}
