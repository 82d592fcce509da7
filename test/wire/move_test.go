package wire_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// A running guest moves to another tier, and that tier is then renamed. The change names none of the guest's users.
func TestMovedGuestKeepsItsFloatingIPAndHealthCheck(t *testing.T) {
	testflag.FullOnly(t)
	w := &externalLab{wireLab: newEmptyWireLab(t, 2, "physnet1")}
	internet := w.addHost(t, 0, "203.0.113.1/24")
	g := w.startLeasingGuest(t, "")
	_, err := g.Listen("tcp", echoPort)
	require.NoError(t, err)

	inVPC := func(kind, name, spec string) string { return resourceYAML(kind, name+", vpc: "+g.vpc, spec) }
	moveTo := func(tier string) string {
		return inVPC("Tier", tier, `cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"], acl: default-allow`) + inVPC("Attachment", "x", "tier: "+tier)
	}
	w.apply(t, resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv2]")+
		inVPC("Gateway", "internet", "network: public, addresses: [203.0.113.10]")+
		inVPC("FloatingIP", "x", "address: 203.0.113.20, attachment: x")+
		inVPC("LoadBalancer", "x", `scheme: internal, tier: b, address: 10.0.9.50, listeners: [{port: 80}], backends: [x],
			healthCheck: {interval: 1, timeout: 1, healthyThreshold: 1}`))

	requireServed := func(subnet string) {
		t.Helper()
		require.Eventually(t, func() bool {
			out, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=ip", "find", "Service_Monitor", "status=online")
			return err == nil && strings.HasPrefix(out, subnet)
		}, changeTimeout, 100*time.Millisecond, "no probe succeeds in %s", subnet)
		waitForEcho(t, internet, "tcp", "203.0.113.20:80")
		waitForEcho(t, g.server.Guest, "tcp", "10.0.9.50:80")
	}
	requireServed("10.0.1.")

	warnings := w.applyUnderTraffic(t, moveTo("c"))
	remedy := slices.IndexFunc(warnings, func(d diag.Diagnostic) bool { return strings.Contains(d.Problem, "cuts off 1 running guest") })
	require.GreaterOrEqual(t, remedy, 0, warnings.String())
	require.NoError(t, g.WaitInstalled(t.Context()))
	g.requireCutOff(t, leasingServer4)
	g.runRemedy(t, warnings[remedy])
	requireServed("10.0.2.")

	t.Log("a rename needs nothing from the guest")
	renaming := w.engine.Options
	renaming.Delete = []model.ID{{Kind: model.KindTier, VPC: g.vpc, Name: "c"}}
	set, _ := manifest.Load(manifest.Input{Name: "test", Data: []byte(moveTo("d"))})
	result, err := w.engine.With(renaming).Apply(w.limitWait(t), set, false, api.WaitHV)
	require.NoError(t, err)
	require.Empty(t, result.Diagnostics.FilterByCode(diag.CodeDisruption))
	w.purgeDatapathFlows(t)
	requireServed("10.0.2.")
	waitForEcho(t, g.Guest, "tcp", leasingServer4, leasingServer6)
}
