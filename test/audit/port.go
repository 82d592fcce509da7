package audit

import (
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// scope identifies a VPC across installations.
type scope struct{ owner, vpc string }

type addressKey struct {
	scope
	address netip.Addr
}

// checkPorts looks for duplicate addresses and overlapping networks. It reads
// only OVN rows, so it does not depend on the model's claims and validation.
func (c *checker) checkPorts(changes []change) {
	addresses, scopes := map[addressKey]bool{}, map[scope]bool{}
	indexPort := func(r *row, present bool) {
		if r.owner() == "" || r.table != nbdb.LogicalSwitchPortTable && r.table != nbdb.LogicalRouterPortTable {
			return
		}
		s := scope{r.owner(), r.label(translate.KeyVPC)}
		for _, address := range addressesOf(r) {
			c.holders.set(addressKey{s, address}, r.uuid, present)
			addresses[addressKey{s, address}] = true
		}
		if r.table == nbdb.LogicalRouterPortTable {
			c.routerPorts.set(s, r.uuid, present)
			scopes[s] = true
		}
	}
	for _, x := range changes {
		indexPort(x.before, false)
		indexPort(x.after, true)
	}
	for key := range addresses {
		var found findings
		if ports := sortedKeys(c.holders[key]); len(ports) > 1 {
			found.add(Address, "%s is held by %s and %s", key.address, c.rows[ports[0]], c.rows[ports[1]])
		}
		c.setFindings(key, found)
	}
	for s := range scopes {
		c.setFindings(s, c.findOverlaps(sortedKeys(c.routerPorts[s])))
	}
}

func (c *checker) findOverlaps(ports []string) (found findings) {
	seen := map[netip.Prefix]*row{}
	for _, uuid := range ports {
		for _, network := range networksOf(c.rows[uuid]) {
			for other, port := range seen {
				if network.Overlaps(other) {
					found.add(Overlap, "%s of %s overlaps %s of %s", network, c.rows[uuid], other, port)
				}
			}
			seen[network] = c.rows[uuid]
		}
	}
	return found
}

// addressesOf returns the IP addresses of a switch port or router port.
func addressesOf(port *row) (addresses []netip.Addr) {
	if isNeighborPort(port) {
		return nil
	}

	for element := range port.get("addresses") {
		for word := range strings.FieldsSeq(element) {
			if address, err := netip.ParseAddr(word); err == nil {
				addresses = append(addresses, address)
			}
		}
	}
	for _, network := range networksOf(port) {
		addresses = append(addresses, network.Addr())
	}
	return addresses
}

// isNeighborPort reports whether a row is a port that repeats the addresses of a router port for a peer. It gets no frames.
func isNeighborPort(r *row) bool {
	_, isExternal := r.get("type")["external"]
	return isExternal && strings.HasPrefix(r.label(translate.KeyKey), "peering/")
}

// networksOf omits link-local networks, which all links between routers reuse.
func networksOf(port *row) (networks []netip.Prefix) {
	for _, element := range sortedKeys(port.get("networks")) {
		if network, err := netip.ParsePrefix(strings.TrimSpace(element)); err == nil && !network.Addr().IsLinkLocalUnicast() {
			networks = append(networks, network)
		}
	}
	return networks
}
