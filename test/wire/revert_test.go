package wire_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The guest keeps running with its addresses and its MAC, while a prune deletes its attachment and its floating IP.
func TestRevertedPruneRestoresRunningGuest(t *testing.T) {
	testflag.FullOnly(t)
	w := &externalLab{wireLab: newEmptyWireLab(t, 1, "physnet1")}
	internet := w.addHost(t, 0, "203.0.113.1/24")

	structure := resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, chassis: [hv1], cidrs: [203.0.113.0/24]") +
		resourceYAML("VPC", "shop", `cidrs: [10.10.0.0/16, "fd00:10::/32"]`) +
		resourceYAML("Tier", "web, vpc: shop", `cidrs: [10.10.1.0/24, "fd00:10:1::/64"], acl: default-allow`) +
		resourceYAML("Gateway", "internet, vpc: shop", "network: public")
	publishedGuest := func(name string) string {
		return resourceYAML("Attachment", name+", vpc: shop", "tier: web") + resourceYAML("FloatingIP", name+", vpc: shop", "attachment: "+name)
	}
	w.apply(t, structure+publishedGuest("web-1"))
	g := w.startGuest(t, 0, "shop", "web-1", "shop-web-1")

	objects, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindFloatingIP, VPC: "shop"})
	require.NoError(t, err)
	public := netip.AddrPortFrom(objects[0].Resource.Spec.(*model.FloatingIPSpec).Address, echoPort)
	waitForEcho(t, internet, "tcp", public.String())

	// The new guest must not take the addresses.
	w.prune(t, structure+publishedGuest("web-2"))
	outcome, err := internet.Probe(t.Context(), "tcp", public)
	require.NoError(t, err)
	require.NotEqual(t, lab.Answered, outcome)

	w.prune(t, structure+publishedGuest("web-1"))
	waitForEcho(t, internet, "tcp", public.String())
	waitForEcho(t, g.Guest, "tcp", "203.0.113.1:80")
	require.NoError(t, g.WaitPing(w.limitWait(t), g.gw6))
}

// prune is apply with a prune.
func (w *wireLab) prune(t *testing.T, yaml string) {
	t.Helper()
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(yaml)})
	require.False(t, diagnostics.HasErrors(), diagnostics.String())
	_, err := w.engine.Apply(w.limitWait(t), set, true, api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
}
