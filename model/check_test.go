package model_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// dependentFields has the combinations of fields that the examples lack.
const dependentFields = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16], distributedRouting: false, chassis: hv1,
  dns: {enabled: true, forward: false}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.0.1.0/24],
  dhcp: {defaultRoute: false, routes: [{destination: 0.0.0.0/0, nextHop: 10.0.1.9}]}}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: a, vpc: v}, spec: {rules: [{number: 1, protocol: icmp, icmp: {type: 3, code: 4}},
  {number: 5, protocol: icmp, cidrs: ["fd00::/8"], tiers: [t]}, {number: 2, protocol: tcp, ports: [22]}]}}
---
{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: closed, vpc: v}, spec: {rules: [], defaults: {egress: deny}}}
---
{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: g, vpc: v}, spec: {rules: [{protocol: icmp, cidrs: ["fd00::/8"], securityGroups: [g]}]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: t, chassis: hv1, migratingTo: hv2, plug: {type: netns, name: a}}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: a, vpc: v}, spec: {attachment: a, targetAddress: 10.0.1.5}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: b, vpc: v}, spec: {virtualIP: a, targetAddress: 10.0.1.5}}
---
{apiVersion: ovn-vpc/v1, kind: PortForward, metadata: {name: p, vpc: v}, spec: {attachment: a, ports: [1000-1001, 2000], targetPorts: [80-82]}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: l, vpc: v}, spec: {scheme: public,
  listeners: [{protocol: udp, port: 53}, {protocol: tcp, port: 53}]}}
---
{apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: r, vpc: v}, spec: {destination: 172.16.0.0/16, blackhole: true}}
`

// A value that cannot be decoded keeps its default. No check may blame another field for that default.
func TestMalformedValueCausesNoOtherDiagnostic(t *testing.T) {
	extra, problems := manifest.Load(manifest.Input{Data: []byte(dependentFields)})
	require.Empty(t, problems.String())
	malformed := map[string]any{"x": nil} // no field accepts this
	for _, r := range append(loadExamples(t), extra.Resources...) {
		data, err := model.MarshalDocument(r)
		require.NoError(t, err)
		var document map[string]any
		require.NoError(t, json.Unmarshal(data, &document))
		replaceEachValue("spec", document["spec"], malformed, func(field string) {
			data, err := json.Marshal(document)
			require.NoError(t, err)
			_, problems := manifest.Load(manifest.Input{Data: data})
			assert.True(t, problems.HasErrors(), "%s: %s", r.ID(), field)
			for _, d := range problems {
				assert.True(t, fieldpath.OverlapsAny(d.Field, []string{field}), "a malformed %s causes: %s", field, d)
			}
		})
	}
}

// replaceEachValue replaces one value inside decoded JSON at a time, and calls check with its path.
func replaceEachValue(path string, parent, replacement any, check func(field string)) {
	switch parent := parent.(type) {
	case map[string]any:
		for key, value := range parent {
			parent[key] = replacement
			check(fieldpath.Key(path, key))
			parent[key] = value
			replaceEachValue(fieldpath.Key(path, key), value, replacement, check)
		}
	case []any:
		for i, value := range parent {
			parent[i] = replacement
			check(fieldpath.Index(path, i))
			parent[i] = value
			replaceEachValue(fieldpath.Index(path, i), value, replacement, check)
		}
	}
}
