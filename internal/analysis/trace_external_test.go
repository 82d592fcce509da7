package analysis_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// natTraceSpec has two VPCs with equal prefixes on one external network.
var natTraceSpec = `{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p,
  cidrs: [203.0.113.0/24], pools: [203.0.113.10-203.0.113.99], chassis: [hv1, hv2], distributedFloatingIPs: true}}
` + vpc("other", "10.0.0.0/16") + document("Gateway", "other", "out", "network: public, addresses: [203.0.113.99]") +
	vpc("v", "10.0.0.0/16") + document("Gateway", "v", "out", "network: public, addresses: [203.0.113.10]") +
	document("ACL", "v", "a", "rules: [{direction: egress, action: deny, protocol: udp}], defaults: {ingress: allow, egress: allow}") +
	document("ACL", "v", "s", "stateless: true, defaults: {ingress: allow, egress: allow}") +
	tierWith("v", "a", "cidrs: [10.0.1.0/24], acl: a") + tierWith("v", "s", "cidrs: [10.0.2.0/24], acl: s") +
	document("Attachment", "v", "a1", "tier: a, addresses: [10.0.1.11]") +
	document("Attachment", "v", "a2", "tier: a, addresses: [10.0.1.12]") +
	document("Attachment", "v", "s1", "tier: s, addresses: [10.0.2.11]") +
	document("FloatingIP", "v", "f", "address: 203.0.113.21, attachment: a2, distributed: true") +
	document("LoadBalancer", "v", "none", "scheme: public, address: 203.0.113.51, listeners: [{port: 80}]") +
	document("LoadBalancer", "v", "www", "scheme: public, address: 203.0.113.50, backends: [a1, s1], "+
		"listeners: [{port: 80, targetPort: 8080}, {protocol: udp, port: 53}]")

// placedSource reports that each attachment and gateway runs on a chassis with its own name.
type placedSource struct {
	analysis.Source
	// configs has the chassis that are registered, and unresponsive those that have failed.
	configs      map[string]sbdb.ChassisConfig
	unresponsive []string
}

func (s placedSource) ReadOptionalHealth(ctx context.Context, q *health.Query) *health.Snapshot {
	snapshot := &health.Snapshot{
		Liveness: &health.Liveness{Global: &nbdb.NBGlobal{}, DueCfg: 1, Progress: map[string]sbdb.Progress{}},
		Configs:  s.configs,
		Bindings: map[string]sbdb.Binding{},
	}
	for _, name := range s.unresponsive {
		snapshot.Liveness.Progress[name] = sbdb.Progress{}
	}
	for vpc := range q.PortsByVPC {
		stored, _, _ := s.Preview(ctx, nil, vpc)
		for _, r := range stored.InScope(vpc) {
			if port := translate.BindingName(r); port != "" {
				snapshot.Bindings[port] = sbdb.Binding{Chassis: r.Metadata.Name}
			}
		}
	}
	return snapshot
}

func TestTraceFollowsNAT(t *testing.T) {
	f := newFixture(t)
	f.apply(natTraceSpec)
	// Reading this row would make every trace through the gateway fail.
	f.nbctl("acl-add", "external.public", "to-lport", "2000", "ip4.src == $other_tenant", "drop")
	a := f.Analyzer()
	a.Source = placedSource{Source: a.Source}
	a.CanView = func(vpc string) bool { return vpc == "v" }
	for query, want := range map[string][]string{
		"192.0.2.7 203.0.113.50 tcp/80": {
			`^delivered.*@out translated LoadBalancer www: destination 203.0.113.50:80 to 10.0.1.11:8080; router v@out .*tier a@a1 allow`,
			`^delivered.* to 10.0.2.11:8080; .*tier s@s1 allow s/ingress default; tier s@s1 allow s/egress default$`},
		"192.0.2.7 203.0.113.21 tcp/80": {`^delivered; gateway out@a2 allow .*@a2 translated FloatingIP f: .*router v@a2`},
		"192.0.2.7 203.0.113.50 tcp/81": {`^no-host.*LoadBalancer www does not forward`},
		"192.0.2.7 203.0.113.51 tcp/80": {`^rejected.*LoadBalancer none has no enabled backends$`},
		"192.0.2.7 a1 tcp/80":           {`^dropped; gateway out@out deny the destination is neither`},
		"10.0.9.9 203.0.113.50 tcp/80":  {`^dropped; gateway out@out deny the source is not behind`},
		"outside a1 tcp/80":             {`^delivered; router v@ routed outside to tier a`},
		"a1 10.0.9.9 tcp/80":            {`^dropped.*in the VPC, but in no tier$`},
		"a1 203.0.113.21 tcp/80":        {`^delivered.*@out translated Gateway out: source .*@a2 translated FloatingIP f: destination`},
		"s1 203.0.113.50 tcp/80":        {`^dropped; tier s@s1 deny a stateless tier cannot use`},
		"a2 203.0.113.50 udp/53":        {`^dropped; tier a@a2 deny a/rule 1 dropped before`, `^dropped; tier a@a2 deny a/rule 1 dropped before`},
		"a1 203.0.113.50 udp/53":        {`^delivered.*a backend can always reach itself$`, `^dropped.*tier a@a1 deny a/rule 1$`},
		"tier/a 203.0.113.99 tcp/80": {
			`^unknown.*router v@a1 .*@out translated Gateway out: source 10.0.1.11 to 203.0.113.10`,
			`^unknown.*@a2 translated FloatingIP f: source 10.0.1.12 to 203.0.113.21`},
	} {
		words := strings.Fields(query)
		r, err := a.Trace(f.ctx, api.TraceQuery{VPC: "v", From: words[0], To: words[1], Traffic: words[2]})
		require.NoError(t, err, query)
		require.NotContains(t, fmt.Sprint(r.Paths), "other", query)
		require.Len(t, r.Paths, len(want), query)
		for i, p := range r.Paths {
			text := string(p.Outcome)
			for _, h := range p.AllHops() {
				if h.Decision != nil {
					h.Text = strings.TrimSpace(h.Decision.Name() + " " + h.Text)
				}
				text += fmt.Sprintf("; %s@%s %s %s", h.Location, h.Chassis, h.Verdict, h.Text)
			}
			require.Regexp(t, want[i], text, query)
		}
	}
	_, err := a.Trace(f.ctx, api.TraceQuery{VPC: "v", From: "203.0.113.21", To: "a1"})
	require.ErrorContains(t, err, "203.0.113.21 is the address of FloatingIP f")
	f.nbctl("lsp-del", "external.public/localnet")
	_, err = a.Trace(f.ctx, api.TraceQuery{VPC: "v", From: "192.0.2.7", To: "a1"})
	require.ErrorContains(t, err, `"external.public/localnet" is missing`)
}

func TestRowsForFragmentedRepliesForwardNothing(t *testing.T) {
	f := newFixture(t)
	f.apply(natTraceSpec + document("PortForward", "v", "vpn", "protocol: udp, ports: [51820], attachment: a1"))
	a := f.Analyzer()

	for _, traffic := range []string{"tcp/80", "udp/7", "udp fragments"} {
		r, err := a.Trace(f.ctx, api.TraceQuery{VPC: "v", From: "192.0.2.7", To: "203.0.113.10", Traffic: traffic})
		require.NoError(t, err)
		require.Len(t, r.Paths, 1)
		require.Nil(t, r.Paths[0].Target, traffic)
		require.False(t, r.Paths[0].Passes, traffic)
	}

	row := translate.RowUUID(a.Owner, nbdb.NATTable, "portforward/v/vpn/reassembly/out/a1")
	found, err := a.Explain(f.ctx, "v", row, nil)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, "PortForward v/vpn", found[0].Resource)
	require.Equal(t, "reassembles the fragmented UDP replies of 10.0.1.11", found[0].Description)
}

func TestTraceCoversEveryHolderOfAFloatingIP(t *testing.T) {
	set := loadSpec(t, natTraceSpec+document("SecurityGroup", "v", "ssh", "rules: [{protocol: tcp, ports: [22]}]")+
		document("Attachment", "v", "a3", "tier: a, addresses: [10.0.1.13], securityGroups: [ssh]")+
		document("VirtualIP", "v", "pair", "tier: a, addresses: [10.0.1.50], attachments: [a1, a3]")+
		document("FloatingIP", "v", "pair", "address: 203.0.113.22, virtualIP: pair"))
	trace := func(from, to string) *api.TraceReport {
		r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{VPC: "v", From: from, To: to, Traffic: "tcp/80", Set: set})
		require.NoError(t, err)
		return r
	}
	inbound := trace("192.0.2.7", "203.0.113.22")
	passes := map[string]bool{}
	for _, p := range inbound.Paths {
		require.Equal(t, "pair", p.Target.VirtualIP)
		passes[p.Target.Attachment] = p.Passes
	}
	require.Equal(t, map[string]bool{"a1": true, "a3": false}, passes)
	require.Contains(t, inbound.Notes, "one path is shown for each attachment that may hold the virtual IP")
	require.Contains(t, fmt.Sprint(trace("virtualip/pair", "192.0.2.7").Paths[0].Hops), "source 10.0.1.50 to 203.0.113.22")
}

func TestExplainDescribesNATRows(t *testing.T) {
	a, set := offlineAnalyzer(), loadSpec(t, natTraceSpec)
	for to, want := range map[string]string{
		"203.0.113.21": "dnat_and_snat: 203.0.113.21 for 10.0.1.12", "203.0.113.50": "tcp 203.0.113.50:80",
	} {
		r, err := a.Trace(t.Context(), api.TraceQuery{VPC: "v", From: "192.0.2.7", To: to, Traffic: "tcp/80", Set: set})
		require.NoError(t, err)
		found, err := a.Explain(t.Context(), model.AllVPCs, r.Paths[0].Hops[0].Row+" "+r.Paths[0].Hops[1].Row, set)
		require.NoError(t, err)
		require.Len(t, found, 2)
		require.Equal(t, "allow: the destination is a public or routed address", found[0].Description)
		require.Equal(t, want, found[1].Description)
	}
}

func TestTraceNotesFailuresOfRoutedPathsAndVisiblePeers(t *testing.T) {
	f := newFixture(t)
	f.apply(`{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: corp}, spec: {physicalNetwork: p,
  cidrs: [192.168.0.0/24], pools: [192.168.0.10-192.168.0.99], chassis: [hv1, hv2], routablePrefixes: [10.0.0.0/8]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: w}, spec: {cidrs: [10.1.0.0/16], distributedRouting: false, chassis: central}}
` + vpc("v", "10.0.0.0/16") + document("Gateway", "v", "out", "network: corp, type: private") +
		tierWith("v", "t", "cidrs: [10.0.1.0/24], acl: default-allow") + document("Attachment", "v", "a", "tier: t") +
		tierWith("w", "t", "cidrs: [10.1.1.0/24], acl: default-allow") + document("Attachment", "w", "b", "tier: t, addresses: [10.1.1.5]") +
		document("Peering", "v", "w", "peer: w") + document("Peering", "w", "v", "peer: v"))
	a := f.Analyzer()
	a.Source = placedSource{Source: a.Source, configs: map[string]sbdb.ChassisConfig{"out": {}}, unresponsive: []string{"b", "central"}}
	traceTo := func(destination string) string {
		r, err := a.Trace(f.ctx, api.TraceQuery{VPC: "v", From: "a", To: destination, Traffic: "tcp/80"})
		require.NoError(t, err)
		require.True(t, r.Reachable, "a failure does not change the verdict")
		return strings.Join(r.Notes, "\n")
	}
	require.Equal(t, `gateway out is down: chassis "out" has no bridge mapping for "p"`, traceTo("192.168.0.200"))
	require.Regexp(t, `^in VPC w, router w may be down: .*\nin VPC w, attachment b may be down: .*$`, traceTo("10.1.1.5"))
	a.CanView = func(vpc string) bool { return vpc == "v" }
	require.Empty(t, traceTo("10.1.1.5"))
}

// The router sends some of the replies to the next hop that no attachment holds.
func TestTraceFromBehindAPeersNextHopWithoutAttachments(t *testing.T) {
	set := loadSpec(t, vpc("shop", "10.0.0.0/16")+vpc("ops", "10.1.0.0/16")+
		document("Peering", "shop", "ops", "peer: ops")+document("Peering", "ops", "shop", "peer: shop")+
		tierWith("shop", "web", "cidrs: [10.0.1.0/24], acl: default-allow")+attachment("shop", "web-1", "web")+
		tierWith("ops", "edge", "cidrs: [10.1.1.0/24], acl: default-allow")+
		document("Attachment", "ops", "vpn", "tier: edge, allowedAddresses: [10.1.9.0/24]")+
		document("VirtualIP", "ops", "spare", "tier: edge")+
		document("Route", "ops", "office", "destination: 10.1.9.0/24, nextHops: [{attachment: vpn}, {virtualIP: spare}]"))

	r := must(offlineAnalyzer().Trace(t.Context(), api.TraceQuery{VPC: "shop", From: "10.1.9.5", To: "web-1", Traffic: "tcp/22", Set: set}))
	require.False(t, r.Reachable)
	require.Len(t, r.Paths, 2)
	require.Equal(t, "no attachment has the source address 10.1.9.5", r.Paths[0].Hops[0].Text)
	require.True(t, r.Paths[1].Passes)
}
