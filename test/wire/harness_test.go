package wire_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// waitTimeout limits the wait for an expected event.
var waitTimeout = testflag.Scale(20 * time.Second)

// changeTimeout limits the time until the hypervisors have applied one change.
var changeTimeout = testflag.Scale(time.Minute)

// wireLab is a lab with the VPCs "shop" and "mirror" and their guests.
type wireLab struct {
	lab    *lab.Lab
	engine *engine.Engine
	// ovnVersion is the OVN release, such as "23.03".
	ovnVersion string

	web1, web2, web3     *guest // web3 is in the tier's second prefix
	rogue                *guest // in tier web, without port security
	app1, app2, db1      *guest
	mirrorWeb, mirrorApp *guest // in VPC mirror, with the addresses of web1 and app1

	serial      atomic.Uint32 // counter for nextID
	connections atomic.Uint32 // counter for nextTCPPort
}

// guest is a running guest together with the addresses needed to build its packets.
type guest struct {
	*lab.Guest
	tier, port        string
	mac, gwMAC        net.HardwareAddr
	v4, v6, linkLocal netip.Addr
	gw4, gw6          netip.Addr
	gateways          []netip.Addr // one for each prefix of the tier
}

// vpcYAML is the format of a VPC with three tiers. Each tier uses the ACL of the same name.
const vpcYAML = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %[1]s}, spec: {cidrs: [10.10.0.0/16, "fd00:10::/32"]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: %[1]s},
  spec: {cidrs: [10.10.1.0/24, 10.10.11.0/24, "fd00:10:1::/64"], acl: web, dhcp: {dnsServers: [192.0.2.53, "2001:db8::53"]}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: app, vpc: %[1]s}, spec: {cidrs: [10.10.2.0/24, "fd00:10:2::/64"], acl: app}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: db, vpc: %[1]s}, spec: {cidrs: [10.10.3.0/24, "fd00:10:3::/64"], acl: db}}
`

// newEmptyWireLab returns a lab without resources and guests.
func newEmptyWireLab(t *testing.T, hypervisors int, physicalNetwork string) *wireLab {
	t.Helper()
	return startWireLab(t, lab.Options{Hypervisors: hypervisors, PhysicalNetwork: physicalNetwork})
}

// startWireLab is like newEmptyWireLab, for any options.
func startWireLab(t *testing.T, options lab.Options) *wireLab {
	t.Helper()
	w := &wireLab{lab: labtest.NewTestLab(t, options)}
	ctx := t.Context()
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: w.lab.NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	sb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: w.lab.SB(), Database: nbdb.Southbound})
	require.NoError(t, err)
	t.Cleanup(sb.Close)
	w.engine = engine.New(nb, "wire", "test")
	w.engine.Rand = testflag.Rand(t.Name()).Uint64
	w.engine.SB, w.engine.Log = sbdb.Southbound{Client: sb}, slog.New(slog.NewTextHandler(t.Output(), nil))
	w.ovnVersion = labtest.Version(t)
	return w
}

func newWireLab(t *testing.T, physicalNetwork string) *wireLab {
	t.Helper()
	w := newEmptyWireLab(t, 3, physicalNetwork)
	w.addVPCs(t)
	return w
}

// addVPCs adds the VPCs "shop" and "mirror" and their guests to a lab with three hypervisors.
func (w *wireLab) addVPCs(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	for _, vpc := range []string{"shop", "mirror"} {
		w.apply(t, fmt.Sprintf(vpcYAML, vpc)+tierACLsYAML(vpc, aclSpec{}, aclSpec{}, aclSpec{}))
	}
	w.web1 = w.addGuest(t, 0, "shop", "web", "web-1", "10.10.1.11", "fd00:10:1::11", ", hostname: web-1.shop.example")
	w.web2 = w.addGuest(t, 1, "shop", "web", "web-2", "10.10.1.12", "fd00:10:1::12", "")
	w.web3 = w.addGuest(t, 2, "shop", "web", "web-3", "10.10.11.13", "fd00:10:1::13", "")
	w.rogue = w.addGuest(t, 2, "shop", "web", "rogue", "10.10.1.14", "fd00:10:1::14", ", portSecurity: false")
	w.app1 = w.addGuest(t, 0, "shop", "app", "app-1", "10.10.2.11", "fd00:10:2::11", "")
	w.app2 = w.addGuest(t, 1, "shop", "app", "app-2", "10.10.2.12", "fd00:10:2::12", "")
	w.db1 = w.addGuest(t, 2, "shop", "db", "db-1", "10.10.3.11", "fd00:10:3::11", "")
	w.mirrorWeb = w.addGuest(t, 1, "mirror", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	w.mirrorApp = w.addGuest(t, 0, "mirror", "app", "app-1", "10.10.2.11", "fd00:10:2::11", "")
	for _, g := range w.lab.Guests() {
		require.NoError(t, g.WaitInstalled(ctx))
	}
	require.NoError(t, w.lab.WaitHV(ctx))
	w.requireDatapath(t)
	if labtest.KernelDatapath() {
		w.prioritizeUpcalls(t)
	}
}

// prioritizeUpcalls gives the packet-handling daemons real-time priority. On the
// kernel datapath, a marker with a cached flow could arrive before a probe that needs
// an upcall. This way, the VM's single CPU finishes with each packet before the
// test can send the next.
func (w *wireLab) prioritizeUpcalls(t *testing.T) {
	t.Helper()
	for _, h := range w.lab.Hypervisors {
		for _, daemon := range []string{"vswitchd", "controller"} {
			pid, err := os.ReadFile(filepath.Join(w.lab.Dir(), h.Name, daemon+".pid"))
			require.NoError(t, err)
			out, err := exec.CommandContext(t.Context(), "chrt", "--all-tasks", "--rr", "--pid", "1", strings.TrimSpace(string(pid))).CombinedOutput()
			require.NoError(t, err, "%s", out)
		}
	}
}

// requireDatapath checks that every hypervisor uses only the selected datapath.
// hack/kernel/run.sh looks for the logged line.
func (w *wireLab) requireDatapath(t *testing.T) {
	t.Helper()
	want := "netdev@ovs-netdev"
	if labtest.KernelDatapath() {
		want = "system@ovs-system"
	}
	for _, h := range w.lab.Hypervisors {
		require.Equal(t, want, strings.TrimSpace(w.appctl(t, h, "dpctl/dump-dps")), h.Name)
	}
	t.Log("datapath", want)
}

// apply applies documents, and returns when they decide about the next packet.
func (w *wireLab) apply(t *testing.T, yaml string) {
	t.Helper()
	w.applyWithoutFlush(t, yaml)
	w.purgeDatapathFlows(t)
}

// applyWithoutFlush applies documents and waits for the hypervisors, as "apply --wait hv" does.
func (w *wireLab) applyWithoutFlush(t *testing.T, yaml string) {
	t.Helper()
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(yaml)})
	require.False(t, diagnostics.HasErrors(), diagnostics.String())
	_, err := w.engine.Apply(w.limitWait(t), set, false, api.WaitHV)
	require.NoError(t, err)
}

// purgeDatapathFlows flushes the datapath flow cache of every hypervisor. hv_cfg covers only
// OpenFlow flows, so stale datapath flows would otherwise remain until the next revalidation.
func (w *wireLab) purgeDatapathFlows(t *testing.T) {
	t.Helper()
	for _, h := range w.lab.Hypervisors {
		w.appctl(t, h, "revalidator/purge")
	}
}

// limitWait returns the context for an operation that waits for the hypervisors, which would never
// end after an abort of ovs-vswitchd. It also works in a cleanup function.
func (w *wireLab) limitWait(t *testing.T) context.Context {
	t.Helper()
	w.requireNoAbort(t)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), changeTimeout)
	t.Cleanup(cancel)
	return ctx
}

// requireNoAbort checks that no ovs-vswitchd has logged at level EMER, which means that
// the process cannot continue.
func (w *wireLab) requireNoAbort(t *testing.T) {
	t.Helper()
	var lines []string
	for _, h := range w.lab.Hypervisors {
		log, err := os.ReadFile(filepath.Join(w.lab.Dir(), h.Name, "vswitchd.log"))
		require.NoError(t, err)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "|EMER|") {
				lines = append(lines, h.Name+": "+line)
			}
		}
	}
	require.Empty(t, lines, "ovs-vswitchd logged a fatal error")
}

// appctl runs an ovs-appctl command against a hypervisor's ovs-vswitchd.
func (w *wireLab) appctl(t *testing.T, h *lab.Hypervisor, args ...string) string {
	t.Helper()
	out, err := h.Run(t.Context(), "ovs-appctl", append([]string{"--target=" + filepath.Join(w.lab.Dir(), h.Name, "vswitchd.ctl")}, args...)...)
	require.NoError(t, err)
	return out
}

// aclSpec describes an ACL. The zero value denies everything except marker packets, which every ACL
// allows.
type aclSpec struct {
	ingress, egress string // default actions; empty means deny
	stateless       bool
	rules           []string
}

func (acl aclSpec) yaml() string {
	rules := append([]string{
		fmt.Sprintf("{number: 1, protocol: udp, ports: [%d]}", markerPort),
		fmt.Sprintf("{number: 2, direction: egress, protocol: udp, ports: [%d]}", markerPort),
	}, acl.rules...)
	return fmt.Sprintf("{stateless: %t, defaults: {ingress: %s, egress: %s}, rules: [%s]}",
		acl.stateless, cmp.Or(acl.ingress, "deny"), cmp.Or(acl.egress, "deny"), strings.Join(rules, ", "))
}

func aclYAML(vpc, name string, acl aclSpec) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: %s, vpc: %s}, spec: %s}\n", name, vpc, acl.yaml())
}

func tierACLsYAML(vpc string, web, app, db aclSpec) string {
	return aclYAML(vpc, "web", web) + aclYAML(vpc, "app", app) + aclYAML(vpc, "db", db)
}

// applyACLs applies the ACLs of the three tiers in the VPC "shop".
func (w *wireLab) applyACLs(t *testing.T, web, app, db aclSpec) {
	t.Helper()
	w.apply(t, tierACLsYAML("shop", web, app, db))
}

// allowAll returns an ACL that allows all traffic in both directions.
func allowAll() aclSpec { return aclSpec{ingress: "allow", egress: "allow"} }

// addGuest creates an attachment and starts its guest. fields is appended to the spec and must be
// empty or begin with a comma.
func (w *wireLab) addGuest(t *testing.T, hypervisor int, vpc, tier, name, v4, v6, fields string) *guest {
	t.Helper()
	w.apply(t, fmt.Sprintf(`{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: %s}, spec: {tier: %s, addresses: [%s, "%s"]%s}}`,
		name, vpc, tier, v4, v6, fields))
	return w.startGuest(t, hypervisor, vpc, name, vpc+"-"+name)
}

// startGuest starts a guest for an existing attachment, with TCP and UDP echo services on echoPort.
func (w *wireLab) startGuest(t *testing.T, hypervisor int, vpc, attachment, name string) *guest {
	t.Helper()
	g, spec := w.describeGuest(t, vpc, attachment, name)
	var err error
	g.Guest, err = w.lab.Hypervisors[hypervisor].Plug(t.Context(), spec)
	require.NoError(t, err)
	// Markers go to a closed port. The resulting ICMP errors must not exhaust the rate limit.
	_, err = g.Exec(t.Context(), "sh", "-c", "echo 0 >/proc/sys/net/ipv4/icmp_ratelimit && echo 0 >/proc/sys/net/ipv6/icmp/ratelimit")
	require.NoError(t, err)
	for _, network := range []string{"tcp", "udp"} {
		_, err = g.Listen(network, echoPort)
		require.NoError(t, err)
	}
	return g
}

// describeGuest returns a guest for an existing attachment that is not plugged yet, and the spec for plugging it.
func (w *wireLab) describeGuest(t *testing.T, vpc, attachment, name string) (*guest, lab.GuestSpec) {
	t.Helper()
	get := func(kind model.Kind, name string) api.Object {
		objects, err := w.engine.Get(t.Context(), api.Filter{Kind: kind, VPC: vpc, Name: name})
		require.NoError(t, err)
		require.Len(t, objects, 1)
		return objects[0]
	}
	spec := get(model.KindAttachment, attachment).Resource.Spec.(*model.AttachmentSpec)
	tier := get(model.KindTier, spec.Tier)
	g := &guest{tier: vpc + "/" + spec.Tier, port: spec.InterfaceID, linkLocal: translate.LinkLocal(spec.MAC)}
	var err error
	g.mac, err = net.ParseMAC(string(spec.MAC))
	require.NoError(t, err)
	g.gwMAC, err = net.ParseMAC(string(tier.Status.(*model.TierStatus).RouterMAC))
	require.NoError(t, err)
	guestSpec := lab.GuestSpec{Name: name, InterfaceID: spec.InterfaceID, MAC: string(spec.MAC)}
	tierSpec := tier.Resource.Spec.(*model.TierSpec)
	g.gateways = tierSpec.GatewayAddresses
	for i, prefix := range tierSpec.CIDRs {
		gateway, used := tierSpec.GatewayAddresses[i], false
		for _, address := range spec.Addresses {
			if prefix.Contains(address) {
				used = true
				guestSpec.Addresses = append(guestSpec.Addresses, netip.PrefixFrom(address, prefix.Bits()))
				guestSpec.Gateways = append(guestSpec.Gateways, gateway)
				if address.Is4() {
					g.v4, g.gw4 = address, gateway
				} else {
					g.v6, g.gw6 = address, gateway
				}
			}
		}
		if !used {
			guestSpec.Routes = append(guestSpec.Routes, lab.GuestRoute{Destination: prefix})
		}
	}
	return g, guestSpec
}

// injectDrift runs ovn-nbctl and waits for the hypervisors. Any drift that remains at the end of
// the test is repaired.
func (w *wireLab) injectDrift(t *testing.T, args ...string) {
	t.Helper()
	t.Cleanup(func() {
		_, err := w.engine.Drift(w.limitWait(t), "shop", true, api.WaitHV)
		require.NoError(t, err)
	})
	_, err := w.lab.Sandbox().NBCtl(t.Context(), append([]string{"--wait=hv"}, args...)...)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
}

// findRow returns the UUID of the only row in table with the given ovn-vpc:key.
func (w *wireLab) findRow(t *testing.T, table, key string) string {
	t.Helper()
	out, err := w.lab.Sandbox().NBCtl(t.Context(), "--bare", "--columns=_uuid", "find", table, `external_ids:ovn-vpc\:key="`+key+`"`)
	require.NoError(t, err)
	require.Len(t, strings.Fields(out), 1, "%s %s: %q", table, key, out)
	return strings.TrimSpace(out)
}

// repairDrift reverts the changes made by injectDrift. It fails the test if there are none.
func (w *wireLab) repairDrift(t *testing.T) {
	t.Helper()
	report, err := w.engine.Drift(w.limitWait(t), "shop", true, api.WaitHV)
	require.NoError(t, err)
	require.NotEmpty(t, report.Findings)
	require.True(t, report.Repaired)
	w.purgeDatapathFlows(t)
}

// replaceACL assigns another ACL to a tier.
func (w *wireLab) replaceACL(t *testing.T, tier, acl string) {
	t.Helper()
	stored, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindTier, VPC: "shop", Name: tier})
	require.NoError(t, err)
	require.Len(t, stored, 1)
	_, err = w.engine.Replace(w.limitWait(t), model.WithACL(stored[0].Resource, acl), model.Version(stored[0].Resource), api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
}
