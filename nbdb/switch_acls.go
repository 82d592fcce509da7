package nbdb

// ListSwitchACLs returns the UUIDs of the ACL rows that apply to each switch, by its name. These are
// its own, and those of the port groups that have one of its ports (ovn-nb(5), Port_Group).
func ListSwitchACLs(state *State) map[string][]string {
	acls := map[string][]string{}
	switchOf := map[string]string{}
	for _, sw := range All[*LogicalSwitch](state) {
		acls[sw.Name] = append(acls[sw.Name], sw.ACLs...)
		for _, port := range sw.Ports {
			switchOf[port] = sw.Name
		}
	}

	for _, group := range All[*PortGroup](state) {
		seen := map[string]bool{}
		for _, port := range group.Ports {
			if name, ok := switchOf[port]; ok && !seen[name] {
				seen[name] = true
				acls[name] = append(acls[name], group.ACLs...)
			}
		}
	}
	return acls
}
