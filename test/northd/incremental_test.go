package northd_test

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// publicVPC is the VPC "v" with two tiers, a guest in each, and a gateway.
const publicVPC = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public},
 spec: {physicalNetwork: public, cidrs: [203.0.113.0/24, "2001:db8::/64"], chassis: [a, b]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16, "fd00::/48"]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.0.1.0/24, "fd00:0:0:1::/64"]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: u, vpc: v}, spec: {cidrs: [10.0.2.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: t}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: b, vpc: v}, spec: {tier: u}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: v}, spec: {network: public, addresses: [203.0.113.10, "2001:db8::10"]}}
`

// document returns a resource of the VPC "v".
func document(kind, name, spec string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + ", vpc: v}, spec: {" + spec + "}}\n"
}

func portForward(address string) string {
	return document("PortForward", "x", `ports: [80], attachment: a, address: "`+address+`"`)
}

// replace makes the VPC "v" consist of publicVPC and the documents.
func (w writer) replace(t *testing.T, documents string, wait api.Wait) {
	t.Helper()
	set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(publicVPC + documents)})
	require.NoError(t, api.Invalid(found))
	set.PruneIn = set.VPCs()
	_, err := w.Apply(w.ctx, set, true, wait)
	require.NoError(t, err)
}

// resumingDatabase resumes a stopped ovn-northd as soon as a writer waits for it.
type resumingDatabase struct {
	nbdb.Database
	sandbox *sandbox.Sandbox
}

func (d resumingDatabase) WaitCfg(ctx context.Context, column string, target int) error {
	if err := d.sandbox.Signal(ctx, "northd", syscall.SIGCONT); err != nil {
		return err
	}
	return d.Database.WaitCfg(ctx, column, target)
}

// A resource that is created again has rows with the same names and UUIDs as before.
func TestRecreatedResourcesReachTheSouthboundDatabase(t *testing.T) {
	member := document("Attachment", "member", "tier: t, securityGroups: [x]") + document("SecurityGroup", "x", "rules: [{protocol: icmp}]")
	for _, c := range []struct {
		name                     string
		before, between, after   string
		query, present, obsolete string
	}{{
		name:     "Attachment",
		before:   document("Attachment", "x", "tier: t, addresses: [10.0.1.50]"),
		after:    document("Attachment", "x", "tier: t, addresses: [10.0.1.50], mac: '02:00:00:00:00:01'"),
		query:    "--bare --columns=mac find Port_Binding logical_port=v/x",
		present:  "02:00:00:00:00:01",
		obsolete: "0a:58",
	}, {
		name:     "FloatingIP",
		before:   document("FloatingIP", "x", "address: 203.0.113.50, attachment: a"),
		after:    document("FloatingIP", "x", "address: 203.0.113.51, attachment: a"),
		query:    "lflow-list",
		present:  "203.0.113.51",
		obsolete: "203.0.113.50",
	}, {
		name:     "PortForward",
		before:   member + portForward("203.0.113.50"),
		between:  member,
		after:    member + portForward("203.0.113.51"),
		query:    "lflow-list",
		present:  "203.0.113.51",
		obsolete: "203.0.113.50",
	}, {
		name:     "SecurityGroup",
		before:   member + document("SecurityGroup", "other", ""),
		between:  document("Attachment", "member", "tier: t, securityGroups: [other]") + document("SecurityGroup", "other", ""),
		after:    member + document("SecurityGroup", "other", ""),
		query:    "--bare --columns=name find Port_Group ports=v/member",
		present:  "_sg.x",
		obsolete: "_sg.other",
	}} {
		t.Run(c.name, func(t *testing.T) {
			s := labtest.NewTestSandbox(t, sandbox.Options{})
			w := newWriter(t, s)
			w.NB = resumingDatabase{w.NB, s}
			w.replace(t, c.before, api.WaitSB)
			w.requireProcessed(t, s)

			require.NoError(t, s.Signal(w.ctx, "northd", syscall.SIGSTOP))
			w.replace(t, c.between, api.WaitNone)
			// A separate increment of nb_cfg would make ovn-northd recompute, which hides the defects.
			w.replace(t, c.after, api.WaitSB)

			rows, err := s.SBCtl(w.ctx, strings.Fields(c.query)...)
			require.NoError(t, err)
			require.True(t, strings.Contains(rows, c.present), "%s is missing", c.present)
			require.False(t, strings.Contains(rows, c.obsolete), "%s is left", c.obsolete)
		})
	}
}

func TestNorthdSurvivesServicesChangingTheAddressFamily(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	w := newWriter(t, s)
	for range 3 {
		for _, documents := range []string{portForward("203.0.113.50"), portForward("2001:db8::50"), portForward("2001:db8::51"), ""} {
			w.replace(t, documents, api.WaitNone)
			w.requireProcessed(t, s)
		}
	}
}

// memberTier returns a tier with a public guest that is a member of a security group.
func memberTier(name, attachmentFields string) string {
	return document("Tier", name, "cidrs: [10.0.3.0/24], acl: default-allow") +
		document("SecurityGroup", "x", "rules: [{protocol: icmp, tiers: ["+name+"]}]") +
		document("Attachment", name, "tier: "+name+", addresses: [10.0.3.9], securityGroups: [x]"+attachmentFields) +
		document("PortForward", "x", "ports: [80], address: 203.0.113.50, attachment: "+name)
}

// requireSameAsNewNorthd checks the southbound flows and port groups against those that a new ovn-northd computes.
func (w writer) requireSameAsNewNorthd(t *testing.T, s *sandbox.Sandbox, tier string) {
	t.Helper()
	read := func() []string {
		// An increment during a run can make ovn-northd recompute everything, which would hide a defect.
		global, err := store.ReadGlobal(w.ctx, w.NB)
		require.NoError(t, err)
		require.NoError(t, w.NB.WaitCfg(w.ctx, "sb_cfg", global.NbCfg))
		w.requireProcessed(t, s)
		w.requireProcessed(t, s) // the first wait may end before the recomputes that follow a change
		flows, err := s.SBCtl(w.ctx, "lflow-list")
		require.NoError(t, err)
		require.Contains(t, flows, `Datapath: "v/`+tier+`"`)
		groups, err := s.SBCtl(w.ctx, "--format=csv", "--columns=name,ports", "list", "Port_Group")
		require.NoError(t, err)
		return append(slices.Sorted(strings.Lines(groups)), flows)
	}
	incremental := read()
	require.NoError(t, s.Stop(w.ctx, "northd"))
	require.NoError(t, s.Start(w.ctx))
	require.Equal(t, read(), incremental)
}

func (w writer) requireNoDrift(t *testing.T) {
	t.Helper()
	report, err := w.Drift(w.ctx, "v", false, api.WaitNone)
	require.NoError(t, err)
	require.Empty(t, report.Findings)
}

// One transaction replaces a switch, and passes a port and a load balancer from the old one to the new one.
func TestRenamedTierReachesTheSouthboundDatabase(t *testing.T) {
	for name, fields := range map[string]string{"SamePort": ", interfaceID: port", "NewPort": ""} {
		t.Run(name, func(t *testing.T) {
			s := labtest.NewTestSandbox(t, sandbox.Options{})
			w := newWriter(t, s)
			for _, tier := range []string{"first", "second", "first"} {
				w.replace(t, memberTier(tier, fields), api.WaitSB)
				w.requireSameAsNewNorthd(t, s, tier)
			}
			w.requireNoDrift(t)
		})
	}
}

// silentDatabase fails each wait for ovn-northd at once, as if its time had passed.
type silentDatabase struct{ nbdb.Database }

func (silentDatabase) WaitCfg(context.Context, string, int) error { return context.DeadlineExceeded }

// The old switch can remain, but the new one must have its security groups when ovn-northd continues.
func TestTierCanBeRenamedWhileNorthdIsStopped(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	w := newWriter(t, s)
	w.replace(t, memberTier("first", ""), api.WaitSB)
	w.requireProcessed(t, s)

	require.NoError(t, s.Signal(w.ctx, "northd", syscall.SIGSTOP))
	db := w.NB
	w.NB = silentDatabase{db}
	w.replace(t, memberTier("second", ""), api.WaitNone)
	w.NB = db
	require.NoError(t, s.Signal(w.ctx, "northd", syscall.SIGCONT))
	w.requireSameAsNewNorthd(t, s, "second")

	_, err := w.Drift(w.ctx, "v", true, api.WaitSB)
	require.NoError(t, err)
	w.requireNoDrift(t)
	w.replace(t, memberTier("first", ""), api.WaitSB)
	w.requireSameAsNewNorthd(t, s, "first")
}
