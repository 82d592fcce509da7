package nbdb

import "github.com/ovn-kubernetes/libovsdb/ovsdb"

// togglePorts returns a port group after a monitor's modification, which lists the ports that have joined or
// left (ovsdb-server(7), 4.1.14). It returns false if the row is not a port group, or another column changes too.
//
// Each attach modifies port groups. libovsdb would inspect all their ports by reflection, which triples
// the cost of an attach with 10,000 members.
func togglePorts(old Row, modification *wireRow) (*PortGroup, bool) {
	group, isGroup := old.(*PortGroup)
	if !isGroup || modification == nil || len(*modification) != 1 {
		return nil, false
	}

	value := (*modification)["ports"]
	elements := []any{value} // a set with one element is sent as that element
	if set, isSet := value.(ovsdb.OvsSet); isSet {
		elements = set.GoSet
	}
	toggled := map[string]bool{}
	for _, element := range elements {
		port, isUUID := element.(ovsdb.UUID)
		if !isUUID {
			return nil, false
		}
		toggled[port.GoUUID] = true
	}

	modified := *group
	modified.Ports = make([]string, 0, len(group.Ports)+len(toggled))
	for _, port := range group.Ports {
		if toggled[port] {
			delete(toggled, port)
		} else {
			modified.Ports = append(modified.Ports, port)
		}
	}
	for port := range toggled {
		modified.Ports = append(modified.Ports, port)
	}
	if len(modified.Ports) == 0 {
		modified.Ports = nil // as in the rows of a select
	}
	return &modified, true
}
