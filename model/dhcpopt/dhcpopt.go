// Package dhcpopt validates the DHCPv4 options that a tier may set, and formats them for OVN.
//
// OVN pastes option values into its action language unchecked (ovn-sb(5), put_dhcp_opts). To prevent
// injection, every value is parsed according to its type and then formatted again.
package dhcpopt

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// Sizes in a DHCPv4 packet, in bytes (RFC 2132, 2).
const (
	HeaderSize   = 2   // the code and length of an option
	MaxValueSize = 255 // the length field is one byte
)

// Type is the type of an option's value, as in the DHCP_Options section of ovn-nb(5). The string
// describes the type to users.
type Type string

// The option types.
const (
	Address      Type = "IPv4 address"
	Addresses    Type = "list of IPv4 addresses"
	AddressPairs Type = "list of an even number of IPv4 addresses"
	Bool         Type = "true or false"
	Uint8        Type = "integer from 0 to 255"
	Uint32       Type = "integer from 0 to 4294967295"
	TTL          Type = "integer from 1 to 255"
	Seconds      Type = "integer from 68 to 4294967295"
	String       Type = "string"
	Host         Type = "IPv4 address or DNS name"
	Domains      Type = "list of DNS names"
)

// stringPunctuation lists the characters that a String may contain besides letters and digits. They
// suffice for paths and URLs, and cannot terminate a value in OVN's action language.
const stringPunctuation = "-._~:/?#@!&*+=%[]"

// Types returns the supported options and their types, by OVN name.
//
// An option that OVN does not know disables DHCP for the whole tier. OVN 23.03 knows all of these.
func Types() map[string]Type {
	return map[string]Type{
		"T1":                     Seconds,
		"T2":                     Seconds,
		"arp_cache_timeout":      Uint32,
		"bootfile_name":          String,
		"bootfile_name_alt":      String,
		"default_ttl":            TTL,
		"domain_search_list":     Domains,
		"ethernet_encap":         Bool,
		"ip_forward_enable":      Bool,
		"log_server":             Addresses,
		"lpr_server":             Addresses,
		"netbios_name_server":    Addresses,
		"netbios_node_type":      Uint8,
		"next_server":            Address,
		"nis_server":             Addresses,
		"ntp_server":             Addresses,
		"path_prefix":            String,
		"policy_filter":          AddressPairs,
		"router_discovery":       Bool,
		"router_solicitation":    Address,
		"swap_server":            Address,
		"tcp_keepalive_interval": Uint32,
		"tcp_ttl":                TTL,
		"tftp_server":            Host,
		"tftp_server_address":    Addresses,
		"wpad":                   String,
	}
}

// derivedOptions maps each option that ovn-vpc sets itself to the fields that control it.
func derivedOptions() map[string]string {
	return map[string]string{
		"broadcast_address":         "spec.cidrs",
		"classless_static_route":    "spec.dhcp.routes",
		"dhcpv6_stateless":          "spec.dhcp.ipv6Mode",
		"dns_server":                "spec.dhcp.dnsServers",
		"domain_name":               "spec.dhcp.domain",
		"domain_search":             "spec.dhcp.domain",
		"hostname":                  "the attachment's spec.hostname",
		"lease_time":                "spec.dhcp.leaseTime",
		"ms_classless_static_route": "spec.dhcp.routes",
		"mtu":                       "the VPC's spec.mtu",
		"netmask":                   "spec.cidrs",
		"router":                    "spec.gatewayAddresses and spec.dhcp.defaultRoute",
	}
}

func lookupType(name string) (Type, error) {
	types := Types()
	if t, ok := types[name]; ok {
		return t, nil
	}
	if field, ok := derivedOptions()[name]; ok {
		return "", diag.NewError("option "+name+" cannot be set directly", "use "+field)
	}

	names := slices.Sorted(maps.Keys(types))
	fix := diag.Suggest(name, names, "use one of "+strings.Join(names, ", "))
	return "", diag.NewError("unsupported DHCP option "+diag.Quote(name), fix)
}

// Value is the validated value of an option.
type Value struct {
	typ  Type
	text string
}

// Parse parses the value of the named option. List items are separated by commas. It returns an
// error if the option is not supported, or if the value is invalid or exceeds MaxValueSize.
func Parse(name, text string) (Value, error) {
	typ, err := lookupType(name)
	if err != nil {
		return Value{}, err
	}

	canonical, ok := typ.canonicalize(text)
	if !ok {
		fix := "expected " + string(typ)
		if typ == String {
			fix = fmt.Sprintf("use 1 to %d letters, digits or characters from %s", MaxValueSize, stringPunctuation)
		}
		return Value{}, diag.NewError("invalid value "+diag.Quote(text), fix)
	}

	if size := typ.Size(canonical); size > MaxValueSize {
		return Value{}, diag.NewError(fmt.Sprintf("takes %d bytes, but a DHCP option holds at most %d", size, MaxValueSize),
			"shorten the value")
	}
	return Value{typ, canonical}, nil
}

// String returns the canonical form of the value, in which lists contain no spaces.
func (v Value) String() string { return v.text }

// Render returns the value in the syntax of OVN's DHCP_Options table.
func (v Value) Render() string {
	switch v.typ {
	case Addresses, AddressPairs:
		if strings.Contains(v.text, ",") {
			return "{" + strings.ReplaceAll(v.text, ",", ", ") + "}"
		}
	case Bool:
		if v.text == "true" {
			return "1"
		}
		return "0"
	case String, Host:
		// Option 66 is text (RFC 2132, 9.4). OVN would send an unquoted address as four bytes.
		return `"` + v.text + `"`
	case Domains:
		// OVN ignores the last character of each name when it compresses the list: without the
		// trailing dots, "a.de,b.dk" arrives as "a.de,b.de".
		return `"` + strings.ReplaceAll(v.text, ",", ".,") + `."`
	}
	return v.text
}

// Size returns the number of bytes that a value in canonical form takes in a reply, excluding the
// option header. Search lists are counted without compression.
func (t Type) Size(value string) int {
	items := strings.Count(value, ",") + 1
	switch t {
	case Bool, Uint8, TTL:
		return 1
	case String, Host:
		return len(value)
	case Domains:
		// Dots become length bytes. Each name also gets a first length byte and a final zero, and the commas go away.
		return len(value) + items + 1
	}
	return 4 * items // addresses and 32-bit integers
}

// canonicalize returns the canonical form of text, and whether text is a valid value of the type.
func (t Type) canonicalize(text string) (string, bool) {
	switch t {
	case Address, Addresses, AddressPairs:
		return t.canonicalizeAddresses(text)
	case Bool:
		value, ok := map[string]string{"true": "true", "1": "true", "false": "false", "0": "false"}[text]
		return value, ok
	case Uint8:
		return text, isIntegerBetween(text, 0, math.MaxUint8)
	case Uint32:
		return text, isIntegerBetween(text, 0, math.MaxUint32)
	case TTL:
		return text, isIntegerBetween(text, 1, math.MaxUint8)
	case Seconds:
		return text, isIntegerBetween(text, 68, math.MaxUint32)
	case String:
		return text, text != "" && syntax.IsAlphanumericOr(text, stringPunctuation)
	case Host:
		if addr, ok := Address.canonicalizeAddresses(text); ok {
			return addr, true
		}
		// A name without a letter is a mistyped address.
		return text, syntax.DNSName(text) == nil && strings.ContainsFunc(text, syntax.IsLetter)
	case Domains:
		names := strings.Split(text, ",")
		for i, name := range names {
			names[i] = strings.ToLower(strings.TrimSpace(name))
			if syntax.DNSName(names[i]) != nil {
				return "", false
			}
		}
		return strings.Join(names, ","), true
	}
	return "", false
}

func (t Type) canonicalizeAddresses(text string) (string, bool) {
	items := strings.Split(text, ",")
	if t == Address && len(items) != 1 {
		return "", false
	}
	if t == AddressPairs && len(items)%2 != 0 {
		return "", false
	}

	for i, item := range items {
		addr, err := netip.ParseAddr(strings.TrimSpace(item))
		if err != nil || !addr.Is4() {
			return "", false
		}
		items[i] = addr.String()
	}
	return strings.Join(items, ","), true
}

func isIntegerBetween(text string, low, high uint64) bool {
	n, err := strconv.ParseUint(text, 10, 64)
	return err == nil && syntax.IsDecimal(text) && low <= n && n <= high
}
