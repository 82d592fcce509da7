package analysis_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
)

func previewPolicy(t *testing.T, text string) (*model.Graph, *reach.Policy) {
	g, _, err := offlineAnalyzer().Source.Preview(t.Context(), loadSpec(t, text), "shop")
	require.NoError(t, err, text)
	p, err := reach.New("shop", g.All())
	require.NoError(t, err)
	return g, p
}

func externalNetwork(name, cidr string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: %[1]s}, "+
		"spec: {physicalNetwork: %[1]s, cidrs: [%s], chassis: [a, b], routablePrefixes: [10.0.0.0/8]}}\n", name, cidr)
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
	c := analysis.Change{VPC: "shop", Before: recorder{View: before, changed: ids, reads: reads}, After: recorder{View: after, changed: ids, reads: reads}, Changed: ids}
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

func TestMissingNetworkCannotBeAnalyzed(t *testing.T) {
	g, _ := previewPolicy(t, shopWithGateway())
	g.Delete(model.NetworkID("public"))
	changed := []model.ID{{Kind: model.KindGateway, VPC: "shop", Name: "public"}}
	_, skipped := analysis.DiffReach(context.Background(), analysis.Change{VPC: "shop", Before: model.NewGraph(), After: g, Changed: changed})
	require.Contains(t, skipped, "ExternalNetwork public, which is missing")
}
