package server_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// awaitDriftPass returns the summary of a pass that started after the call.
func (f *fixture) awaitDriftPass() (summary api.DriftSummary) {
	f.t.Helper()
	for range 2 {
		since := time.Now()
		require.Eventually(f.t, func() bool {
			summary = api.DriftSummary{}
			f.request(http.MethodGet, "/v1/drift/summary", "").requireStatus(http.StatusOK).decodeInto(&summary)
			return summary.CheckedAt.After(since)
		}, servertest.Timeout, 10*time.Millisecond)
	}
	return summary
}

// deleteDHCPOptions causes drift in every VPC that has a tier.
func (f *fixture) deleteDHCPOptions() {
	rows, err := f.nb.Client.Select(f.t.Context(), nbdb.Query{Table: nbdb.DHCPOptionsTable})
	require.NoError(f.t, err)
	var t txn.Transaction
	for _, row := range rows[0] {
		t.Rows = append(t.Rows, txn.RowChange{Op: txn.Delete, Table: row.Table(), UUID: row.ID()})
	}
	_, err = f.nb.Client.Commit(f.t.Context(), t, false)
	require.NoError(f.t, err)
}

func TestDriftReportWritesNothing(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	writer := serveInsecure(t, s)
	writer.createShop()
	writer.deleteDHCPOptions()
	require.JSONEq(t, `{"mode": "off", "vpcs": []}`, writer.request("GET", "/v1/drift/summary", "").text)
	require.NotContains(t, writer.request("GET", "/metrics", "").text, "ovn_vpc_drift")

	f := startServer(t, s, server.Options{Insecure: true, Drift: api.DriftModeReport, DriftInterval: time.Millisecond})
	summary := f.awaitDriftPass()
	require.Len(t, summary.VPCs, 1)
	require.Equal(t, 1, summary.VPCs[0].Findings)
	require.Contains(t, f.request("GET", "/metrics", "").text, `ovn_vpc_drift_findings{vpc="shop"} 1`)
	require.Zero(t, f.nb.commits.Load())

	writer.request("DELETE", "/v1/vpcs/shop?cascade=true", "").requireStatus(200)
	require.Empty(t, f.awaitDriftPass().VPCs)
	require.NotContains(t, f.request("GET", "/metrics", "").text, `{vpc="shop"}`)
}

func TestDriftSummaryNamesWhatAffectsEachVPC(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f := startServer(t, s, server.Options{Insecure: true, Drift: api.DriftModeReport, DriftInterval: time.Millisecond})
	f.createShop()
	for _, put := range [][2]string{
		{"externalnetworks/public", `{"physicalNetwork": "a", "cidrs": ["203.0.113.0/24"], "pools": ["203.0.113.10-203.0.113.20"], "chassis": ["hv1"]}`},
		{"externalnetworks/other", `{"physicalNetwork": "b", "cidrs": ["192.0.2.0/24"], "chassis": ["hv1"]}`},
		{"vpcs/online", `{"cidrs": ["10.9.0.0/16"]}`},
		{"vpcs/online/gateways/internet", `{"network": "public"}`},
	} {
		f.request("PUT", "/v1/"+put[0], `{"spec": `+put[1]+`}`).requireStatus(http.StatusCreated)
	}

	_, err := s.NBCtl(t.Context(), "lsp-del", "external.public/localnet", "--", "lsp-del", "external.other/localnet",
		"--", "acl-add", "shop/web", "to-lport", "31000", "tcp", "allow")
	require.NoError(t, err)

	summary := f.awaitDriftPass()
	require.True(t, summary.Shared.AffectsTraffic)
	require.Equal(t, []api.DriftStatus{
		{VPC: "online", CheckedAt: summary.VPCs[0].CheckedAt, SharedDrift: []string{"ExternalNetwork public"}},
		{VPC: "shop", CheckedAt: summary.VPCs[1].CheckedAt, AffectsTraffic: true},
	}, summary.VPCs)

	var report api.DriftReport
	f.request("GET", "/v1/drift?vpc=shop", "").requireStatus(http.StatusOK).decodeInto(&report)
	require.True(t, report.Notes[0].AffectsTraffic)

	f.request("POST", "/v1/drift/repair", "").requireStatus(http.StatusOK)
	require.Empty(t, f.awaitDriftPass().VPCs[0].SharedDrift)
}

func TestTwoServersRepairOnce(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	writer := serveInsecure(t, s)
	writer.createShop()
	history := writer.request("GET", "/v1/vpcs/shop/history", "").requireStatus(200).text
	o := server.Options{Insecure: true, Drift: api.DriftModeRepair, DriftInterval: time.Millisecond}
	servers := []*fixture{startServer(t, s, o), startServer(t, s, o)}

	// Neither server commits until both have planned the repair.
	planned, cancel := context.WithTimeout(t.Context(), servertest.Timeout)
	defer cancel()
	meeting := make(chan struct{})
	meet := func() {
		select {
		case meeting <- struct{}{}:
		case <-meeting:
		case <-planned.Done():
		}
	}
	for _, f := range servers {
		f.nb.beforeCommit.Store(&meet)
	}
	writer.deleteDHCPOptions()
	var metrics string
	for _, f := range servers {
		status := f.awaitDriftPass().VPCs[0]
		require.Equal(t, api.DriftStatus{VPC: "shop", CheckedAt: status.CheckedAt}, status)
		require.EqualValues(t, 1, f.nb.commits.Load())
		metrics += f.request("GET", "/metrics", "").text
	}
	require.Contains(t, metrics, `ovn_vpc_drift_repairs_total{vpc="shop"} 0`)
	require.Contains(t, metrics, `ovn_vpc_drift_repairs_total{vpc="shop"} 1`)
	writer.requireNoDrift()

	// The changes of other writers are not drift.
	runParallel(t, 20, func(i int) error {
		r, err := writer.tryRequest("PUT", fmt.Sprint("/v1/vpcs/shop/attachments/vm-", i), `{"spec": {"tier": "web"}}`)
		if err == nil && r.status != http.StatusCreated {
			err = fmt.Errorf("status %d: %s", r.status, r.text)
		}
		return err
	})
	for _, f := range servers {
		f.awaitDriftPass()
		require.EqualValues(t, 1, f.nb.commits.Load())
	}
	require.Equal(t, history, writer.request("GET", "/v1/vpcs/shop/history", "").text)
}
