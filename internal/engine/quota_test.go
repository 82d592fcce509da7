package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// vpcsWithOffering has the VPCs "red" and "blue", which share the offering "o".
var vpcsWithOffering = strings.Join([]string{
	"",
	"{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: blue}, spec: {cidrs: [10.0.0.0/16], offering: o}}",
	"{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: red}, spec: {cidrs: [10.0.0.0/16], offering: o, logDenied: true}}",
	"{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: red}, spec: {cidrs: [10.0.1.0/24]}}",
	"{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: web, vpc: red}, spec: {rules: [{cidrs: [192.0.2.0/28, 192.0.2.64/28], tiers: [web]}]}}\n",
}, "\n---\n")

func quotasOf(o api.Object) []model.QuotaStatus { return o.Status.(*model.VPCStatus).Quotas }

func TestStatusOfAVPCHasTheUsageThatIsEnforced(t *testing.T) {
	t.Parallel()
	limits := offering("o", "vpcs: 5, tiers: 4, floatingIPs: 0, logRate: 200, aclRules: 10")
	newFixture(t, "").runFromEachSource("quotas", limits+vpcsWithOffering, func(t *testing.T, f *fixture) {
		quotas := quotasOf(f.get(id("VPC red")))
		require.ElementsMatch(t, []model.QuotaStatus{
			{Name: "vpcs", Used: 2, Limit: 5},
			{Name: "tiers", Used: 1, Limit: 4},
			{Name: "floatingIPs", Used: 0, Limit: 0},
			{Name: "logRate", Used: 100, Limit: 200},
			{Name: "aclRules", Used: 3, Limit: 10},
		}, quotas)

		for _, quota := range quotas {
			if quota.Used > 0 {
				f.requireRejected(offering("o", fmt.Sprintf("%s: %d", quota.Name, quota.Used-1)), "quota exceeded")
				f.apply(offering("o", fmt.Sprintf("%s: %d", quota.Name, quota.Used)))
			}
		}
	})
}

func TestStatusOfAVPCHasEveryQuota(t *testing.T) {
	t.Parallel()
	names := model.Limits{}.Missing()
	f := newFixture(t, offering("o", strings.Join(names, ": 500, ")+": 500")+vpcsWithOffering)

	var shown []string
	for _, quota := range quotasOf(f.get(id("VPC red"))) {
		shown = append(shown, quota.Name)
	}
	require.ElementsMatch(t, names, shown)

	// Other reads do not pay for the counting.
	require.Empty(t, quotasOf(f.list(api.Filter{Kind: model.KindVPC})[0]))
	require.Empty(t, quotasOf(f.with(engine.Options{SkipQuotas: true}).get(id("VPC red"))))
}
