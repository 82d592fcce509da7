package hostcheck

import (
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/agent"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file has the checks "agent" and "interfaces" of Run. A plug is the interface that the agent creates for an
// attachment with spec.plug.

const (
	readAgentLog  = "read journalctl -u ovn-vpc-agent"
	startAgent    = "run systemctl enable --now ovn-vpc-agent, or " + readAgentLog
	separateClone = "if a guest is a clone, stop it and give it its own attachment"
)

// isPlug reports whether the external_ids of an interface show that the agent has created it.
func (h *host) isPlug(ids map[string]string) bool { return ids[translate.KeyOwner] == h.opts.Owner }

// checkAgent checks that the agent runs if a plug or a resolver needs it, and reports the plugs that have failed.
func (h *host) checkAgent(c *check.Result) {
	isRunning, err := agent.IsRunning(h.opts.NetnsDir, h.opts.Owner, h.chassis)
	if err != nil {
		c.AddFinding("run the command as root", "cannot find out whether the agent runs: %s", err)
		return
	}

	hasFailed := map[string]bool{} // by VPC/NAME
	for _, status := range plug.ListStatus(h.vswitch, h.opts.Owner) {
		if status.Error == "" {
			continue
		}
		hasFailed[status.Attachment] = true
		report := c.AddFinding
		if status.IsGuestControlled() {
			report = c.AddWarning
		}
		report("remove the cause, or change spec.plug; the agent retries by itself", "attachment %s: %s", status.Attachment, status.Error)
	}

	hasPlugs := slices.ContainsFunc(h.listGuests(), func(i vswitchdb.Interface) bool { return h.isPlug(i.ExternalIDs) })
	missing := h.listMissingPlugs()
	switch {
	case isRunning:
		c.Summary = "running"
		missing = slices.DeleteFunc(missing, func(attachment string) bool { return hasFailed[attachment] })
		if len(missing) > 0 {
			c.AddFinding(readAgentLog+", and check the agent's TLS files and --services", "the agent has not plugged %s", diag.Abbreviate(missing))
		}
	case hasPlugs || len(missing) > 0:
		c.AddFinding(startAgent, "the agent is not running, but attachments on this chassis have spec.plug")
	case len(h.listServedNetworks()) > 0: // checkRoutes reports that
		c.Summary = "not running"
	case !h.needsResolver():
		c.Summary = "not running, and no attachment is known to need it"
	}

	if h.needsResolver() {
		h.checkDNSService(c, isRunning)
	}
}

func (h *host) needsResolver() bool { return h.southbound != nil && len(h.southbound.dnsVPCs) > 0 }

func (h *host) checkDNSService(c *check.Result, isRunning bool) {
	var vpcs []string
	for _, name := range h.southbound.dnsVPCs {
		vpcs = append(vpcs, model.VPCID(name).String())
	}

	announcement, _ := sbdb.FindAgent(h.setting(sbdb.CMSOptions), h.opts.Owner)
	switch {
	case !isRunning:
		c.AddFinding(startAgent, "the agent is not running, but must answer the DNS queries of %s", diag.Abbreviate(vpcs))
	case !slices.Contains(announcement.Services, sbdb.ServiceDNS):
		c.AddFinding("add dns to the agent's --services",
			"the agent lacks the dns service, but must answer the DNS queries of %s", diag.Abbreviate(vpcs))
	}
}

// listMissingPlugs returns the attachments that ask this chassis for a plug, but have no interface.
func (h *host) listMissingPlugs() []string {
	if h.southbound == nil {
		return nil
	}

	present := map[string]bool{}
	for _, guest := range h.listGuests() {
		present[logicalPort(guest)] = true
	}

	var missing []string
	for _, request := range h.southbound.requests {
		attachment, hasPlug := plug.FindAttachment(request, h.opts.Owner, h.chassis)
		if hasPlug && !present[request.LogicalPort] {
			missing = append(missing, attachment)
		}
	}
	return missing
}

// checkInterfaces checks that each guest's interface works, and matches its port in OVN. Except for a duplicate
// iface-id, it only warns, because the host need not be at fault. A tenant can delete the attachment of a running
// guest or change its MAC, and a guest that stops can take its device with it.
func (h *host) checkInterfaces(c *check.Result) {
	guests := h.listGuests()
	checkDuplicateIDs(c, guests)

	withoutCarrier, withoutMAC := 0, 0
	for _, guest := range guests {
		if guest.Error != "" && !h.isPlug(guest.ExternalIDs) { // checkAgent reports plugs
			c.AddWarning("create the device, or run ovs-vsctl del-port "+guest.Name, "interface %s: %s", guest.Name, guest.Error)
		}
		if !guest.LinkUp {
			withoutCarrier++
		}
		if guest.ExternalIDs[vswitchdb.KeyAttachedMAC] == "" {
			withoutMAC++
		}
		if h.southbound != nil {
			h.compareWithBinding(c, guest)
		}
	}

	c.Summary = fmt.Sprintf("%d on %s", len(guests), h.bridge)
	if withoutCarrier > 0 {
		c.Summary += fmt.Sprintf(", %d without carrier", withoutCarrier)
	}
	if withoutMAC > 0 {
		c.Summary += fmt.Sprintf(", %d whose MAC is unknown (no external_ids:attached-mac)", withoutMAC)
	}
	if h.southbound == nil && len(guests) > 0 {
		c.Skip("the southbound database is not available")
	}
}

// checkDuplicateIDs reports interfaces that have the same iface-id, such as those of a VM and its copy from
// virt-clone. ovn-controller connects only one of them. A live migration is no such case: its two interfaces
// are on different hosts.
func checkDuplicateIDs(c *check.Result, guests []vswitchdb.Interface) {
	namesByPort := map[string][]string{}
	for _, guest := range guests {
		// ovn-controller ignores an interface that is not open, such as the row that a dead VM has left behind.
		if guest.OFPort > 0 {
			port := logicalPort(guest)
			namesByPort[port] = append(namesByPort[port], guest.Name)
		}
	}

	for _, port := range slices.Sorted(maps.Keys(namesByPort)) {
		names := namesByPort[port]
		if len(names) > 1 {
			slices.Sort(names)
			c.AddFinding(separateClone+"; remove an unused interface with ovs-vsctl del-port",
				"interfaces %s have the same iface-id %s, so only one of them has a network", diag.Abbreviate(names), port)
		}
	}
}

func (h *host) compareWithBinding(c *check.Result, guest vswitchdb.Interface) {
	port := logicalPort(guest)
	macs, exists := h.southbound.macs[port]
	if !exists {
		if !plug.IsBeingRemoved(guest) { // its post-delete hook may be running
			c.AddWarning("create an attachment with this interfaceID, or correct or remove the interface",
				"interface %s has iface-id %s, but OVN has no such port", guest.Name, port)
		}
		return
	}

	text := guest.ExternalIDs[vswitchdb.KeyAttachedMAC]
	if text == "" || len(macs) == 0 {
		return
	}
	attached, _ := net.ParseMAC(text) // an invalid address matches none
	if !slices.ContainsFunc(macs, func(mac net.HardwareAddr) bool { return slices.Equal(mac, attached) }) {
		// A clone has a new MAC, and its original may be on another host or switched off. With matching MACs, the
		// clone would take the original's place.
		fix := fmt.Sprintf("%s; only if no other guest on any host has this iface-id, give the guest the MAC %s and start it again",
			separateClone, macs[0])
		c.AddWarning(fix, "interface %s has the MAC %s, but its port %s has %s", guest.Name, text, port, macs[0])
	}
}
