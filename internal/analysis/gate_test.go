package analysis_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// recorder logs the reads from a view, except those of the changed resources.
type recorder struct {
	model.View
	changed            []model.ID
	reads              *[]string
	skipsPreconditions bool
}

func (r recorder) Get(id model.ID) *model.Resource {
	if !slices.Contains(r.changed, id) {
		*r.reads = append(*r.reads, id.String())
	}
	return r.View.Get(id)
}

func (r recorder) Referrers(to model.ID, index model.Index) []*model.Resource {
	*r.reads = append(*r.reads, string(index))
	return r.View.Referrers(to, index)
}

// Count logs only a count that becomes a precondition. Any other count costs nothing.
func (r recorder) Count(to model.ID, index model.Index) int {
	if r.skipsPreconditions {
		return r.View.Count(to, index)
	}
	return len(r.Referrers(to, index))
}

func (r recorder) AddOfferPrecondition(_, _ string) {}

func (r recorder) WithoutPreconditions() model.View {
	r.skipsPreconditions = true
	return r
}

// newChange returns the change that applies put to stored, and its log of reads.
func newChange(t *testing.T, stored, put string) (analysis.Change, *[]string) {
	before := model.NewGraph(loadSpec(t, stored).Resources...)
	after, reads := before.Clone(), new([]string)
	var ids []model.ID
	for _, r := range loadSpec(t, put).Resources {
		after.Put(r)
		ids = append(ids, r.ID())
	}
	record := func(g *model.Graph) recorder { return recorder{View: g, changed: ids, reads: reads} }
	return analysis.Change{VPC: "shop", Before: record(before), After: record(after), Changed: ids}, reads
}

// shopWithExpectations has two expectations that hold and one that fails.
func shopWithExpectations() string {
	return shopSpec() + attachment("shop", "named", "app") + attachment("shop", "plain", "app") +
		expectation("shop", "sql", "from: named, to: db, traffic: tcp 5432, expect: allow") +
		expectation("shop", "no-ssh", "from: app, to: db, traffic: tcp 22, expect: deny") +
		expectation("shop", "failing", "from: app, to: db, traffic: udp 53, expect: allow")
}

func TestHarmlessChangesReadNothing(t *testing.T) {
	for name, put := range map[string]string{
		"new attachment": attachment("shop", "new", "app"),
		"metadata":       strings.ReplaceAll(shopWithExpectations(), "metadata: {", "metadata: {labels: {a: b}, "),
	} {
		c, reads := newChange(t, shopWithExpectations(), put)
		diff, skipped := analysis.DiffReach(context.Background(), c)
		require.Nil(t, diff, name)
		require.Empty(t, skipped, name)
		require.Empty(t, analysis.CheckExpectations(context.Background(), c), name)
		require.Empty(t, *reads, name)
	}
}

func TestGateReadsOnlyTheEmptyListOfExpectations(t *testing.T) {
	for _, put := range []string{
		acl("shop", "db", ""),
		tier("shop", "web", "10.0.3.0/24"),
		document("Attachment", "shop", "plain", "tier: app, enabled: false"),
		document("Attachment", "shop", "vpn", "tier: app, allowedAddresses: [192.0.2.0/24]"),
	} {
		c, reads := newChange(t, shopSpec()+attachment("shop", "plain", "app"), put)
		require.Empty(t, analysis.CheckExpectations(context.Background(), c), put)
		require.Equal(t, []string{"Expectation"}, *reads, put)
	}
}

func TestCheckExpectationsReportsNewFailures(t *testing.T) {
	allowRemoteSSH := acl("shop", "db", "{number: 1, protocol: tcp, ports: [5432]}, {number: 2, protocol: tcp, cidrs: [192.0.2.0/24]}")
	for put, want := range map[string][]string{
		acl("shop", "db", "{number: 1, protocol: tcp, ports: [22]}"): {"no-ssh", "sql"},
		allowRemoteSSH: nil,
		allowRemoteSSH + document("Attachment", "shop", "vpn", "tier: app, allowedAddresses: [192.0.2.0/24]"): {"failing", "no-ssh"},
		document("Attachment", "shop", "named", "tier: app, enabled: false"):                                  {"sql"},
		document("Attachment", "shop", "plain", "tier: app, enabled: false"):                                  nil,
		expectation("shop", "new", "from: app, to: db, expect: deny"):                                         {"new"},
		expectation("shop", "failing", "from: app, to: db, expect: deny"):                                     {"failing"},
	} {
		c, reads := newChange(t, shopWithExpectations(), put)
		var got []string
		for _, d := range analysis.CheckExpectations(context.Background(), c).Errors() {
			require.Equal(t, diag.CodeExpectation, d.Code)
			got = append(got, strings.TrimPrefix(d.Resource, "Expectation shop/"))
		}
		require.Equal(t, want, got, put)
		analysis.DiffReach(context.Background(), c)
		for _, read := range []string{"Attachment", string(model.IndexAll), "Attachment shop/plain"} {
			require.NotContains(t, *reads, read, put)
		}
	}
}

func TestUnmodeledKindCannotBeVerified(t *testing.T) {
	stored := shopSpec() + attachment("shop", "plain", "app") + expectation("shop", "closed", "from: outside, to: db, expect: deny")
	countHeld := func() *int {
		g, status := model.NewGraph(loadSpec(t, stored).Resources...), &model.VPCStatus{}
		require.NoError(t, analysis.AddStatus(t.Context(), &api.Object{Resource: g.Get(model.VPCID("shop")), Status: status}, g))
		return status.ExpectationsHeld
	}
	require.Equal(t, new(1), countHeld())
	for _, kind := range []model.Kind{model.KindACL, model.KindAttachment} { // Versioned and Runtime
		t.Run(string(kind), func(t *testing.T) {
			analysis.ForgetKind(t, kind)
			want := "cannot verify the effect of kind " + string(kind)
			require.Nil(t, countHeld())
			_, err := offlineAnalyzer().Verify(t.Context(), loadSpec(t, stored), "")
			require.Regexp(t, want, err)
			for _, put := range []string{tier("shop", "web", "10.0.3.0/24"), acl("shop", "new", "") + attachment("shop", "new", "app")} {
				c, _ := newChange(t, stored, put)
				require.Regexp(t, want, analysis.CheckExpectations(context.Background(), c).Errors().String())
				part := api.VPCPlan{VPC: "shop"}
				part.Reach, part.ReachSkipped = analysis.DiffReach(context.Background(), c)
				require.Regexp(t, want, analysis.CheckOpenings(t.Context(), part, analysis.Change{}, nil).Errors().String())
			}
		})
	}
}
