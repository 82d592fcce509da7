package manifest_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestCheckPatchRejectsOnlyTheRemovalOfRestrictions(t *testing.T) {
	const withDHCPGuard = "{cidrs: [10.0.1.0/24], dhcp: {enabled: false, guard: true}}"
	const closedDNS = "{cidrs: [10.0.0.0/16], dns: {enabled: true, forward: false}}"
	for _, c := range []struct {
		kind        model.Kind
		spec, patch string
		want        string // the error, if there is one
	}{
		{model.KindTier, withDHCPGuard, `{"dhcp": null}`, "spec.dhcp: must not be null, because that would remove spec.dhcp.guard"},
		{model.KindTier, withDHCPGuard, `null`, "spec: must not be null, because that would remove spec.dhcp.guard"},
		{model.KindTier, withDHCPGuard, `{"dhcp": {"enabled": null}, "acl": null}`, ""},
		{model.KindTier, "{cidrs: [10.0.1.0/24], dhcp: {leaseTime: 60}}", `{"dhcp": null}`, ""},
		{model.KindSecurityGroup, "{rules: [{direction: egress}]}", `null`, "that would remove spec.rules"},
		{model.KindACL, "{rules: [{action: deny}]}", `{"rules": [], "defaults": {"ingress": null}}`, ""},
		{model.KindAttachment, "{tier: a, securityGroups: [g]}", `{"chassis": null, "migratingTo": null, "plug": null}`, ""},
		{model.KindVPC, closedDNS, `{"dns": {"forward": null}}`, "spec.dns.forward: must not be null"},
		{model.KindFloatingIP, "{attachment: a}", `{"attachment": null}`, ""},
	} {
		id := model.ID{Kind: c.kind, Name: "a"}
		if c.kind != model.KindVPC {
			id.VPC = "v"
		}
		r, diags := manifest.LoadOne(manifest.Input{Data: []byte("spec: " + c.spec)}, id)
		require.Empty(t, diags)
		diags = manifest.CheckPatch(manifest.Input{Data: []byte(`{"spec": ` + c.patch + `}`)}, r)
		if c.want == "" {
			assert.Empty(t, diags, c.patch)
		} else {
			assert.Contains(t, diags.String(), c.want)
		}
	}
}

func TestRulesNeedAFieldThatIsNotEmpty(t *testing.T) {
	acl := model.ID{Kind: model.KindACL, VPC: "v", Name: "a"}
	for rule, isValid := range map[string]bool{
		`{description: ""}`:                       false,
		`{<<: {description: ""}}`:                 false,
		`{<<: {description: x}, description: ""}`: false,
		`{description: x}`:                        true,
		`{number: 10}`:                            true,
		`{description: "", protocol: all}`:        true,
	} {
		_, inList := manifest.LoadOne(manifest.Input{Data: []byte("spec: {rules: [" + rule + "]}")}, acl)
		_, alone := manifest.LoadRule(manifest.Input{Data: []byte(rule)}, acl)
		for _, diags := range []string{inList.String(), alone.String()} {
			if isValid {
				assert.Empty(t, diags, rule)
			} else {
				assert.Contains(t, diags, "must have at least one field that is not empty", rule)
			}
		}
	}
}

// A spec in which nothing is set is where the encoder could write an empty value.
func TestUnrestrictedRecordsCanBeExportedAndLoaded(t *testing.T) {
	for kind, spec := range map[model.Kind]string{
		model.KindVPCOffering:   `{"capabilities":{"distributedRouting":true},"limits":{}}`,
		model.KindACL:           `{"rules":[],"defaults":{"ingress":"deny","egress":"allow"},"stateless":false}`,
		model.KindSecurityGroup: `{}`,
	} {
		id := model.ID{Kind: kind, Name: "a"}
		if !kind.Global() {
			id.VPC = "v"
		}
		stored, err := model.ParseRecord(id, []byte(`{"metadata":{"name":"a","vpc":"`+id.VPC+`"},"spec":`+spec+`}`))
		require.NoError(t, err)
		exported, err := model.MarshalDocument(stored)
		require.NoError(t, err)
		loaded, diags := manifest.LoadOne(manifest.Input{Data: exported}, id)
		require.Empty(t, diags)
		assert.True(t, model.Equal(stored, loaded), kind)
	}
}
