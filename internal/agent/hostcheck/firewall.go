package hostcheck

import (
	"errors"
	"io/fs"
	"os"

	"github.com/google/nftables"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The Ansible playbook writes the nftables table firewallTable, of the family inet, to firewallFile.
const (
	firewallFile  = "/etc/ovn-vpc/firewall.nft"
	firewallTable = "ovn-vpc-host"
)

// checkFirewall reports a firewall of the playbook that is not loaded. It does not need Open vSwitch.
func checkFirewall() api.DoctorCheck {
	c := check.New("firewall")
	if _, err := os.Stat(firewallFile); errors.Is(err, fs.ErrNotExist) {
		c.Summary = "the playbook does not manage the firewall of this host"
		return c.DoctorCheck
	}

	switch _, err := new(nftables.Conn).ListTableOfFamily(firewallTable, nftables.TableFamilyINet); {
	case errors.Is(err, fs.ErrNotExist):
		c.AddFinding("run systemctl reload ovn-vpc-firewall, and find the program that deletes nftables tables",
			"the nftables table %s of %s is missing", firewallTable, firewallFile)
	case err != nil:
		c.AddFinding("run the command as root", "cannot read the nftables table %s: %s", firewallTable, err)
	default:
		c.Summary = "the nftables table " + firewallTable + " is loaded"
	}
	return c.DoctorCheck
}
