package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func formatShopDocument(kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: shop}, spec: {%s}}\n", kind, name, spec)
}

// listShopChoices returns the choices for the files of the VPC shop. Each choice lists the texts that the files can have.
// The first text is the usual one. Some combinations are invalid, or violate an expectation.
func listShopChoices() [][]string {
	const vpc = "---\n{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16], deletionProtection: %t}}\n"
	const omitted = ""
	document := formatShopDocument
	return [][]string{
		{fmt.Sprintf(vpc, false), fmt.Sprintf(vpc, true), fmt.Sprintf(vpc, true), omitted},
		{document("Tier", "web", "cidrs: [10.0.1.0/24], acl: default-allow") + document("Tier", "db", "cidrs: [10.0.2.0/24], acl: db")},
		{
			document("ACL", "db", "rules: [{protocol: tcp, ports: [5432]}]"),
			document("ACL", "db", "rules: [{protocol: tcp, ports: [22, 5432]}]"),
			omitted,
		},
		{document("Attachment", "db-1", "tier: db, addresses: [10.0.2.11]"), omitted},
		{document("Gateway", "internet", "network: public"), omitted},
		{omitted, document("Route", "block", "destination: 198.51.100.0/24, blackhole: true")},
		{omitted, document("FloatingIP", "db", "address: 203.0.113.50, attachment: db-1")},
		{document("Expectation", "updates", "from: web, to: 198.51.100.7, traffic: tcp/443, expect: allow"), omitted},
		{document("Expectation", "sql", "from: web, to: 10.0.2.11, traffic: tcp/5432, expect: allow"), omitted},
		{document("Expectation", "no-ssh", "from: web, to: db, traffic: tcp/22, expect: deny"), omitted},
	}
}

// drawShopFiles returns random files for the VPC shop.
func drawShopFiles(t *rapid.T) *model.Set {
	var text strings.Builder
	for _, texts := range listShopChoices() {
		if isUsual := rapid.IntRange(0, 2).Draw(t, "usual") < 2; isUsual {
			texts = texts[:1]
		}
		text.WriteString(rapid.SampledFrom(texts).Draw(t, "text"))
	}

	set, diags := manifest.Load(manifest.Input{Name: "shop.yaml", Data: []byte(text.String())})
	require.False(t, diags.HasErrors(), diags.String())
	return set
}

// The check of a pull request is "plan --prune && verify --prune", and the merge runs "apply --prune". Each pair has the
// stored files and those of the pull request. The analyses of the planned state must also equal those after the merge.
func TestCheckPassesExactlyIfThePruneDoes(t *testing.T) {
	const pairsPerCase = 4
	f := newFixture(t, "{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, "+
		"spec: {physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [hv1]}}")

	// The stored files may have been forced in, and may be those of another manager.
	force := func(manager string) *engine.Engine {
		options := f.Options
		options.Manager = manager
		options.OverrideExpectations = true
		options.ApprovePrune = true
		return f.With(options)
	}

	testflag.Check(t, 10, 200, func(t *rapid.T) {
		defer func() {
			unprotected, _ := manifest.Load(manifest.Input{Data: []byte(listShopChoices()[0][0])})
			_, err := force(f.Manager).Apply(f.ctx, unprotected, false, api.WaitNone)
			require.NoError(t, err)
			_, err = force(f.Manager).Delete(f.ctx, []model.ID{model.VPCID("shop")}, true, api.WaitNone)
			require.NoError(t, err)
		}()

		for range pairsPerCase {
			manager := rapid.SampledFrom([]string{f.Manager, f.Manager, f.Manager, "other"}).Draw(t, "manager")
			if _, err := force(manager).Apply(f.ctx, drawShopFiles(t), true, api.WaitNone); err != nil {
				requireError[*api.InvalidError](t, err) // the earlier files stay
			}
			checkPullRequest(t, f, drawShopFiles(t))
		}
	})
}

func checkPullRequest(t *rapid.T, f *fixture, set *model.Set) {
	set.AnalyzeWithPrune = true
	_, planErr := f.Plan(f.ctx, set, true)
	report, verifyErr := f.VerifyApply(f.ctx, set, model.AllVPCs)
	planned, _, _ := f.Preview(f.ctx, set, "shop")
	passes := planErr == nil && verifyErr == nil && !report.Diagnostics.HasErrors()

	_, err := f.Apply(f.ctx, set, true, api.WaitNone)
	if !passes {
		requireError[*api.InvalidError](t, err)
		return
	}
	require.NoError(t, err)

	stored, _, err := f.Preview(f.ctx, nil, "shop")
	require.NoError(t, err)
	listIDs := func(g *model.Graph) (ids []model.ID) {
		for _, r := range g.InScope("shop") {
			ids = append(ids, r.ID())
		}
		return ids
	}
	require.Equal(t, listIDs(stored), listIDs(planned))

	merged, err := f.Analyzer().Verify(f.ctx, nil, "shop")
	require.NoError(t, err)
	require.Len(t, report.Expectations, len(merged.Expectations))
	for i, v := range merged.Expectations {
		require.Equal(t, v.Holds, report.Expectations[i].Holds, v.Name)
	}
}
