package audit_test

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/audit"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// database is an ovsdb-server with an engine.
type database struct {
	*engine.Engine
	t   *testing.T
	ctx context.Context
	box *sandbox.Sandbox
}

func newDatabase(t *testing.T, o sandbox.Options) *database {
	t.Helper()
	box := labtest.NewTestSandbox(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(3*time.Minute))
	t.Cleanup(cancel)
	c, err := nbdb.Dial(ctx, nbdb.Options{Remotes: box.NB()})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	e := engine.New(c, "default", "cli")
	e.Rand = testflag.Rand(t.Name()).Uint64
	return &database{Engine: e, t: t, ctx: ctx, box: box}
}

func load(t *testing.T, text string) *model.Set {
	t.Helper()
	set, ds := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(text)})
	require.False(t, ds.HasErrors(), ds.String())
	return set
}

func example(t *testing.T, name string) *model.Set {
	t.Helper()
	inputs, ds := manifest.ReadPaths([]string{"../../examples/" + name}, strings.NewReader(""))
	require.Empty(t, ds)
	set, ds := manifest.Load(inputs...)
	require.False(t, ds.HasErrors(), ds.String())
	return set
}

func (d *database) apply(set *model.Set, prune bool) {
	d.t.Helper()
	_, err := d.Apply(d.ctx, set, prune, api.WaitNone)
	require.NoError(d.t, err)
}

// check audits the log of one of the servers.
func (d *database) check(name string) *audit.Report {
	d.t.Helper()
	r, err := audit.Check(filepath.Join(d.box.Dir(), name+".db"))
	require.NoError(d.t, err)
	return r
}

// runWorkload makes every type of change.
func (d *database) runWorkload() {
	for _, name := range []string{"three-tier", "dual-stack", "shared-acl", "centralized", "offering", "plugged", "expectations", "migration", "routes"} {
		d.apply(example(d.t, name), false)
	}
	d.apply(load(d.t, network), false)
	d.apply(load(d.t, grouped), false)
	d.apply(load(d.t, strings.ReplaceAll(grouped, "old", "new")), true)
	d.apply(load(d.t, connected), false)
	// This changes a key that is managed only on gateway ports, and passes a shared claim to another holder.
	d.apply(load(d.t, strings.NewReplacer("mtu: 1400", "mtu: 1300", "name: first", "name: third").Replace(connected)), true)
	_, err := d.box.NBCtl(d.ctx, "ls-add", "elsewhere", "--", "lsp-add", "shop/web", "neighbor", "--",
		"set", "Logical_Switch", "shop/web", "external_ids:color=blue", "other_config:mcast_snoop=true")
	require.NoError(d.t, err)
	for i := range 20 {
		d.apply(load(d.t, document("Attachment", "shop", fmt.Sprintf("guest-%d", i), "tier: web")), false)
	}
	_, err = d.Edit(d.ctx, engine.Edit{
		ID:     model.ID{Kind: model.KindTier, VPC: "shop", Name: "web"},
		Change: func(r *model.Resource) (*model.Resource, error) { return model.WithACL(r, "default-allow"), nil },
	})
	require.NoError(d.t, err)
	d.apply(load(d.t, renumbered), true)
	_, err = d.Delete(d.ctx, []model.ID{{Kind: model.KindTier, VPC: "shop", Name: "db"}}, true, api.WaitNone)
	require.NoError(d.t, err)
	_, err = d.box.NBCtl(d.ctx, "acl-del", "ward/new")
	require.NoError(d.t, err)
	_, err = d.Drift(d.ctx, "", true, api.WaitNone)
	require.NoError(d.t, err)
}

// network has ACLs whose rows depend on its tiers. renumbered replaces one tier
// and moves two addresses to other attachments.
var (
	network = document("VPCOffering", "", "exact", "limits: {vpcs: 1, tiers: 2, attachments: 4, aclRules: 5}") +
		document("VPC", "", "ward", "cidrs: [10.9.0.0/16, 'fd09::/48'], offering: exact") +
		document("Tier", "ward", "old", "cidrs: [10.9.1.0/24], acl: loose") +
		document("Tier", "ward", "stay", "cidrs: [10.9.2.0/24, 'fd09:0:0:2::/64'], acl: named") +
		document("ACL", "ward", "loose", "stateless: true, rules: [{protocol: tcp, ports: [22], log: info}]") +
		document("ACL", "ward", "named", "stateless: true, rules: [{tiers: [old, stay]}, {cidrs: [192.0.2.0/24]}]") +
		document("Attachment", "ward", "one", "tier: old") + document("Attachment", "ward", "two", "tier: stay") +
		document("Attachment", "ward", "ant", "tier: stay, addresses: [10.9.2.50]") + document("Attachment", "ward", "zebra", "tier: stay, addresses: [10.9.2.51]")
	renumbered = document("VPC", "", "ward", "cidrs: [10.9.0.0/16, 'fd09::/48']") +
		document("Tier", "ward", "new", "cidrs: [10.9.1.0/25], acl: named") +
		document("Tier", "ward", "stay", "cidrs: [10.9.2.0/24, 'fd09:0:0:2::/64'], acl: named") +
		document("ACL", "ward", "named", "stateless: true, rules: [{tiers: [stay, new]}]") +
		document("Attachment", "ward", "two", "tier: stay") +
		document("Attachment", "ward", "yak", "tier: stay, addresses: [10.9.2.50]") + document("Attachment", "ward", "bee", "tier: stay, addresses: [10.9.2.51]")
)

// grouped has members of security groups. Renaming "old" replaces a tier and a group, and passes a port to another attachment.
var grouped = document("VPC", "", "club", "cidrs: [10.0.0.0/16]") +
	document("Tier", "club", "old", "cidrs: [10.0.1.0/24], acl: default-allow") + document("Tier", "club", "stay", "cidrs: [10.0.2.0/24]") +
	document("AddressGroup", "club", "old", "cidrs: [192.0.2.0/24]") +
	document("SecurityGroup", "club", "old", "rules: [{securityGroups: [old, stay], addressGroups: [old]}]") +
	document("SecurityGroup", "club", "stay", "rules: [{securityGroups: [old]}, {direction: egress, tiers: [old]}]") +
	document("Attachment", "club", "old-a", "tier: old, securityGroups: [old, stay], addresses: [10.0.1.9]") +
	document("Attachment", "club", "old-b", "tier: stay, securityGroups: [stay], addresses: [10.0.2.9]") +
	document("Attachment", "club", "c", "tier: stay, securityGroups: [old]") +
	document("VirtualIP", "club", "moves", "tier: old, attachments: [old-a]") +
	document("VirtualIP", "club", "stays", "tier: stay, attachments: [old-b, c]")

// connected has two VPCs on one external network.
var connected = document("ExternalNetwork", "", "net", "physicalNetwork: p, cidrs: [192.0.2.0/24], chassis: [a, b]") +
	document("VPCOffering", "", "two-ips", "limits: {floatingIPs: 2}") +
	document("VPC", "", "east", "cidrs: [10.0.0.0/16], mtu: 1400, offering: two-ips") + document("VPC", "", "west", "cidrs: [10.0.0.0/16]") +
	document("Gateway", "east", "g", "network: net, addresses: [192.0.2.10]") +
	document("Gateway", "west", "g", "network: net, addresses: [192.0.2.20], type: private") +
	document("Tier", "east", "t", "cidrs: [10.0.1.0/24]") + document("Attachment", "east", "a", "tier: t") +
	document("FloatingIP", "east", "f", "address: 192.0.2.30, attachment: a") +
	document("PortForward", "east", "first", "address: 192.0.2.40, ports: [1], attachment: a") +
	document("PortForward", "east", "second", "address: 192.0.2.40, ports: [2], attachment: a") +
	document("FloatingIP", "east", "held", "address: 192.0.2.50") +
	document("PortForward", "east", "on-held", "floatingIP: held, ports: [3], attachment: a") +
	document("LoadBalancer", "east", "l", "scheme: public, listeners: [{port: 80}], backends: [a], healthCheck: {}")

func document(kind, vpc, name, spec string) string {
	if vpc != "" {
		vpc = ", vpc: " + vpc
	}
	return "---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + vpc + "}, spec: {" + spec + "}}\n"
}

func TestCheckAcceptsValidChanges(t *testing.T) {
	d := newDatabase(t, sandbox.Options{})
	d.runWorkload()
	_, err := d.box.NBCtl(d.ctx, "--wait=sb", "sync")
	require.NoError(t, err)
	r := d.check("nb")
	require.Empty(t, r.Violations)
	require.Empty(t, r.Standing)
	require.NotEmpty(t, r.Damage, "acl-del")
	require.Greater(t, r.States, 30)
}

func TestCheckAcceptsValidChangesInCluster(t *testing.T) {
	testflag.FullOnly(t)
	d := newDatabase(t, sandbox.Options{NBServers: 3, NoNorthd: true})
	d.runWorkload()
	states := 0
	require.Eventually(t, func() bool {
		all := 0
		for _, name := range []string{"nb1", "nb2", "nb3"} {
			r := d.check(name)
			require.Empty(t, r.Violations, name)
			states = max(states, r.States)
			all += r.States
		}
		return all == 3*states
	}, testflag.Scale(time.Minute), 100*time.Millisecond, "followers are behind")
	require.Greater(t, states, 30)
}

// transactOn commits raw operations with ovsdb-client to a server, or with ovsdb-tool to a file.
func (d *database) transactOn(t *testing.T, program, target string, operations ...any) {
	t.Helper()
	text, err := json.Marshal(append([]any{nbdb.Northbound}, operations...))
	require.NoError(t, err)
	out, err := d.box.Binaries().Run(d.ctx, program, "transact", target, string(text))
	require.NoError(t, err)
	require.NotContains(t, out, "error", "%s", text)
}
