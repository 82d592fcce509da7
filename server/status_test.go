package server_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

func TestDoctorWarnsAboutOfferingsThatCredentialsName(t *testing.T) {
	f, tokens := serveWithTokens(t, sandbox.Options{},
		auth.Principal{Name: "owner", Role: auth.Admin, VPCs: []string{"*"}},
		auth.Principal{Name: "red", Role: auth.Editor, VPCs: []string{"red-*"}, Offering: "red"})
	asOwner := []string{"Authorization", "Bearer " + tokens["owner"]}
	for _, name := range []string{"red", "internal"} {
		f.request("PUT", "/v1/offerings/"+name, `{"spec": {"limits": {"tiers": 4}}}`, asOwner...).requireStatus(http.StatusCreated)
	}

	var report api.DoctorReport
	f.request("GET", "/v1/doctor", "", asOwner...).requireStatus(http.StatusOK).decodeInto(&report)
	check := report.Checks[slices.IndexFunc(report.Checks, func(c api.DoctorCheck) bool { return c.Name == "quotas" })]
	require.Equal(t, api.CheckWarning, check.Status)
	require.Len(t, check.Findings, 1)
	require.Regexp(t, "^VPCOffering red .* floatingIPs, .* vpcs$", check.Findings[0].Problem)
	require.True(t, report.Healthy())
}
