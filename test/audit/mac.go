package audit

import (
	"net"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// macAddress is the subject of the findings about one MAC.
type macAddress string

// macIndex finds the rows that use a MAC, and the switches on which they do so.
type macIndex struct {
	users       index[macAddress, string] // UUIDs of owned switch ports, router ports and NAT rows
	parents     index[string, string]     // the switch of a port, and the router of a NAT row
	switchPorts index[string, string]     // UUIDs of the switch ports of type router, by the name of their router port
}

func newMACIndex() macIndex {
	return macIndex{users: index[macAddress, string]{}, parents: index[string, string]{}, switchPorts: index[string, string]{}}
}

// update adds a row, which may be nil, or removes it.
func (x macIndex) update(r *row, present bool) {
	if r.owner() == "" {
		return
	}
	for _, mac := range macsOf(r) {
		x.users.set(mac, r.uuid, present)
	}
	switch r.table {
	case nbdb.LogicalSwitchTable:
		for port := range r.get("ports") {
			x.parents.set(port, r.uuid, present)
		}
	case nbdb.LogicalRouterTable:
		for nat := range r.get("nat") {
			x.parents.set(nat, r.uuid, present)
		}
	case nbdb.LogicalSwitchPortTable:
		if name := r.get("options")["router-port"]; name != "" {
			x.switchPorts.set(name, r.uuid, present)
		}
	}
}

// macsOf returns the MACs of a switch port, router port or NAT row. The additional addresses of a
// switch port of type router repeat the MAC of its router port, and are omitted.
func macsOf(r *row) (macs []macAddress) {
	if r.owner() == "" || r.get("options")["router-port"] != "" || isNeighborPort(r) {
		return nil
	}
	column := map[string]string{
		nbdb.LogicalSwitchPortTable: "addresses",
		nbdb.LogicalRouterPortTable: "mac",
		nbdb.NATTable:               "external_mac",
	}[r.table]
	for element := range r.get(column) {
		word, _, _ := strings.Cut(element, " ")
		if mac, err := net.ParseMAC(word); err == nil {
			macs = append(macs, macAddress(mac.String()))
		}
	}
	return macs
}

// checkMACs looks for a MAC that is used twice on one switch. Like checkPorts, it reads only OVN rows.
func (c *checker) checkMACs(changes []change) {
	changed := map[macAddress]bool{}
	for _, x := range changes {
		c.macs.update(x.before, false)
		c.macs.update(x.after, true)
		for _, mac := range append(macsOf(x.before), macsOf(x.after)...) {
			changed[mac] = true
		}
	}
	for mac := range changed {
		var found findings
		users := map[string]*row{} // by switch
		for _, uuid := range sortedKeys(c.macs.users[mac]) {
			for _, sw := range c.listSwitchesOf(c.rows[uuid]) {
				if other := users[sw]; other != nil {
					found.add(MAC, "%s is used by %s and %s on %s", mac, other, c.rows[uuid], c.rows[sw])
				}
				users[sw] = c.rows[uuid]
			}
		}
		c.setFindings(mac, found)
	}
}

// listSwitchesOf returns the UUIDs of the switches on which a row uses its MAC. For a NAT row, that is
// the switch of its router's distributed gateway port.
func (c *checker) listSwitchesOf(r *row) (switches []string) {
	switch r.table {
	case nbdb.LogicalSwitchPortTable:
		return sortedKeys(c.macs.parents[r.uuid])
	case nbdb.LogicalRouterPortTable:
		for port := range c.macs.switchPorts[r.name()] {
			switches = append(switches, c.listSwitchesOf(c.rows[port])...)
		}
	case nbdb.NATTable:
		for router := range c.macs.parents[r.uuid] {
			for port := range c.rows[router].get("ports") {
				if len(c.rows[port].get("ha_chassis_group")) > 0 {
					switches = append(switches, c.listSwitchesOf(c.rows[port])...)
				}
			}
		}
	}
	return switches
}
