package reach_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// hairpinSpecs lets the tier web send to public addresses only. The argument is the gateway's field snat.
const hairpinSpecs = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: net}, spec: {
  physicalNetwork: public, cidrs: [203.0.113.0/24], chassis: [hv1]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: public-only, vpc: v}, spec: {
  rules: [{number: 1, direction: egress, action: deny, protocol: all, cidrs: [10.0.0.0/16]}]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: v}, spec: {cidrs: [10.0.1.0/24], acl: public-only}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: db, vpc: v}, spec: {cidrs: [10.0.2.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: edge, vpc: v}, spec: {cidrs: [10.0.3.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: db-1, vpc: v}, spec: {tier: db, addresses: [10.0.2.10]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: fw-1, vpc: v}, spec: {
  tier: edge, addresses: [10.0.3.10], allowedAddresses: [0.0.0.0/0]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: public, vpc: v}, spec: {network: net, addresses: [203.0.113.10], snat: %t}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: db-1, vpc: v}, spec: {address: 203.0.113.20, attachment: db-1}}
`

func TestSNATOpensTheCallsToFloatingIPsThatTheRouterDropped(t *testing.T) {
	tests := map[string]struct {
		resource string
		opened   []string
	}{
		"the calls arrive without SNAT": {},
		"source validation": {
			resource: `{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: any, vpc: v}, spec: {}}`,
			opened:   []string{"web -> db"},
		},
		"tier route": {
			resource: `{apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: firewall, vpc: v},
				spec: {destination: 0.0.0.0/0, tiers: [db], nextHops: [{attachment: fw-1}]}}`,
			opened: []string{"web -> edge"},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			load := func(snat bool) *reach.Policy {
				specs := fmt.Sprintf(hairpinSpecs, snat) + "---\n" + test.resource
				return loadPolicy(t, manifest.Input{Name: "vpc.yaml", Data: []byte(specs)})
			}
			d, err := reach.Diff(t.Context(), load(false), load(true), api.EndpointTier)
			require.NoError(t, err)

			var opened []string
			for _, c := range d.Opens {
				if c.Via == "floating IP" && c.FromEndpoint.Name == "web" {
					opened = append(opened, c.FromEndpoint.String()+" -> "+c.ToEndpoint.String())
				}
			}
			require.Equal(t, test.opened, opened)
		})
	}
}
