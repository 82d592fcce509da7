package nbdb

import (
	"net/netip"
	"slices"
	"strings"
)

// ListAddresses returns the static and dynamic addresses of the port, as entries like "0a:00:00:00:00:01 10.0.0.5".
func (a *LogicalSwitchPort) ListAddresses() []string {
	if a.DynamicAddresses == nil {
		return a.Addresses
	}
	return append(slices.Clone(a.Addresses), *a.DynamicAddresses)
}

// ParseIPs returns each IP address in a column such as Logical_Switch_Port.addresses or Logical_Router_Port.networks once.
// It ignores prefix lengths, MACs and keywords (ovn-nb(5)).
func ParseIPs(entries ...string) (addrs []netip.Addr) {
	for word := range strings.FieldsSeq(strings.Join(entries, " ")) {
		host, _, _ := strings.Cut(word, "/")
		if addr, err := netip.ParseAddr(host); err == nil && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
