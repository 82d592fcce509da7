package reach_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

func loadTestdata(t *testing.T, name string) *reach.Policy {
	archive, err := txtar.ParseFile("testdata/" + name + ".txtar")
	require.NoError(t, err)
	return loadArchiveDir(t, archive, "")
}

func TestReachFiltersEndpointsAndTraffic(t *testing.T) {
	p := loadTestdata(t, "tiers")
	ssh, err := traffic.Parse("tcp 22")
	require.NoError(t, err)
	r, err := p.Reach(context.Background(), reach.Options{To: []api.Endpoint{{Kind: api.EndpointTier, Name: "app"}}, Traffic: &ssh})
	require.NoError(t, err)
	require.Equal(t, ""+
		"FROM  TO   TRAFFIC\n"+
		"app   app  tcp 22 (same tier, not filtered)\n"+
		"web   app  tcp 22 from 10.0.1.0/25\n", view.FormatReachTable(r))
	r, err = p.Reach(context.Background(), reach.Options{From: []api.Endpoint{{Kind: api.EndpointOutside}}})
	require.NoError(t, err)
	require.Len(t, r.Paths, 1)
	require.Equal(t, "tcp 80, 443; icmp echo", r.Paths[0].Traffic)
	require.Len(t, r.Notes, 1)
	// Endpoints of different kinds may be mixed.
	p = loadTestdata(t, "attachments")
	r, err = p.Reach(context.Background(), reach.Options{From: []api.Endpoint{{Kind: api.EndpointAttachment, Name: "a1"}}, To: []api.Endpoint{{Kind: api.EndpointTier, Name: "b"}}})
	require.NoError(t, err)
	require.Equal(t, "tcp 22 from 10.0.1.5", r.Paths[0].Traffic)
	require.Equal(t, "none", r.Find(api.Endpoint{Kind: api.EndpointOutside}, api.Endpoint{Kind: api.EndpointOutside}).Traffic)
}

func TestMissingResourcesAreReported(t *testing.T) {
	p := loadTestdata(t, "attachments")
	for _, e := range []api.Endpoint{{Kind: api.EndpointTier, Name: "c"}, {Kind: api.EndpointAttachment, Name: "a9"}} {
		_, err := p.Reach(context.Background(), reach.Options{To: []api.Endpoint{e}})
		require.ErrorContains(t, err, e.Name)
	}
	// A disabled attachment exists, but has no paths.
	r, err := p.Reach(context.Background(), reach.Options{From: []api.Endpoint{{Kind: api.EndpointAttachment, Name: "a4"}}})
	require.NoError(t, err)
	require.Empty(t, r.Paths)
	tier := &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{Name: "t", VPC: "v"}, Spec: &model.TierSpec{ACL: "x"}}
	_, err = reach.New("v", []*model.Resource{tier})
	require.ErrorContains(t, err, "analyzing VPC v: Tier v/t: ACL v/x not found")
	guest := &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{Name: "g", VPC: "v"}, Spec: &model.AttachmentSpec{Tier: "t"}}
	_, err = reach.New("v", []*model.Resource{guest})
	require.ErrorContains(t, err, "Attachment v/g: Tier v/t not found")
	// Resources of other VPCs are ignored.
	p, err = reach.New("w", []*model.Resource{tier, guest})
	require.NoError(t, err)
	r, err = p.Reach(context.Background(), reach.Options{})
	require.NoError(t, err)
	require.Empty(t, r.Paths)
}

func TestDiffByAttachmentIgnoresACLsWithinATier(t *testing.T) {
	load := func(acl string) *reach.Policy {
		return loadPolicy(t, manifest.Input{Name: "vpc.yaml", Data: []byte(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: v}, spec: {cidrs: [10.0.1.0/24], acl: ` + acl + `}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: web, addresses: [10.0.1.10]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: b, vpc: v}, spec: {tier: web, addresses: [10.0.1.11]}}
`)})
	}
	d, err := reach.Diff(t.Context(), load("default-deny"), load("default-allow"), api.EndpointAttachment)
	require.NoError(t, err)
	var pairs []string
	for _, c := range d.Opens {
		pairs = append(pairs, c.FromEndpoint.String()+" -> "+c.ToEndpoint.String())
	}
	require.ElementsMatch(t, []string{"a -> outside", "b -> outside", "outside -> a", "outside -> b"}, pairs)
}

// A summary omits the traffic inside a class with a single guest. If that guest can send from every address, one that
// joins it does not split the class.
func TestClosingClassIsNotSingleIfAGuestJoinsIt(t *testing.T) {
	one := strings.Replace(recordedSpecs, "v/app-2: ", "v/app-2: securityGroups: [closed], allowedAddresses: [0.0.0.0/0], ", 1)
	two := strings.Replace(one, "v/app-3: ", "v/app-3: securityGroups: [closed], ", 1)
	class := api.Endpoint{Kind: api.EndpointTier, Name: "app", Groups: "closed"}

	listClosingClasses := func(before, after string) []api.Class {
		d, err := reach.Diff(t.Context(), buildRecordedPolicy(t, before), buildRecordedPolicy(t, after), api.EndpointTier)
		require.NoError(t, err)
		return d.ClosingClasses
	}
	require.Contains(t, listClosingClasses(one, two), api.Class{Endpoint: class}, "a class that gains a member is not counted")
	require.Contains(t, listClosingClasses(two, one), api.Class{Endpoint: class, Members: 2})
}
