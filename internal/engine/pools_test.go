package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// handmadeRouter has addresses of each kind on VLAN 7 of the physical network p.
const handmadeRouter = `ls-add provider -- lr-add lr0
	-- lsp-add provider ln -- set Logical_Switch_Port ln type=localnet options:network_name=p tag_request=7
	-- lrp-add lr0 ext 02:00:00:00:00:01 203.0.113.2/24 2001:db8::2/64
	-- lsp-add provider to-lr0 -- set Logical_Switch_Port to-lr0 type=router options:router-port=ext
	-- lr-nat-add lr0 dnat_and_snat 203.0.113.3 192.168.1.3
	-- lb-add direct 203.0.113.4:80 192.168.1.4:80 -- lr-lb-add lr0 direct
	-- lb-add six [2001:db8::3]:80 [fd00::3]:80 -- lr-lb-add lr0 six
	-- --id=@lb create Load_Balancer vips:203.0.113.5=192.168.1.5
	-- --id=@group create Load_Balancer_Group name=group load_balancer=@lb -- add Logical_Router lr0 load_balancer_group @group
	-- lr-add unconnected -- lr-nat-add unconnected snat 203.0.113.15 192.168.1.0/24`

func TestPoolsExcludeTheAddressesOfOtherRouters(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.nbctl(strings.Fields(handmadeRouter)...)
	f.nbctl("lsp-add", "provider", "vm", "--", "lsp-set-addresses", "vm", "02:00:00:00:00:02 203.0.113.9")

	withoutPools := document("ExternalNetwork public", `physicalNetwork: p, vlan: 7, cidrs: [203.0.113.0/24, "2001:db8::/64"], chassis: [a]`)
	requireCode(t, f.requireRejected(withoutPools), diag.CodeTaken, "spec.yaml:", "spec.pools",
		`203.0.113.2-203.0.113.5, 2001:db8::2-2001:db8::3, which router "lr0" already uses on p VLAN 7`,
		`203.0.113.9, which port "vm"`,
		"nothing else uses 203.0.113.6-203.0.113.8, 203.0.113.10-203.0.113.254")

	// Other segments can have the same addresses, until the network moves.
	f.apply(document("ExternalNetwork other", "physicalNetwork: q, vlan: 7, cidrs: [203.0.113.0/24], chassis: [a]"))
	f.delete("ExternalNetwork other")
	f.apply(publicNetwork(2, 20))
	f.requireRejected(publicNetwork(2, 20, "vlan: 7"), `router "lr0"`)

	f.apply(publicNetwork(10, 20, "vlan: 7") + gateway("g"))
	f.requireRejected(publicNetwork(5, 20, "vlan: 7"), `get 203.0.113.5, which router "lr0"`)

	f.nbctl("set", "Logical_Switch_Port", "ln", "tag_request=0", "tag=7")
	f.requireRejected(publicNetwork(5, 20, "vlan: 7"), `router "lr0"`)

	// A clash that appears later blocks no other change.
	f.nbctl("lr-nat-add", "lr0", "dnat_and_snat", "203.0.113.12", "192.168.1.12")
	f.apply(publicNetwork(10, 30, "vlan: 7, mtu: 1400"))

	// A router can also be connected to the network's own switch.
	f.nbctl(strings.Fields(`lr-add lr1 -- lrp-add lr1 ext1 02:00:00:00:00:03 203.0.113.31/24
		-- lsp-add external.public to-lr1 -- set Logical_Switch_Port to-lr1 type=router options:router-port=ext1`)...)
	require.ErrorContains(t, f.tryApply(publicNetwork(10, 40, "vlan: 7")), `203.0.113.31, which router "lr1"`)
}
