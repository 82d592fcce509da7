package hostcheck

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The Ansible playbook writes the nftables table firewallTable, of the family inet, to firewallFile.
// In a cluster, the table drops the tunnel packets of all addresses outside the set tunnelSet.
const (
	firewallFile  = "/etc/ovn-vpc/firewall.nft"
	firewallTable = "ovn-vpc-host"
	tunnelSet     = "tunnel_addresses"
)

// checkFirewall reports a firewall of the playbook that is not loaded, or that lacks a chassis.
// Only the second part needs Open vSwitch and the southbound database.
func (h *host) checkFirewall() api.DoctorCheck {
	c := check.New("firewall")
	if _, err := os.Stat(firewallFile); errors.Is(err, fs.ErrNotExist) {
		c.Summary = "the playbook does not manage the firewall of this host"
		return c.DoctorCheck
	}

	switch table, err := new(nftables.Conn).ListTableOfFamily(firewallTable, nftables.TableFamilyINet); {
	case errors.Is(err, fs.ErrNotExist):
		c.AddFinding("run systemctl reload ovn-vpc-firewall, and find the program that deletes nftables tables",
			"the nftables table %s of %s is missing", firewallTable, firewallFile)
	case err != nil:
		c.AddFinding("run the command as root", "cannot read the nftables table %s: %s", firewallTable, err)
	default:
		c.Summary = "the nftables table " + firewallTable + " is loaded"
		if h.southbound != nil {
			checkTunnelSet(c, table, h.southbound.allChassis)
		}
	}
	return c.DoctorCheck
}

// checkTunnelSet compares the loaded set of tunnel addresses with the registered chassis.
func checkTunnelSet(c *check.Result, table *nftables.Table, allChassis []sbdb.Chassis) {
	admitted, err := readTunnelSet(table)
	switch {
	case errors.Is(err, fs.ErrNotExist): // a single host does not filter tunnels
	case err != nil:
		c.AddWarning("run the command again", "cannot read the nftables set %s: %s", tunnelSet, err)
	default:
		warnAboutMissingChassis(c, admitted, allChassis)
	}
}

// readTunnelSet returns the elements of tunnelSet. It returns fs.ErrNotExist if the table has no such set.
func readTunnelSet(table *nftables.Table) ([]netip.Addr, error) {
	conn := &nftables.Conn{}
	set, err := conn.GetSetByName(table, tunnelSet)
	if err != nil {
		return nil, err
	}
	elements, err := conn.GetSetElements(set)
	if err != nil {
		return nil, err
	}

	var addresses []netip.Addr
	for _, element := range elements {
		if address, ok := netip.AddrFromSlice(element.Key); ok {
			addresses = append(addresses, address)
		}
	}
	return addresses, nil
}

// warnAboutMissingChassis names each chassis that has a tunnel address outside admitted.
//
// A failed check would stop the playbook. Suppose that hv4 is compromised, and that the operator takes it out of the
// inventory. hv4 is still registered, so the run that cuts it off could not upgrade any other host.
func warnAboutMissingChassis(c *check.Result, admitted []netip.Addr, allChassis []sbdb.Chassis) {
	for _, chassis := range allChassis {
		var missing []string
		for _, encap := range chassis.Encaps {
			address, err := netip.ParseAddr(encap.IP)
			if err == nil && !slices.Contains(admitted, address) {
				missing = append(missing, address.String())
			}
		}
		if len(missing) == 0 {
			continue
		}

		// A chassis has one encapsulation for each pair of a tunnel type and an address.
		slices.Sort(missing)
		missing = slices.Compact(missing)
		c.AddWarning("run the playbook again, without --limit; if you have removed that hypervisor, "+
			"delete its chassis with ovn-sbctl --no-leader-only chassis-del",
			"the firewall drops the tunnel packets of chassis %q, because it lacks %s", chassis.Name, strings.Join(missing, ", "))
	}
}
