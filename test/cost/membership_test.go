package cost

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func testGroupTraffic(t *testing.T, path string) {
	small := measureGroupChanges(t, path, Network{VPCs: 1, Tiers: 1, Attachments: 4, Rules: 2})
	large := measureGroupChanges(t, path, Network{VPCs: 1, Tiers: 1, Attachments: testflag.Size(300, 5000), Rules: 40})
	t.Logf("small group: %+v; large group: %+v", small, large)
	for i := range small {
		require.Positive(t, small[i].RowsWritten)
		require.InEpsilon(t, small[i].Bytes, large[i].Bytes, 0.05) // addresses differ in length
		large[i].Bytes = small[i].Bytes
	}
	require.Equal(t, small, large)
}

// measureGroupChanges returns the traffic for leaving a security group, joining it, and changing
// an address group. It requires that none of them writes an ACL row.
func measureGroupChanges(t *testing.T, path string, n Network) (measured []traffic) {
	const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: g, vpc: " + VPC + "}, spec: {%s}}\n"
	f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
	f.Apply(strings.NewReplacer("{tier:", "{securityGroups: [g], tier:", "{number:", "{addressGroups: [g], number:").Replace(n.YAML()) +
		fmt.Sprintf(document, "AddressGroup", "") + fmt.Sprintf(document, "SecurityGroup", "rules: [{securityGroups: [g], addressGroups: [g]}]"))
	readVersions := func() []string {
		out, err := f.Sandbox.Binaries().Run(t.Context(), "ovsdb-client", "query", f.Sandbox.NB(),
			`["OVN_Northbound", {"op": "select", "table": "ACL", "where": [], "columns": ["_version"]}]`)
		require.NoError(t, err)
		require.Contains(t, out, `"uuid"`)
		return strings.Split(out, `"`)
	}
	versions, p := readVersions(), startProxy(t, f)
	server := f.Serve()
	patch := func(kind model.Kind, name, field string, value any) traffic {
		id := model.ID{Kind: kind, VPC: VPC, Name: name}
		_, err := server.Patch(t.Context(), id, map[string]any{"spec": map[string]any{field: value}}, client.WriteOptions{})
		require.NoError(t, err)
		_, err = server.GetOne(t.Context(), id) // waits for the monitor's notification
		require.NoError(t, err)
		return p.take()
	}
	// Only a PUT can remove the last group.
	leave := func(name string) traffic {
		id := model.ID{Kind: model.KindAttachment, VPC: VPC, Name: name}
		stored, err := server.GetOne(t.Context(), id)
		require.NoError(t, err)
		stored.Resource.Spec.(*model.AttachmentSpec).SecurityGroups = nil
		_, err = server.Put(t.Context(), stored.Resource, client.WriteOptions{})
		require.NoError(t, err)
		_, err = server.GetOne(t.Context(), id)
		require.NoError(t, err)
		return p.take()
	}
	// This traffic includes the server's start, and the creation of each token by the first precondition that names it.
	leave("vm-1")
	patch(model.KindAttachment, "vm-1", "securityGroups", []string{"g"})
	measured = []traffic{
		leave("vm-0"),
		patch(model.KindAttachment, "vm-0", "securityGroups", []string{"g"}),
		patch(model.KindAddressGroup, "g", "cidrs", []string{"192.0.2.0/24"}),
	}
	require.ElementsMatch(t, versions, readVersions())
	return measured
}

// countingView counts the resources and sums that are read through it.
type countingView struct {
	*model.Graph
	reads int
}

func (v *countingView) Get(id model.ID) *model.Resource {
	v.reads++
	return v.Graph.Get(id)
}

func (v *countingView) Count(to model.ID, index model.Index) int {
	v.reads++
	return v.Graph.Count(to, index)
}

func (v *countingView) Referrers(to model.ID, index model.Index) []*model.Resource {
	referrers := v.Graph.Referrers(to, index)
	v.reads += len(referrers)
	return referrers
}

// The server's cache hides these reads from the proxy of the other tests.
func TestLimitOfRemoteGroupDoesNotReadItsMembers(t *testing.T) {
	countReads := func(members, rules int, isNearLimit bool) int {
		text := strings.ReplaceAll(Network{VPCs: 1, Tiers: 1, Attachments: members}.YAML(), "{tier:", "{securityGroups: [g], tier:") +
			"---\n{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: g, vpc: " + VPC + "}, spec: {rules: [" +
			strings.Repeat("{securityGroups: [g]}, ", rules) + "]}}"
		set, diags := manifest.Load(manifest.Input{Name: "specs", Data: []byte(text)})
		require.Empty(t, diags)
		joining := set.Get(model.ID{Kind: model.KindAttachment, VPC: VPC, Name: "vm-0"})
		desired := model.NewGraph(set.Resources...)
		stored := desired.Clone()
		stored.Delete(joining.ID())

		view := &countingView{Graph: desired}
		storedView := &countingView{Graph: stored}
		validator := model.NewValidator([]*model.Resource{joining}, stored.Get)
		validator.Stored = storedView
		found, err := validator.Validate(t.Context(), view, []*model.Resource{joining})
		require.NoError(t, err)
		require.Empty(t, found)
		require.Equal(t, isNearLimit, len(validator.Invalidated) > 0)
		return view.reads + storedView.reads
	}
	require.Equal(t, countReads(10, 3, false), countReads(1000, 3, false))
	require.Equal(t, countReads(400, 350, true), countReads(500, 350, true))
}
