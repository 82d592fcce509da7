package reach_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

func verifyOne(t *testing.T, p *reach.Policy, vpc, from, to, text string, expect model.Action) api.Verdict {
	set, err := traffic.Parse(text)
	require.NoError(t, err)
	spec := &model.ExpectationSpec{From: from, To: to, Traffic: set, Expect: expect}
	found := must(p.Verify(context.Background(), []*model.Resource{{Kind: model.KindExpectation, Metadata: model.Metadata{Name: "e", VPC: vpc}, Spec: spec}}))
	require.Len(t, found, 1)
	require.Equal(t, found[0].Holds, len(found[0].Reasons()) == 0)
	return found[0]
}

func TestVerdictsAgreeWithReach(t *testing.T) {
	p := loadTestdata(t, "tiers")
	r, err := p.Reach(context.Background(), reach.Options{})
	require.NoError(t, err)
	for _, from := range []string{"web", "app", "outside"} {
		for _, to := range []string{"tier/web", "app", "outside"} {
			a, err := api.ParseEndpoint(from)
			require.NoError(t, err)
			b, err := api.ParseEndpoint(to)
			require.NoError(t, err)
			if a.Kind == "" {
				a.Kind = api.EndpointTier
			}
			if b.Kind == "" {
				b.Kind = api.EndpointTier
			}
			if a == b && a.Kind == api.EndpointOutside {
				require.Equal(t, "both endpoints are outside the VPC, so no ACL applies", verifyOne(t, p, "v", from, to, "all", model.Deny).Problem)
				continue
			}
			path := r.Find(a, b)
			require.Equal(t, len(path.Parts) == 0, verifyOne(t, p, "v", from, to, "all", model.Deny).Holds, "%s -> %s", from, to)
			for _, part := range path.Parts {
				if part.From == nil && part.To == nil {
					require.True(t, verifyOne(t, p, "v", from, to, part.Traffic, model.Allow).Holds, "%s -> %s %s", from, to, part.Traffic)
				} else {
					require.False(t, verifyOne(t, p, "v", from, to, part.Traffic, model.Allow).Holds, "%s -> %s %s", from, to, part.Traffic)
				}
			}
		}
	}
}

func TestVerifyExplainsFailures(t *testing.T) {
	for _, c := range []struct{ archive, from, to, traffic, expect, want string }{
		{"tiers", "web", "app", "tcp 22, 8080", "allow", "tcp 22 from 10.0.1.128/25 is blocked by app/rule 15 (spec.yaml:30)"},
		{"tiers", "web", "app", "tcp 22, 8080", "deny",
			"tcp 22 from 10.0.1.0/25 is allowed by web/egress default (spec.yaml:20), app/rule 20 (spec.yaml:31); " +
				"tcp 8080 is allowed by web/egress default (spec.yaml:20), app/rule 10 (spec.yaml:29)"},
		{"tiers", "10.0.1.200", "app", "tcp 22", "deny", ""},
		{"tiers", "10.0.1.100", "app", "tcp 22", "allow", ""},
		{"tiers", "10.0.1.100", "10.0.2.9", "tcp 22", "allow", "no guest has the address 10.0.2.9"},
		{"tiers", "10.0.1.100", "10.0.1.1", "icmp echo", "allow", ""},
		{"tiers", "10.0.1.100", "10.0.1.1", "tcp 22", "allow", "no guest has the address 10.0.1.1"},
		{"tiers", "10.0.1.100", "10.0.2.255", "tcp 22", "allow", "10.0.2.255 is the broadcast address of 10.0.2.0/24, so no guest has it"},
		{"tiers", "app", "outside", "udp", "allow", "udp is blocked by app/egress default (spec.yaml:33)"},
		{"tiers", "outside", "web", "tcp 443", "allow", ""},
		{"tiers", "192.0.2.1", "web", "tcp 443", "allow", "the VPC has no gateway, and no route or active peering leads to 192.0.2.1"},
		{"tiers", "192.0.2.1", "web", "tcp 443", "deny", ""},
		{"tiers", "192.0.2.1", "198.51.100.1", "tcp 443", "allow", "both endpoints are outside the VPC, so no ACL applies"},
		{"tiers", "web", "10.0.1.7", "all", "deny", "both endpoints are in tier web, and ACLs do not filter traffic within a tier"},
		{"tiers", "10.0.1.7", "web", "all", "allow", ""},
		{"tiers", "2001:db8::1", "web", "all", "allow", "the endpoints have no address family in common for this traffic"},
		{"tiers", "2001:db8::1", "web", "all", "deny", ""},
		{"tiers", "gone", "web", "all", "deny", `endpoint "gone" not found`},
		{"attachments", "a1", "b", "tcp 22", "allow", "tcp 22 from 10.0.11.5 is blocked by b/ingress default (spec.yaml:20)"},
		{"attachments", "attachment/a2", "b", "tcp 22", "deny", ""},
		{"attachments", "a4", "b", "all", "deny", ""},
		{"attachments", "a4", "b", "all", "allow", "an attachment is disabled and cannot send or receive traffic"},
	} {
		v := verifyOne(t, loadTestdata(t, c.archive), "v", c.from, c.to, c.traffic, model.Action(c.expect))
		require.Equal(t, c.want, strings.Join(v.Reasons(), "; "), v.Summary())
	}
}

func TestDenyCoversLinkLocalAddressOfGuestWithoutPortSecurity(t *testing.T) {
	p := loadArchiveDir(t, txtar.Parse([]byte(`
-- spec.yaml --
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: ["fd00::/48"]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: a, vpc: v}, spec: {cidrs: ["fd00::/64"]}}
---
apiVersion: ovn-vpc/v1
kind: SecurityGroup
metadata: {name: g, vpc: v}
spec:
  defaults: {egress: deny}
  rules: [{direction: egress, protocol: tcp, ports: [22], cidrs: ["fe80::/10"]}]
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: member, vpc: v}, spec: {tier: a, addresses: ["fd00::5"], securityGroups: [g]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: open, vpc: v}, spec: {tier: a, addresses: ["fd00::6"], portSecurity: false}}
`)), "")
	for _, to := range []string{"attachment/open", "tier/a"} {
		ssh := verifyOne(t, p, "v", "attachment/member", to, "tcp 22", model.Deny)
		require.False(t, ssh.Holds, to)
		require.Contains(t, strings.Join(ssh.Reasons(), "; "), "to fe80::/64", to)
		require.True(t, verifyOne(t, p, "v", "attachment/member", to, "tcp 80", model.Deny).Holds, to)
	}
}

func TestAllowFollowsRepliesOfNextHopInSameTier(t *testing.T) {
	const specs = `-- spec.yaml --
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: edge, vpc: v}, spec: {%s}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: edge, vpc: v}, spec: {cidrs: [10.0.9.0/24], acl: edge, %s}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: vpn, vpc: v},
  spec: {tier: edge, addresses: [10.0.9.11], allowedAddresses: [172.16.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: client, vpc: v}, spec: {tier: edge, addresses: [10.0.9.12]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: firewall, vpc: v},
  spec: {tier: edge, addresses: [10.0.9.13], allowedAddresses: [0.0.0.0/0]}}
---
{apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: office, vpc: v}, spec: {destination: 172.16.0.0/16, nextHops: [{attachment: vpn}]}}
`
	const (
		stateful     = "defaults: {ingress: allow, egress: allow}"
		stateless    = "stateless: true, " + stateful
		onlyRequests = "stateless: true, defaults: {ingress: deny, egress: allow}, rules: [{protocol: tcp, ports: [22]}]"
		directRoute  = "dhcp: {routes: [{destination: 172.16.0.0/16, nextHop: 10.0.9.11}]}"
		otherRouter  = "dhcp: {routes: [{destination: 172.16.0.0/16, nextHop: 10.0.9.13}]}"
		office       = "172.16.0.5"
		stalls       = "sees only one direction"
	)
	for _, c := range []struct{ name, acl, tier, from, to, traffic, want string }{
		{name: "stateful, outbound", acl: stateful, from: "client", to: office, traffic: "tcp 22", want: stalls},
		{name: "stateful, inbound", acl: stateful, from: office, to: "client", traffic: "tcp 22", want: stalls},
		{name: "stateful, the whole tier", acl: stateful, from: "edge", to: office, traffic: "tcp 22", want: stalls},
		{name: "from the next hop", acl: stateful, from: "vpn", to: office, traffic: "tcp 22"},
		{name: "to the address of the next hop", acl: stateful, from: office, to: "10.0.9.11", traffic: "tcp 22"},
		{name: "no handshake", acl: stateful, from: "client", to: office, traffic: "udp 514"},
		{name: "direct route, outbound", acl: stateful, tier: directRoute, from: "client", to: office, traffic: "tcp 22"},
		{name: "direct route, inbound", acl: stateful, tier: directRoute, from: office, to: "client", traffic: "tcp 22"},
		{name: "direct route, stateless", acl: onlyRequests, tier: directRoute, from: "client", to: office, traffic: "tcp 22"},
		{name: "route to another guest", acl: stateful, tier: otherRouter, from: "client", to: office, traffic: "tcp 22", want: stalls},
		{name: "stateless, inbound", acl: stateless, from: office, to: "client", traffic: "tcp 22"},
		{name: "replies bypass the ACL", acl: onlyRequests, from: "client", to: office, traffic: "tcp 22"},
		{name: "requests pass the ACL", acl: onlyRequests, from: "client", to: office, traffic: "tcp 80", want: "blocked by edge/ingress default"},
		{name: "replies pass the ACL", acl: onlyRequests, from: office, to: "client", traffic: "tcp 22", want: "edge/ingress default"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := loadArchiveDir(t, txtar.Parse(fmt.Appendf(nil, specs, c.acl, c.tier)), "")
			v := verifyOne(t, p, "v", c.from, c.to, c.traffic, model.Allow)
			require.Equal(t, c.want == "", v.Holds, v.Reasons())
			require.Contains(t, strings.Join(v.Reasons(), "; "), c.want)
		})
	}
}
