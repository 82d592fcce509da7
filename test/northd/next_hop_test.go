package northd_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// TestOtherVPCsDoNotReorderNextHops lets ovn-northd's tables of routes and policies grow, which reverses their order.
// A connection stays with its next hop as long as that hop keeps its number.
func TestOtherVPCsDoNotReorderNextHops(t *testing.T) {
	documents := document("Route", "x", "destination: 172.16.0.0/16, nextHops: [{attachment: z}, {attachment: x}, {attachment: y}]")
	for i, name := range []string{"x", "y", "z"} {
		documents += document("Attachment", name, fmt.Sprintf("tier: u, addresses: [10.0.2.10%d], portSecurity: false", i+1))
	}

	w := newCheckedWriter(t)
	member := regexp.MustCompile(`lr_in_\w+_ecmp.* && \S+ == (\d+)\), action=\(reg0 = ([\d.]+);`)
	for i := range 5 {
		w.replace(t, documents, api.WaitSB)
		flows, err := w.sandbox.SBCtl(w.ctx, "lflow-list", "v")
		require.NoError(t, err)

		var members []string
		for _, found := range member.FindAllStringSubmatch(flows, -1) {
			members = append(members, found[1]+": "+found[2])
		}
		slices.Sort(members)
		require.Equal(t, []string{"1: 10.0.2.101", "2: 10.0.2.102", "3: 10.0.2.103"}, slices.Compact(members), "step %d", i)

		// Each step doubles the rows of other VPCs.
		for j := range 1 << i {
			vpc := fmt.Sprintf("other-%d-%d", i, j)
			documents += "---\n" + fmt.Sprintf(vpcDocument, vpc) + "\n"
			for n := range 2 {
				tier := document("Tier", fmt.Sprint("t", n), fmt.Sprintf("cidrs: [10.0.%d.0/24]", n))
				documents += strings.ReplaceAll(tier, "vpc: v}", "vpc: "+vpc+"}")
			}
		}
	}
}
