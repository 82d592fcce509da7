package hostcheck

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// Sizes in bytes.
const (
	vxlanOverhead  = 50 // on IPv4, with the guest's Ethernet header
	geneveOverhead = 58 // likewise, with OVN's option
	ipv6Surcharge  = 20
	ethernetMTU    = 1500
)

// checkTunnelMTU is the check "tunnel-mtu" of Run. The largest packet of a guest, with the tunnel's headers, must
// fit the interface that has the tunnel address. For example, VXLAN on IPv4 and an MTU of 1500 leave 1450 for
// guests.
func (h *host) checkTunnelMTU(c *check.Result) {
	addresses := h.listSetting("ovn-encap-ip")
	if len(addresses) == 0 {
		c.Skip("ovn-encap-ip is not set")
		return
	}
	links, err := net.Interfaces()
	if err != nil {
		c.AddFinding("run the command as root", "cannot list the interfaces: %s", err)
		return
	}

	guestMTU, guest := h.findLargestGuestMTU(links)
	if guestMTU == 0 {
		guestMTU = model.DefaultMTU
		guest = "a VPC by default"
	}

	var summaries []string
	isIncomplete := false
	for _, address := range addresses {
		ip := net.ParseIP(address)
		i := slices.IndexFunc(links, func(link net.Interface) bool { return slices.ContainsFunc(listAddresses(&link), ip.Equal) })
		if i < 0 {
			c.AddFinding("restore the address, also at each boot, or run "+setCommand("ovn-encap-ip", "ADDRESS"),
				"no interface has the tunnel address %s", address)
			continue
		}
		link := links[i]
		if link.Flags&net.FlagLoopback != 0 {
			summaries = append(summaries, address+" is on the loopback interface, so the MTU of the underlay is unknown")
			isIncomplete = true
			continue
		}

		overhead := h.tunnelOverhead(ip)
		limit := link.MTU - overhead
		summaries = append(summaries, fmt.Sprintf("%s carries a guest MTU of up to %d", link.Name, limit))
		if guestMTU > limit {
			// This is only a warning, because a tenant chooses the MTU of its VPC.
			fix := fmt.Sprintf("raise the MTU of %s and the underlay to %d, or set spec.mtu of the VPC to %d", link.Name, guestMTU+overhead, limit)
			c.AddWarning(fix, "%s has MTU %d and tunnels add %d bytes, but %s has MTU %d", link.Name, link.MTU, overhead, guest, guestMTU)
		}
	}

	c.Summary = strings.Join(summaries, "; ")
	if isIncomplete {
		c.Skip(c.Summary)
	}
}

func (h *host) tunnelOverhead(ip net.IP) int {
	overhead := vxlanOverhead
	if slices.Contains(h.listSetting("ovn-encap-type"), "geneve") { // OVN prefers Geneve
		overhead = geneveOverhead
	}
	if ip.To4() == nil {
		overhead += ipv6Surcharge
	}
	return overhead
}

// findLargestGuestMTU returns the largest known MTU of a guest and its logical port, or 0 if none is known.
// The southbound database does not have the MTU of a VPC, but the agent and libvirt set it on the guest's interface.
func (h *host) findLargestGuestMTU(links []net.Interface) (mtu int, port string) {
	for _, guest := range h.listGuests() {
		i := slices.IndexFunc(links, func(link net.Interface) bool { return link.Name == guest.Name })
		if i < 0 {
			continue
		}

		// Others may leave the kernel's default on the interface, while the guest gets its MTU by DHCP.
		isKnown := links[i].MTU != ethernetMTU || h.isPlug(guest.ExternalIDs)
		if isKnown && links[i].MTU > mtu {
			mtu = links[i].MTU
			port = logicalPort(guest)
		}
	}
	return mtu, port
}
