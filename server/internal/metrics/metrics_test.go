package metrics

import (
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

func TestEngineMeasurementsAreExported(t *testing.T) {
	registry := prometheus.NewRegistry()
	e := engine.New(engine.EmptyDatabase{}, "default", "server")
	m, err := Register(registry, Options{Panics: &panics.Recoverer{}, Hub: watch.NewHub(time.Now), Engine: e})
	require.NoError(t, err)
	var _ engine.Observer = m
	m.Planned(0)
	m.Planned(1)
	m.Committed(engine.CommitConflict, 3, time.Second)
	m.Committed(engine.CommitSucceeded, 4, time.Second)
	m.Propagated(api.WaitHV, time.Second)
	m.Batched(7, time.Second)
	lines := servertest.Scrape(t, registry)
	for _, want := range []string{
		"ovn_vpc_plans_total 2", "ovn_vpc_replans_total 1", "ovn_vpc_conflicts_total 1",
		`ovn_vpc_transactions_total{result="conflict"} 1`, `ovn_vpc_transactions_total{result="committed"} 1`, `ovn_vpc_transactions_total{result="failed"} 0`,
		"ovn_vpc_transaction_operations_sum 7", "ovn_vpc_transaction_duration_seconds_count 2",
		`ovn_vpc_propagation_duration_seconds_sum{stage="hv"} 1`, "ovn_vpc_group_commit_calls_sum 7", "ovn_vpc_nb_connected 0", "ovn_vpc_watch_subscribers 0",
		`ovn_vpc_leader_changes_total{database="northbound"} 0`,
	} {
		require.Contains(t, lines, want)
	}
	_, err = Register(registry, Options{Panics: &panics.Recoverer{}, Hub: watch.NewHub(time.Now)})
	require.Error(t, err, "registering twice must fail")
}

func TestCapacityIsCachedAndOmittedWhileDisconnected(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	client, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: s.NB()})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	registry, now := prometheus.NewRegistry(), time.Now()
	h := watch.NewHub(time.Now)
	_, err = Register(registry, Options{Panics: &panics.Recoverer{}, Hub: h, Engine: engine.New(client, "default", "server"), Now: func() time.Time { return now }})
	require.NoError(t, err)
	require.NotContains(t, strings.Join(servertest.Scrape(t, registry), "\n"), "addresses_free", "the database has not been read yet")

	tier := &model.TierSpec{CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/29")}, GatewayAddresses: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}
	web := servertest.Attachment("shop", "a", "web", "", "")
	web.Resource.Spec.(*model.AttachmentSpec).Addresses = []netip.Addr{netip.MustParseAddr("10.0.0.2")}
	h.Reset([]api.Object{{Resource: &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{Name: "web", VPC: "shop"}, Spec: tier}}, *web})
	const free = `ovn_vpc_tier_addresses_free{cidr="10.0.0.0/29",tier="web",vpc="shop"} `
	lines := servertest.Scrape(t, registry)
	for _, want := range []string{free + "4", "ovn_vpc_vxlan_datapaths_used 0", "ovn_vpc_vxlan_datapaths_limit 4095", "ovn_vpc_nb_connected 1"} {
		require.Contains(t, lines, want)
	}
	h.Change([]api.Event{{Before: web}})
	require.Contains(t, servertest.Scrape(t, registry), free+"4", "the value must be cached")
	now = now.Add(capacityTTL)
	require.Contains(t, servertest.Scrape(t, registry), free+"5")
	h.Lost(io.ErrUnexpectedEOF)
	lines = servertest.Scrape(t, registry)
	require.Contains(t, lines, "ovn_vpc_nb_connected 0")
	require.NotContains(t, lines, free+"5")
}
