package syntax

import "strings"

// protocolNumbers has the IANA numbers of the usual IP protocols that specs can give only by number.
var protocolNumbers = map[string]uint8{
	"igmp": 2, "ipip": 4, "ipencap": 4, "dccp": 33, "6in4": 41, "rsvp": 46, "gre": 47, "esp": 50, "ah": 51,
	"eigrp": 88, "ospf": 89, "etherip": 97, "pim": 103, "ipcomp": 108, "vrrp": 112, "carp": 112, "udplite": 136,
}

// LookupProtocol returns the number of a protocol such as esp, for the advice in an error. It ignores case.
func LookupProtocol(name string) (number uint8, ok bool) {
	number, ok = protocolNumbers[strings.ToLower(name)]
	return number, ok
}
