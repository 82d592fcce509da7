package wire_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// testPhysicalServer follows docs/how-to/physical-server.md, with its attachment and the commands of its systemd unit.
// A network namespace stands for the server, and a veth pair for the cable.
func (w *wireLab) testPhysicalServer(t *testing.T) {
	page, err := os.ReadFile("../../docs/how-to/physical-server.md")
	require.NoError(t, err)
	guide := string(page)
	attachment := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(guide)
	require.NotNil(t, attachment, "the guide has no YAML block")

	w.applyACLs(t, allowAll(), allowAll(), aclSpec{rules: []string{"{number: 10, protocol: udp, ports: [5432], tiers: [app]}"}})
	w.apply(t, attachment[1])
	t.Cleanup(func() {
		_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: "db-2"}}, false, api.WaitHV)
		require.NoError(t, err)
	})
	hv2 := w.lab.Hypervisors[1]
	server, _ := w.describeGuest(t, "shop", "db-2", "db-2")
	server.Guest = connectCable(t, hv2, "eth2", server.mac)

	runUnitCommands(t, hv2, guide, "ExecStart")
	// After a power failure, the unit starts with the port still in the database of Open vSwitch.
	runUnitCommands(t, hv2, guide, "ExecStart")
	_, err = hv2.Vsctl(t.Context(), "wait-until", "Interface", "eth2", "external_ids:ovn-installed=true")
	require.NoError(t, err)
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.purgeDatapathFlows(t)

	lease := bareGuest{Guest: server.Guest}.runUdhcpc(t, "-O", "mtu")
	require.Equal(t, "10.10.3.20", lease["ip"])
	require.Equal(t, "1442", lease["mtu"])
	server.runScript(t, fmt.Sprintf("ip address add %s/%s dev eth0", lease["ip"], lease["mask"]))
	require.NoError(t, server.WaitPing(t.Context(), server.gw4))
	require.NoError(t, server.WaitPing(t.Context(), w.db1.v4), "guest on another hypervisor")
	require.Empty(t, runOnHost(t, hv2, "ip", "-oneline", "address", "show", "dev", "eth2"), "addresses of the hypervisor")

	w.requireDelivery(t, true, w.app1, server, w.newUDP(w.app1, server, ipv4, 5432), "allowed by the ACL")
	w.requireDelivery(t, false, w.web1, server, w.newUDP(w.web1, server, ipv4, 5432), "denied by the ACL")
	w.requireDelivery(t, true, server, w.db1, w.newUDP(server, w.db1, ipv4, 81), "MAC of the attachment")
	otherMAC := net.HardwareAddr{2, 0, 0, 0, 0, 0x99}
	w.requireDelivery(t, false, server, w.db1, w.newUDP(server, w.db1, ipv4, 81).WithMACs(otherMAC, w.db1.mac), "another MAC")

	runUnitCommands(t, hv2, guide, "ExecStop")
	ports, err := hv2.Vsctl(t.Context(), "list-ports", "br-int")
	require.NoError(t, err)
	require.NotContains(t, strings.Fields(ports), "eth2")
	require.Empty(t, runOnHost(t, hv2, "ip", "-oneline", "link", "show", "dev", "eth2", "up"), "the interface is still up")
}

// connectCable returns a machine without addresses, whose cable ends at the interface nic of the hypervisor.
// Like a spare interface, nic is down, has IPv6 enabled, and is in no bridge.
func connectCable(t *testing.T, h *lab.Hypervisor, nic string, mac net.HardwareAddr) *lab.Guest {
	t.Helper()
	machine, err := h.Plug(t.Context(), lab.GuestSpec{Name: "server", InterfaceID: "cable", MAC: mac.String(), MTU: 1500})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, machine.Unplug(context.WithoutCancel(t.Context()))) })
	out, err := h.Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id=cable")
	require.NoError(t, err)
	port := strings.TrimSpace(out)
	_, err = h.Vsctl(t.Context(), "del-port", port)
	require.NoError(t, err)
	runOnHost(t, h, "sh", "-ec", fmt.Sprintf(`ip link set %[1]s down
		ip link set %[1]s name %[2]s
		echo 0 >/proc/sys/net/ipv6/conf/%[2]s/disable_ipv6`, port, nic))
	return machine
}

// runUnitCommands runs the commands of one setting, such as ExecStart, of the systemd unit in a guide.
func runUnitCommands(t *testing.T, h *lab.Hypervisor, guide, setting string) {
	t.Helper()
	matches := regexp.MustCompile("(?m)^"+setting+"=(.*)").FindAllStringSubmatch(guide, -1)
	require.NotEmpty(t, matches, "the guide has no %s", setting)
	for _, match := range matches {
		if args, ok := strings.CutPrefix(match[1], "ovs-vsctl "); ok {
			_, err := h.Vsctl(t.Context(), strings.Fields(args)...)
			require.NoError(t, err)
		} else {
			// The test machine may lack the program sysctl.
			runOnHost(t, h, "busybox", strings.Fields(match[1])...)
		}
	}
}
