package translate

import (
	"fmt"
	"strings"
)

// DescribeACL explains why a built-in ACL row of a gateway, floating IP or service matches a
// packet, given the row's key. It returns "" for other rows.
func DescribeACL(key string) string {
	if IsEarlyDrop(key) {
		return "the tier is stateless, or its egress rules deny all backends"
	}
	return map[string]string{
		guardPurpose(toLport, prioGuardSpoofed):     "the source is not behind this gateway (reverse path check)",
		guardPurpose(toLport, prioGuardException):   "the destination is a public or routed address",
		guardPurpose(toLport, prioGuardDefault):     "the destination is neither a public address nor in a routed tier",
		guardPurpose(fromLport, prioGuardException): "the source is a public or routed address",
		guardPurpose(fromLport, prioGuardDefault):   "the source has no SNAT or floating IP, and is not in a routed tier",
		"hairpin": "a backend can always reach itself",
	}[purposeOf(key)]
}

// IsEarlyDrop reports whether a key is that of an ACL row that drops packets before load balancing.
func IsEarlyDrop(key string) bool { return strings.HasPrefix(purposeOf(key), "early-drop/") }

func guardPurpose(direction string, priority int) string {
	return fmt.Sprintf("guard/%s/%d", direction, priority)
}

// purposeOf returns the last argument of resourceKey.
func purposeOf(key string) string {
	if parts := strings.SplitN(key, "/", 4); len(parts) == 4 {
		return parts[3]
	}
	return ""
}
