package syntax

import "strings"

// protocolNumbers has the IANA numbers for the usual names of IP protocols that specs do not accept.
var protocolNumbers = map[string]uint8{
	"igmp": 2, "ipip": 4, "ipencap": 4, "ip-in-ip": 4, "ipinip": 4, "egp": 8, "dccp": 33, "6in4": 41, "rsvp": 46, "gre": 47,
	"esp": 50, "ipsec": 50, "ipsec-esp": 50, "ah": 51, "ahp": 51, "ipsec-ah": 51, "icmp6": 58, "ipv6-icmp": 58,
	"eigrp": 88, "ospf": 89, "ospfigp": 89, "etherip": 97, "pim": 103, "ipcomp": 108, "vrrp": 112, "carp": 112,
	"l2tp": 115, "isis": 124, "udplite": 136, "mpls-in-ip": 137,
}

// LookupProtocol returns the number of a protocol such as esp, for the advice in an error. It ignores case.
func LookupProtocol(name string) (number uint8, ok bool) {
	number, ok = protocolNumbers[strings.ToLower(name)]
	return number, ok
}
