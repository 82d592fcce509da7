package provider

import (
	"testing"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

func TestMessagesUseNamesOfConfiguration(t *testing.T) {
	for _, c := range []struct {
		kind       model.Kind
		text, want string
	}{
		{model.KindACL, "first listed at spec.rules[2].addressGroups[0].", "first listed at rule[2].address_groups[0]."},
		{model.KindRoute, "remove spec.nextHops", "remove next_hop"},
		{model.KindTier, "see spec.dhcp.routes[0].nextHop and spec.gatewayAddresses", "see dhcp.route[0].next_hop and gateway_addresses"},
		{model.KindVPC, "set distributedRouting to false on chassis hvEast", "set distributed_routing to false on chassis hvEast"},
		{model.KindVPC, `metadata.labels.costCenter: invalid "spec.logDenied"`, `labels.costCenter: invalid "spec.logDenied"`},
	} {
		assert.Equal(t, c.want, translateText(c.kind, c.text))
	}
}

func TestFixForMemberInUseIsAboutOpenTofu(t *testing.T) {
	r := &kindResource{root: objectType{kind: model.KindVPC}}
	var out tfdiag.Diagnostics
	r.report(&out, values{nameKey: "shop"}, diag.Diagnostics{
		{Severity: diag.LevelError, Code: diag.CodeInUse, Problem: "still in use by Attachment shop/vm", Fix: "change or delete those first"},
		{Severity: diag.LevelError, Code: diag.CodeInUse, Problem: "would no longer cover Tier shop/web", Fix: "delete the tiers first"},
	})
	assert.Equal(t, removeMemberFix, out[0].Detail())
	assert.Equal(t, "delete the tiers first", out[1].Detail())
}

func TestWarningAboutPruneIsNotShown(t *testing.T) {
	r := &kindResource{root: objectType{kind: model.KindVPC}}
	var out tfdiag.Diagnostics
	r.report(&out, values{nameKey: "shop"}, diag.Diagnostics{{Severity: diag.LevelWarning, Code: diag.CodeNotPruned}})
	assert.Empty(t, out)
}

func TestNameThatOnlyLooksTemporaryIsKept(t *testing.T) {
	r := &kindResource{root: objectType{kind: model.KindVPC}, members: []objectType{{kind: model.KindTier}}}
	v := values{nameKey: "shop", mapKeyOf(model.KindTier): values{"web": values{}, "web-replacement": values{}}}
	problems := diag.Diagnostics{{Resource: "Tier shop/web-replacement"}}
	assert.Equal(t, problems, r.restoreNames(v, problems))
}
