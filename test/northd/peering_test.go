package northd_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// TestPeersNeedNoLearnedMAC pins what ovn-northd makes of a port of type "external" on a transit switch.
// Both VPCs have a gateway, so without those ports their routers would have to learn each other's MAC.
func TestPeersNeedNoLearnedMAC(t *testing.T) {
	w := newCheckedWriter(t)
	peer := strings.ReplaceAll(otherVPC, "10.0.", "10.1.")
	w.replace(t, peer+document("Peering", "w", "peer: w")+inOtherVPC(document("Peering", "v", "peer: v")), api.WaitSB)
	w.settle()

	listFlows := func(datapath string) string {
		flows, err := w.sandbox.SBCtl(w.ctx, "lflow-list", datapath)
		require.NoError(t, err)
		return flows
	}
	for _, side := range []struct {
		vpc, peer string
		number    int // the last byte of the peer's addresses
	}{{"v", "w", 2}, {"w", "v", 1}} {
		mac := fmt.Sprintf("0e:58:a9:fe:00:0%d", side.number)
		flows := listFlows(side.vpc)
		for _, address := range []string{"169.254.0.%d", "fe80::c58:a9ff:fefe:%d"} {
			require.Regexp(t, fmt.Sprintf(`lr_in_arp_resolve.*outport == "%s/peer.%s/gw" && \w+ == %s\), action=\(eth.dst = %s;`,
				side.vpc, side.peer, fmt.Sprintf(address, side.number), mac), flows)
		}

		// The switch must deliver the frames for that MAC to the peer's router.
		require.Regexp(t, fmt.Sprintf(`ls_in_l2_lkup.*eth.dst == %s.*outport = "%s/peer.%s/rtr"`, mac, side.peer, side.vpc),
			listFlows("v/peer.w"))
	}
	require.NotRegexp(t, `outport = "\w/neighbor`, listFlows("v/peer.w"))
}
