package analysis_test

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

func previewPolicy(t *testing.T, text string) (*model.Graph, *reach.Policy) {
	g, _, err := offlineAnalyzer().Source.Preview(t.Context(), loadSpec(t, text), "shop")
	require.NoError(t, err, text)
	p, err := reach.New("shop", g.All())
	require.NoError(t, err)
	return g, p
}

type natProbe struct {
	src, dst string
	port     int
}

func listNATProbes(sources []string) (probes []natProbe) {
	for _, src := range sources {
		for _, dst := range slices.Concat(listGuestAddresses(), natFloatingIPs, natVIPs, natClients) {
			for _, port := range natPorts {
				if src != dst && (!slices.Contains(natClients, src) || !slices.Contains(natClients, dst)) {
					probes = append(probes, natProbe{src, dst, port})
				}
			}
		}
	}
	return probes
}

func (p natProbe) isIn(s api.PacketSet) bool {
	return s.Contains(netip.MustParseAddr(p.src), netip.MustParseAddr(p.dst), traffic.Packet{Protocol: traffic.TCP, Port: uint16(p.port)})
}

func (p natProbe) headers() traffic.Set {
	return traffic.Ports(traffic.TCP, uint16(p.port), uint16(p.port))
}

func (p natProbe) newExpectation(expect model.Action) *model.Resource {
	r := model.Placeholder(model.ID{Kind: model.KindExpectation, VPC: "shop", Name: "e"})
	return r.WithSpec(&model.ExpectationSpec{From: p.src, To: p.dst, Traffic: p.headers(), Expect: expect})
}

// findArrivals is natVPC.send according to a list of exposures.
func (p natProbe) findArrivals(t *testing.T, exposures []api.Exposure) (arrivals []string) {
	for _, e := range exposures {
		if !p.isIn(e.Packets) || e.Attachment == "" && p.dst == natVIPs[2] { // no guest of a routed tier has the VIP
			continue
		}
		target, err := traffic.Parse(e.TargetTraffic)
		require.NoError(t, err)
		offset := int(target.Spans(traffic.IPv4)[0].First) - int(e.Packets.Traffic.Spans(traffic.IPv4)[0].First)
		arrivals = append(arrivals, fmt.Sprint(cmp.Or(e.TargetAddress, netip.MustParseAddr(p.dst)), ":", p.port+offset))
	}
	return arrivals
}

func TestExposureMatchesOracle(t *testing.T) {
	r := testflag.Rand(t.Name())
	subtract := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
	}
	for range testflag.Cases(20, 80) {
		old, v := drawNATVPC(r), drawNATVPC(r)
		_, before := previewPolicy(t, old.String())
		_, after := previewPolicy(t, v.String())
		exposures, err := after.Exposure(context.Background())
		require.NoError(t, err)
		diff, err := reach.DiffExposure(context.Background(), before, after)
		require.NoError(t, err)
		for _, p := range listNATProbes(natClients) {
			had, _ := old.send(p.src, p.dst, p.port)
			want, _ := v.send(p.src, p.dst, p.port)
			require.ElementsMatch(t, want, p.findArrivals(t, exposures), "%v\n%s", p, v)
			require.ElementsMatch(t, subtract(want, had), p.findArrivals(t, diff.Opens), "%v\n%s\n%s", p, old, v)
			require.ElementsMatch(t, subtract(had, want), p.findArrivals(t, diff.Closes), "%v\n%s\n%s", p, old, v)
		}
	}
}

func TestReachAndVerifyMatchOracleThroughNAT(t *testing.T) {
	r := testflag.Rand(t.Name())
	for range testflag.Cases(12, 40) {
		v := drawNATVPC(r)
		_, policy := previewPolicy(t, v.String())
		for _, p := range listNATProbes(slices.Concat(natClients, listGuestAddresses())) {
			_, works := v.send(p.src, p.dst, p.port)
			reaches := v.reaches(p.src, p.dst, p.port)
			verdicts := must(policy.Verify(context.Background(), []*model.Resource{p.newExpectation(model.Allow), p.newExpectation(model.Deny)}))
			result, err := policy.Reach(context.Background(), reach.Options{Traffic: new(p.headers()),
				From: []api.Endpoint{{Kind: api.EndpointAddress, Name: p.src}}, To: []api.Endpoint{{Kind: api.EndpointAddress, Name: p.dst}}})
			require.NoError(t, err)
			require.Equal(t, []bool{works, !reaches, reaches}, []bool{verdicts[0].Holds, verdicts[1].Holds, len(result.Paths) > 0}, "%v\n%s", p, v)
		}
	}
}

func TestGatesMatchOracleWhenFloatingIPMoves(t *testing.T) {
	r := testflag.Rand(t.Name())
	for range testflag.Cases(12, 40) {
		old := drawNATVPC(r)
		v := old
		for slices.Contains(old.floating[:], v.floating[0]) {
			v.floating[0] = r.IntN(5)
		}
		before, _ := previewPolicy(t, old.String())
		after, _ := previewPolicy(t, v.String())
		c := analysis.Change{VPC: "shop", Before: before, After: after,
			Changed: []model.ID{{Kind: model.KindFloatingIP, VPC: "shop", Name: "f0"}}}
		diff, _ := analysis.DiffReach(context.Background(), c)
		for _, p := range listNATProbes(slices.Concat(natClients, listGuestAddresses())) {
			_, worked := old.send(p.src, p.dst, p.port)
			_, works := v.send(p.src, p.dst, p.port)
			opens := !old.reaches(p.src, p.dst, p.port) && v.reaches(p.src, p.dst, p.port)
			for _, expect := range []model.Action{model.Allow, model.Deny} {
				if violated := expect == model.Allow && worked && !works || expect == model.Deny && opens; violated || r.IntN(50) == 0 {
					before.Put(p.newExpectation(expect))
					after.Put(p.newExpectation(expect))
					require.Equal(t, violated, analysis.CheckExpectations(context.Background(), c).HasErrors(), "%s %v, was %v\n%s", expect, p, old.floating, v)
				}
			}
			from, to := slices.Index(listGuestAddresses(), p.src), slices.Index(listGuestAddresses(), p.dst)
			if opens && from >= 0 && to >= 0 {
				require.True(t, slices.ContainsFunc(diff.Opens, func(c api.ReachChange) bool {
					call := natProbe{p.src, natFloatingIPs[slices.Index(v.floating[:], to)], p.port}
					return c.FromEndpoint.Name == fmt.Sprint("t", from/2) && c.ToEndpoint.Name == fmt.Sprint("t", to/2) && call.isIn(c.Packets)
				}), "%v, was %v\n%s", p, old.floating, v)
			}
		}
	}
}

func shopWithGateway() string {
	return shopSpec() + externalNetwork("public", "203.0.113.0/24") + document("Gateway", "shop", "public", "network: public")
}

func TestHarmlessAssignmentReadsNoOtherFloatingIP(t *testing.T) {
	stored := shopWithGateway() + attachment("shop", "app-1", "app") + attachment("shop", "other", "db") +
		document("FloatingIP", "shop", "other", "address: 203.0.113.21, attachment: other") +
		expectation("shop", "inside", "from: app, to: db, traffic: tcp 22, expect: deny") +
		expectation("shop", "inbound", "from: 192.0.2.7, to: 203.0.113.21, expect: deny") +
		expectation("shop", "outbound", "from: app, to: 192.0.2.7, expect: allow")
	before, _ := previewPolicy(t, stored)
	after, _ := previewPolicy(t, stored+document("FloatingIP", "shop", "new", "attachment: app-1"))
	ids, reads := []model.ID{{Kind: model.KindFloatingIP, VPC: "shop", Name: "new"}}, new([]string)
	c := analysis.Change{VPC: "shop", Before: recorder{before, ids, reads}, After: recorder{after, ids, reads}, Changed: ids}
	require.Empty(t, analysis.CheckExpectations(context.Background(), c))
	require.Contains(t, *reads, "Attachment shop/app-1")
	for _, read := range []string{"FloatingIP", "Attachment", "Attachment shop/other"} {
		require.NotContains(t, *reads, read)
	}
}

func TestExpectationsFollowTheReleaseOfAPublicAddress(t *testing.T) {
	floatingIP := document("FloatingIP", "shop", "f", "address: 203.0.113.21, attachment: vm")
	changed := []model.ID{{Kind: model.KindFloatingIP, VPC: "shop", Name: "f"}}
	for _, test := range []struct {
		acl, expect                   string
		blocksRelease, blocksCreation bool
	}{
		{"default-deny", "deny", false, false},
		{"default-allow", "deny", false, true},
		{"default-allow", "allow", true, false},
	} {
		stored := shopWithGateway() + tierWith("shop", "web", "cidrs: [10.0.3.0/24], acl: "+test.acl) + attachment("shop", "vm", "web") +
			expectation("shop", "e", "from: 192.0.2.7, to: 203.0.113.21, traffic: tcp 22, expect: "+test.expect)
		released, _ := previewPolicy(t, stored)
		assigned, _ := previewPolicy(t, stored+floatingIP)
		release := analysis.Change{VPC: "shop", Before: assigned, After: released, Changed: changed}
		require.Equal(t, test.blocksRelease, analysis.CheckExpectations(context.Background(), release).HasErrors(), test)
		creation := analysis.Change{VPC: "shop", Before: released, After: assigned, Changed: changed}
		require.Equal(t, test.blocksCreation, analysis.CheckExpectations(context.Background(), creation).HasErrors(), test)
	}
}

func TestGatewayRoutesOverrideShorterRoutes(t *testing.T) {
	_, policy := previewPolicy(t, shopWithGateway()+document("Attachment", "shop", "vpn", "tier: db, portSecurity: false")+
		document("Route", "shop", "vpn", "destination: 172.16.0.0/12, nextHops: [{attachment: vpn}]")+externalNetwork("office", "192.168.0.0/24")+
		document("Gateway", "shop", "office", "network: office, type: private, routes: [{destination: 172.16.0.0/16}]"))
	for dst, want := range map[string]bool{"172.16.0.7": true, "172.17.0.7": false, "10.0.99.7": false} {
		require.Equal(t, want, must(policy.Verify(context.Background(), []*model.Resource{natProbe{"app", dst, 22}.newExpectation(model.Allow)}))[0].Holds, dst)
	}
}

func TestMissingNetworkCannotBeAnalyzed(t *testing.T) {
	g, _ := previewPolicy(t, shopWithGateway())
	g.Delete(model.NetworkID("public"))
	changed := []model.ID{{Kind: model.KindGateway, VPC: "shop", Name: "public"}}
	_, skipped := analysis.DiffReach(context.Background(), analysis.Change{VPC: "shop", Before: model.NewGraph(), After: g, Changed: changed})
	require.Contains(t, skipped, "ExternalNetwork public, which is missing")
}
