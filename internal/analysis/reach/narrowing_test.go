package reach_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const narrowingSpecs = `
Tier web: cidrs: [10.0.1.0/24], acl: default-allow
Tier db: cidrs: [10.0.2.0/24], acl: db
AddressGroup office: cidrs: [192.0.2.0/24]
ACL other: rules: [{number: 1, protocol: tcp, ports: [5432]}]
ACL db: rules: [{number: 10, protocol: tcp, ports: [5432, 6432], tiers: [web]}, {number: 20, protocol: tcp, ports: [22], addressGroups: [office]}, {number: 30, protocol: udp, ports: [53]}, {number: 40, protocol: udp}]
SecurityGroup g: rules: [{protocol: icmp}, {protocol: tcp, ports: [80, 443], securityGroups: [g]}]
SecurityGroup h: rules: [{protocol: tcp, ports: [443]}]
Attachment plain: tier: db, addresses: [10.0.2.6]
Attachment a: tier: db, addresses: [10.0.2.5], securityGroups: [g]`

// loadNarrowingSpecs omits the lines that start with "#".
func loadNarrowingSpecs(t *testing.T, specs string) *model.Graph {
	var documents strings.Builder
	for line := range strings.Lines(strings.TrimSpace(specs)) {
		id, spec, _ := strings.Cut(line, ": ")
		if kind, name, _ := strings.Cut(id, " "); kind[0] != '#' {
			documents.WriteString("---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {vpc: v, name: " + name + "}, spec: {" + spec + "}}\n")
		}
	}
	set, found := manifest.Load(manifest.Input{Name: "test", Data: []byte(documents.String())})
	require.Empty(t, found.Errors(), found.String())
	return model.NewGraph(set.Resources...)
}

func TestFindNarrowedRules(t *testing.T) {
	type changes = map[string]api.RuleChange
	for name, c := range map[string]struct {
		old, new string
		want     changes
	}{
		"renumbered":        {"number: 10", "number: 11", changes{}},
		"widened":           {"[5432, 6432]", "[5432-6432]", changes{}},
		"member leaves":     {"Attachment a", "#Attachment a", changes{}},
		"group reordered":   {"[{protocol: icmp}, ", "[{protocol: sctp}, {protocol: icmp}, ", changes{}},
		"fewer ports":       {"[5432, 6432]", "[5432]", changes{"db/rule 10": api.RuleNarrowed}},
		"other port":        {"[22]", "[2222]", changes{"db/rule 20": api.RuleRemoved}},
		"becomes deny":      {"number: 20,", "number: 20, action: deny,", changes{"db/rule 20": api.RuleRemoved}},
		"fewer addresses":   {"192.0.2.0/24", "192.0.2.0/25", changes{"db/rule 20": api.RuleNarrowed}},
		"earlier deny":      {"{number: 10,", "{number: 5, action: deny, protocol: tcp, ports: [6432]}, {number: 10,", changes{"db/rule 10": api.RuleNarrowed}},
		"covered by a rule": {"{number: 30, protocol: udp, ports: [53]}, ", "", changes{"db/rule 30": api.RuleReplaced}},
		"default":           {"ACL db: ", "ACL db: defaults: {egress: deny}, ", changes{"db/egress default": api.RuleRemoved}},
		"unused ACL":        {"ACL other", "#ACL other", changes{"other/rule 1": api.RuleRemoved, "other/egress default": api.RuleRemoved}},
		"group rule":        {"[80, 443]", "[443]", changes{"group g/rule 2": api.RuleNarrowed}},
		"group rule goes":   {"{protocol: icmp}, ", "", changes{"group g/rule 1": api.RuleRemoved}},
		"other group": {"5], securityGroups: [g]", "5], securityGroups: [h]", changes{
			"group g/rule 1": api.RuleRemoved, "group g/rule 2": api.RuleNarrowed,
		}},
		"first group": {"2.6]", "2.6], securityGroups: [h]", changes{
			"db/rule 10": api.RuleNarrowed, "db/rule 20": api.RuleNarrowed, "db/rule 30": api.RuleNarrowed, "db/rule 40": api.RuleNarrowed,
		}},
		"built-in ACL": {"acl: default-allow", "acl: other", changes{"default-allow/ingress default": api.RuleNarrowed}},
		"other ACL": {"acl: db", "acl: other", changes{
			"db/rule 10": api.RuleNarrowed, "db/rule 20": api.RuleRemoved, "db/rule 30": api.RuleRemoved, "db/rule 40": api.RuleRemoved,
		}},
	} {
		require.Contains(t, narrowingSpecs, c.old, name)
		after := loadNarrowingSpecs(t, strings.Replace(narrowingSpecs, c.old, c.new, 1))
		found, err := reach.FindNarrowedRules(t.Context(), "v", loadNarrowingSpecs(t, narrowingSpecs), after)
		require.NoError(t, err)
		got := changes{}
		for rule, change := range found {
			got[rule.Name()] = change
		}
		require.Equal(t, c.want, got, name)
	}
}
