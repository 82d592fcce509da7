package engine_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// newNorthdFixture starts both databases and ovn-northd, and applies shop.
// The chassis are registered, and look up to date, but run no ovn-controller.
func newNorthdFixture(t *testing.T, chassis ...string) *fixture {
	f := connect(t, labtest.NewTestSandbox(t, sandbox.Options{}))
	client, err := nbdb.Dial(f.ctx, nbdb.Options{Remotes: f.sandbox.SB(), Database: nbdb.Southbound})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	f.SB = sbdb.Southbound{Client: client}
	f.apply(shop)
	for _, name := range chassis {
		f.sbctl("chassis-add", name, "geneve", name)
		f.sbctl("create", "Chassis_Private", "name="+name, "chassis="+f.sbctl("get", "Chassis", name, "_uuid"))
		f.setProgress(name, 1_000_000)
	}
	return f
}

// setProgress sets the nb_cfg that a chassis has applied.
func (f *fixture) setProgress(chassis string, nbCfg int) {
	f.sbctl("set", "Chassis_Private", chassis, fmt.Sprint("nb_cfg=", nbCfg))
}

func (f *fixture) sbctl(args ...string) string {
	f.t.Helper()
	out, err := f.sandbox.SBCtl(f.ctx, args...)
	require.NoError(f.t, err, out)
	return strings.TrimSpace(out)
}

func (f *fixture) applyAndWait(text string) {
	f.t.Helper()
	require.NoError(f.t, errorOf(f.Apply(f.ctx, load(text), false, api.WaitSB)))
}

// bind claims an attachment's port as ovn-controller would, and waits until it is up.
func (f *fixture) bind(name, chassis string) {
	f.sbctl("set", "Port_Binding", "shop/"+name, "chassis="+f.sbctl("get", "Chassis", chassis, "_uuid"), "up=true")
	f.nbctl("wait-until", "Logical_Switch_Port", "shop/"+name, "up=true")
}

func TestAwaitReportsLaggingChassis(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "hv1", "hv2")
	edit, invalid := put(attachment("a", "app")), put(attachment("b", "nowhere"))
	edit.Bump, invalid.Bump = true, true
	target := f.edit(edit).NBCfg
	await := func(wait api.Wait, timeout time.Duration) *api.Pending {
		ctx, cancel := context.WithTimeout(f.ctx, timeout)
		defer cancel()
		pending, err := f.Await(ctx, wait, target, api.WaitScope{})
		require.NoError(t, err)
		return pending
	}
	require.Nil(t, await(api.WaitNone, 0))
	require.Nil(t, await(api.WaitSB, time.Minute))
	f.sbctl("list", "Port_Binding", "shop/a")
	f.setProgress("hv1", 0)
	require.Equal(t, &api.Pending{For: api.WaitHV, Target: target, Chassis: []string{"hv1"}, Selective: true}, await(api.WaitHV, 100*time.Millisecond))
	f.setProgress("hv1", target)
	require.Nil(t, await(api.WaitHV, time.Minute))

	require.Error(t, editing(invalid)(f))
	require.Equal(t, target+1, f.edit(edit).NBCfg, "an edit without effect increments nb_cfg, a rejected one does not")
	canceled, cancel := context.WithCancel(f.ctx)
	cancel()
	require.ErrorIs(t, errorOf(f.Await(canceled, api.WaitHV, target+1, api.WaitScope{})), context.Canceled)
}

func TestWaitScopeHasOnlyConcernedChassis(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "a", "bound", "asked", "peer", "other")
	f.applyAndWait(attachment("a", "app") + attachment("b", "app", "chassis: asked") +
		document("VPC ops", "cidrs: [10.9.0.0/16], distributedRouting: false, chassis: peer"))
	f.bind("a", "bound")
	for _, name := range []string{"a", "bound", "asked", "peer", "other"} {
		f.setProgress(name, 0)
	}
	f.AwaitsChassis = true
	listLagging := func(result *api.Result, err error) []string {
		require.NoError(t, err)
		nbCfg, err := f.Bump(f.ctx)
		require.NoError(t, err)
		expired, cancel := context.WithTimeout(f.ctx, 0)
		defer cancel()
		pending, err := f.Await(expired, api.WaitHV, nbCfg, result.WaitScope)
		require.NoError(t, err)
		return pending.Chassis
	}
	apply := func(text string) []string { return listLagging(f.Apply(f.ctx, load(text), false, api.WaitNone)) }
	remove := func(name string) []string {
		return listLagging(f.Delete(f.ctx, []model.ID{id(name)}, false, api.WaitSB))
	}

	require.Equal(t, []string{"asked", "bound"}, apply(shop), "a change without effect waits too")
	require.Equal(t, []string{"asked", "bound"}, remove("Attachment a"), "the chassis that loses its last port is concerned")
	require.Equal(t, []string{"asked", "peer"}, apply(document("Peering ops", "peer: ops")+document("Peering ops/shop", "peer: shop")))
	require.Equal(t, []string{"asked", "peer"}, apply(shop))
	require.Equal(t, []string{"asked", "peer"}, remove("Peering ops"))
	require.Equal(t, []string{"a", "asked"}, apply(connected), "chassis a can host the gateway")
}

func TestIncrementDoesNotMakeChassisUnresponsive(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "hv1")
	f.applyAndWait(attachment("a", "app"))
	f.bind("a", "hv1")
	f.setProgress("hv1", 1)
	f.applyAndWait(shop)
	f.applyAndWait(shop)
	incremented, err := strconv.ParseInt(strings.TrimSpace(f.nbctl("get", "NB_Global", ".", "sb_cfg_timestamp")), 10, 64)
	require.NoError(t, err)
	nbCfg := f.nbctl("get", "NB_Global", ".", "nb_cfg")
	statusAfter := func(d time.Duration) *model.AttachmentStatus {
		f.Now = func() time.Time { return time.UnixMilli(incremented).Add(d) }
		return f.get(id("Attachment a")).Status.(*model.AttachmentStatus)
	}
	require.Equal(t, new(true), statusAfter(time.Second).Up)
	status := statusAfter(time.Minute)
	require.Equal(t, new(false), status.Up)
	require.True(t, status.ChassisUnresponsive)
	require.Contains(t, status.Reason, `chassis "hv1" is unresponsive`)
	require.Equal(t, nbCfg, f.nbctl("get", "NB_Global", ".", "nb_cfg"), "Get must not probe")
}

func TestEditReportsPortStatus(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "hv1")
	edit := func(field string) *model.AttachmentStatus {
		return f.edit(put(attachment("a", "app", field))).Object.Status.(*model.AttachmentStatus)
	}
	require.Contains(t, edit("").Reason, "not processed")
	f.applyAndWait(shop) // changes nothing, but waits for the earlier change
	f.bind("a", "hv1")
	status := edit("hostname: h")
	require.Equal(t, new(true), status.Up)
	require.Equal(t, "hv1", status.Chassis)
	require.Equal(t, f.get(id("Attachment a")).Status, status)

	// Another address means a new port, which the old binding says nothing about.
	require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
	status = edit("addresses: [10.0.1.77]")
	require.Nil(t, status.Up)
	require.Empty(t, status.Chassis)
}

func TestGetFiltersAttachments(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "hv1", "hv2")
	f.applyAndWait(attachment("asks", "app", "chassis: hv1") + attachment("moves", "db", "chassis: hv2, migratingTo: hv1") +
		attachment("bound", "app") + attachment("none", "app"))
	f.bind("bound", "hv1")
	require.Equal(t, []string{"bound"}, f.names(api.Filter{Up: new(true)}))
	require.Equal(t, []string{"asks", "moves", "none"}, f.names(api.Filter{Up: new(false)}))
	require.Equal(t, []string{"asks", "bound", "none"}, f.names(api.Filter{VPC: "shop", Tier: "app"}))
	require.Equal(t, []string{"asks", "bound", "moves"}, f.names(api.Filter{Chassis: "hv1"}))
	require.Equal(t, []string{"asks"}, f.names(api.Filter{Chassis: "hv1", Tier: "app", Up: new(false)}))
	require.Empty(t, f.names(api.Filter{Kind: model.KindTier, Tier: "app"}))
	require.Empty(t, f.names(api.Filter{VPC: "none"}))
}

func TestGatewayReportsActiveChassis(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "hv1")
	get := func() *model.GatewayStatus { return f.get(id("Gateway g")).Status.(*model.GatewayStatus) }
	f.applyAndWait(connected)
	require.Contains(t, get().Reason, "no chassis has claimed")
	f.sbctl("set", "Port_Binding", "cr-shop/gateway.g/gw", "chassis="+f.sbctl("get", "Chassis", "hv1", "_uuid"))
	require.Equal(t, "hv1", get().ActiveChassis)
	require.Equal(t, model.UplinkNoMapping, get().UplinkFailure)
	f.sbctl("set", "Chassis", "hv1", "other_config:ovn-bridge-mappings=p:br-ex")
	require.Empty(t, get().Reason)
	edited := f.edit(put(gateway("g", "snat: false"))).Object.Status
	require.Equal(t, get(), edited)

	require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
	require.Contains(t, f.edit(put(privateGateway("c"))).Object.Status.(*model.GatewayStatus).Reason, "not processed")
	f.SB = nil
	require.Contains(t, get().Reason, "not available")
}

func TestLoadBalancerReportsHealth(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t, "hv1")
	balancer := func(fields string) string {
		return document("LoadBalancer b", "scheme: internal, tier: app, backends: [a], "+
			"listeners: [{port: 80, targetPort: 53}, {port: 53}, {protocol: udp, port: 53}]"+fields)
	}
	requireHealth := func(health model.Health, reason string) {
		t.Helper()
		backend := f.get(id("LoadBalancer b")).Status.(*model.LoadBalancerStatus).Backends[0]
		require.Equal(t, health, backend.Health)
		require.Regexp(t, reason, backend.Reason)
	}
	report := func(protocol, status string) {
		f.sbctl("set", "Service_Monitor", f.sbctl("--bare", "--columns=_uuid", "find", "Service_Monitor", "protocol="+protocol), "status="+status)
	}
	f.applyAndWait(attachment("a", "app") + balancer(""))
	f.bind("a", "hv1")
	requireHealth(model.HealthUnchecked, "^$")
	f.applyAndWait(balancer(", healthCheck: {}"))
	report("tcp", "online")
	requireHealth(model.HealthUnknown, "no probe")
	report("udp", "online")
	requireHealth(model.Healthy, "^$")
	report("tcp", "offline")
	requireHealth(model.Unhealthy, "on tcp/53$")
	require.Equal(t, f.get(id("LoadBalancer b")).Status, f.edit(put(balancer(", healthCheck: {interval: 9}"))).Object.Status)
	f.SB = nil
	requireHealth(model.HealthUnknown, "not available")
	f.apply(attachment("a", "app", "enabled: false"))
	requireHealth(model.Unhealthy, "disabled")
}

func TestNetworkStatusCountsAllVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+floatingIP("lab/f")+portForward("p", "22", "a"))
	edited := f.edit(put(publicNetwork(10, 19))).Object
	status := edited.Status.(*model.ExternalNetworkStatus)
	require.Equal(t, 2, status.Gateways)
	require.EqualValues(t, 3, status.Prefixes[0].Used, "the port forward shares the gateway's address")
	require.EqualValues(t, 7, status.Prefixes[0].Free)
	require.Equal(t, status, f.get(edited.Resource.ID()).Status)
}

func TestVirtualIPReportsHolder(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t)
	vip := document("VirtualIP v", "tier: app, addresses: [10.0.1.99], attachments: [a, b]")
	get := func() *model.VirtualIPStatus { return f.get(id("VirtualIP v")).Status.(*model.VirtualIPStatus) }
	f.applyAndWait(attachment("a", "app") + attachment("b", "app", "interfaceID: nic") + vip)
	require.Empty(t, get().Holder)
	f.sbctl("set", "Port_Binding", "shop/vip.v/10.0.1.99", "virtual_parent=nic")
	require.Equal(t, "b", get().Holder)
	require.Equal(t, get(), f.edit(put(vip)).Object.Status)
}

func TestFailedWaitOfAReadMentionsNoCommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	f.intercept(func(func() error) error { return errLost })
	_, err := f.Drift(f.ctx, model.AllVPCs, false, api.WaitSB)
	require.EqualError(t, err, "waiting for sb failed: incrementing nb_cfg: no response from the database: unexpected EOF")
}
