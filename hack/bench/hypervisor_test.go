package bench

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// measureHypervisor compares two hypervisors, with and without ovn-monitor-all, while a cloud grows.
// Each has half of the ports of the first VPC and no other port. Neither hosts a gateway.
func (s *suite) measureHypervisor(b *testing.B) {
	// vpcsPerApply keeps each step within the lab's time limits.
	const vpcsPerApply = 50
	l := labtest.NewTestLab(b, lab.Options{Hypervisors: 2, Encap: "geneve", Preload: lab.Jemalloc})
	with, without := l.Hypervisors[0], l.Hypervisors[1]
	for _, h := range l.Hypervisors {
		// A unix socket has no inactivity probe, which a busy database would miss.
		_, err := h.Vsctl(b.Context(), "set", "Open_vSwitch", ".",
			"external_ids:ovn-remote="+l.SB(), fmt.Sprint("external_ids:ovn-monitor-all=", h == with))
		require.NoError(b, err)
	}

	f := cost.OpenFixture(b, s.path, l.Sandbox())
	otherGatewayChassis := strings.ReplaceAll(cost.CloudNetworkSpec, "hv", "gw")
	f.Apply(otherGatewayChassis + cost.CloudSpecs(0, 1))
	plugFirstVPC(b, l)

	results := table{{
		"VPCs", "ovn-controller with ovn-monitor-all", "without", "ovs-vswitchd with", "without", "OpenFlow flows with", "without",
	}}
	vpcs := 1
	for _, size := range []int{scale(100), scale(500), scale(1000)} {
		for vpcs < size {
			end := min(vpcs+vpcsPerApply, size)
			f.Apply(cost.CloudSpecs(vpcs, end))
			require.NoError(b, l.WaitHV(b.Context()))
			vpcs = end
		}

		row := []string{fmt.Sprint(vpcs)}
		for _, daemon := range []string{"controller", "vswitchd"} {
			row = append(row, formatMB(readResidentMB(b, l, with, daemon)), formatMB(readResidentMB(b, l, without, daemon)))
		}
		row = append(row, fmt.Sprint(countFlows(b, with)), fmt.Sprint(countFlows(b, without)))
		results = append(results, row)
	}
	s.tables = append(s.tables, results)
}

func countFlows(b *testing.B, h *lab.Hypervisor) int {
	flows, err := h.CountFlows(b.Context())
	require.NoError(b, err)
	return flows
}

// plugFirstVPC spreads the attachments of the first VPC of a cloud over the hypervisors, and waits until they are up.
func plugFirstVPC(b *testing.B, l *lab.Lab) {
	wait := []string{"--timeout=120"}
	for i := range cost.CloudAttachments {
		name := fmt.Sprint("vm-", i)
		port := cost.VPC + "/" + name
		_, err := l.Hypervisors[i%len(l.Hypervisors)].Vsctl(b.Context(), "add-port", "br-int", name,
			"--", "set", "Interface", name, "type=internal", "external_ids:iface-id="+port)
		require.NoError(b, err)
		wait = append(wait, "--", "wait-until", "Logical_Switch_Port", port, "up=true")
	}
	_, err := l.Sandbox().NBCtl(b.Context(), wait...)
	require.NoError(b, err)
}

// readResidentMB returns the resident memory of a hypervisor's daemon, which is named as in lab.Hypervisor.Start.
func readResidentMB(b *testing.B, l *lab.Lab, h *lab.Hypervisor, daemon string) float64 {
	return readPIDFile(b, filepath.Join(l.Dir(), h.Name, daemon+".pid")).readResidentBytes(b) / 1e6
}
