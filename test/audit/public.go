package audit

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// externalSwitch is the UUID of an owned switch outside any VPC.
type externalSwitch string

// checkPublicAddresses compares the addresses that the guards of different VPCs admit. These include
// held floating IPs and routed prefixes. Like checkPorts, it reads only OVN rows.
func (c *checker) checkPublicAddresses(changes []change) {
	changed := false
	for _, x := range changes {
		r := cmp.Or(x.after, x.before)
		if r.table == nbdb.LogicalSwitchTable && r.owner() != "" && r.label(translate.KeyVPC) == "" {
			c.externalSwitches[externalSwitch(r.uuid)], changed = true, true
		}

		isFloatingSet := r.label(nbdb.KeyEdgeColumn) != ""
		if isFloatingSet {
			c.floatingSets["$"+strings.Trim(r.get("name").String(), "[]")] = r.uuid
		}
		changed = changed || isFloatingSet || r.table == nbdb.ACLTable
	}
	if changed {
		for uuid := range c.externalSwitches {
			c.setFindings(uuid, c.findSharedAddresses(c.rows[string(uuid)]))
		}
	}
}

func (c *checker) findSharedAddresses(sw *row) (found findings) {
	vpcs := map[netip.Prefix]string{}
	for _, uuid := range sortedKeys(sw.get("acls")) {
		vpc := c.rows[uuid].label(translate.KeyVPC)
		for _, prefix := range c.listAdmittedPrefixes(c.rows[uuid]) {
			for other, otherVPC := range vpcs {
				if prefix.Overlaps(other) && vpc != otherVPC {
					found.add(Public, "%s of VPC %s overlaps %s of VPC %s on %s", prefix, vpc, other, otherVPC, sw)
				}
			}
			vpcs[prefix] = vpc
		}
	}
	return found
}

// listAdmittedPrefixes returns the unicast addresses in the match of an owned ACL row that allows traffic,
// including those of the sets of floating IPs that the match names.
func (c *checker) listAdmittedPrefixes(acl *row) (prefixes []netip.Prefix) {
	if acl.owner() == "" || !strings.Contains(acl.get("action").String(), "allow") {
		return nil
	}

	var words []string
	for word := range strings.FieldsSeq(acl.get("match").String()) {
		word = strings.Trim(word, "[](){},")
		words = append(words, word)
		words = append(words, sortedKeys(c.rows[c.floatingSets[word]].get("addresses"))...)
	}

	for _, word := range words {
		if prefix, err := netip.ParsePrefix(word); err == nil {
			prefixes = append(prefixes, prefix)
		} else if address, err := netip.ParseAddr(word); err == nil {
			prefixes = append(prefixes, iputil.HostPrefix(address))
		}
	}
	return slices.DeleteFunc(prefixes, func(p netip.Prefix) bool { return !p.Addr().IsGlobalUnicast() })
}
