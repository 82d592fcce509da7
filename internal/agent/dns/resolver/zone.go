package resolver

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// How long guests may cache answers, in seconds. Attachments come and go, and asking again is cheap.
const (
	answerTTL   = 30
	negativeTTL = 5
)

// zone holds the names of a VPC. It is immutable. Its names are lowercase and end with a dot.
type zone struct {
	config translate.DNSConfig
	domain string
	// addresses has every name that exists. A name without addresses is the domain, or has names below it.
	addresses map[string][]netip.Addr
	// holders has the names of the resources by address.
	holders map[netip.Addr]string
	// prefixes are the addresses for whose reverse names the zone is authoritative.
	prefixes []netip.Prefix
}

func newZone(config translate.DNSConfig, attachments map[string][]netip.Addr) *zone {
	z := &zone{
		config:    config,
		domain:    dns.Fqdn(config.Domain),
		addresses: map[string][]netip.Addr{},
		holders:   map[netip.Addr]string{},
		prefixes:  slices.Concat(config.Prefixes, model.ResolverPrefixes()),
	}

	z.addresses[z.domain] = nil
	for name, addresses := range config.Records {
		z.addRecord(dns.Fqdn(name), addresses)
	}
	for name, addresses := range config.Hosts {
		z.addHost(dns.Fqdn(name), addresses)
	}
	for name, addresses := range attachments {
		z.addHost(name+"."+z.domain, addresses)
	}
	return z
}

// addRecord also adds the names between the record and the domain, because NXDOMAIN for one of
// them would deny all names below it (RFC 8020).
func (z *zone) addRecord(name string, addresses []netip.Addr) {
	z.addresses[name] = addresses
	for _, start := range dns.Split(name) {
		if ancestor := name[start:]; dns.IsSubDomain(z.domain, ancestor) && !z.hasName(ancestor) {
			z.addresses[ancestor] = nil
		}
	}
}

func (z *zone) addHost(name string, addresses []netip.Addr) {
	z.addresses[name] = addresses
	for _, addr := range addresses {
		z.holders[addr] = name
	}
}

func (z *zone) hasName(name string) bool {
	_, exists := z.addresses[name]
	return exists
}

// findHolder returns the name of the resource that has an address, or unknownGuest.
func (z *zone) findHolder(addr netip.Addr) string {
	if name, ok := z.holders[addr]; ok {
		return name
	}
	return unknownGuest
}

// answer returns the reply to a query with one question. It reports false if the name is not the VPC's.
func (z *zone) answer(query *dns.Msg) (*dns.Msg, bool) {
	question := query.Question[0]
	name := dns.CanonicalName(question.Name)
	inDomain := dns.IsSubDomain(z.domain, name)
	addr, isReverse := parseReverseName(name)

	var records []dns.RR
	apex := name // of the zone that has the name; a record outside the domain is a zone of its own
	exists := z.hasName(name)
	switch {
	case isReverse && iputil.ContainsAddr(z.prefixes, addr):
		_, apex, _ = strings.Cut(name, ".")
		var holder string
		if holder, exists = z.holders[addr]; exists {
			records = append(records, &dns.PTR{Hdr: newHeader(question.Name, dns.TypePTR), Ptr: holder})
		}
	case inDomain:
		apex = z.domain
		records = z.listRecords(question.Name)
	case exists:
		records = z.listRecords(question.Name)
	case len(z.config.Forwarders) == 0 && isUnqualifiedHost(question) && !dns.IsSubDomain(name, z.domain):
		// A guest asks for a bare name such as "db", after it has tried "db" in its search domain. Answer that the
		// name does not exist, because after a refusal the C library musl would wait until its timeout.
		apex = "."
	default:
		return nil, false
	}

	reply := newReply(query, dns.RcodeSuccess)
	reply.Authoritative = true
	if !exists {
		reply.Rcode = dns.RcodeNameError
	}
	reply.Answer = slices.DeleteFunc(records, func(record dns.RR) bool {
		return question.Qtype != dns.TypeANY && question.Qtype != record.Header().Rrtype
	})
	if len(reply.Answer) == 0 {
		reply.Ns = []dns.RR{newSOA(apex)} // RFC 2308, 3
	}
	return reply, true
}

// listRecords returns the records of all types for a name, which they spell as given.
func (z *zone) listRecords(name string) (records []dns.RR) {
	for _, addr := range z.addresses[dns.CanonicalName(name)] {
		if addr.Is4() {
			records = append(records, &dns.A{Hdr: newHeader(name, dns.TypeA), A: addr.AsSlice()})
		} else {
			records = append(records, &dns.AAAA{Hdr: newHeader(name, dns.TypeAAAA), AAAA: addr.AsSlice()})
		}
	}

	if dns.CanonicalName(name) == z.domain {
		records = append(records, newSOA(z.domain))
	}
	return records
}

func newHeader(name string, recordType uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: recordType, Class: dns.ClassINET, Ttl: answerTTL}
}

// newSOA returns the SOA record of a zone. Apart from the TTLs, it has the values of RFC 6303, 3.
func newSOA(apex string) dns.RR {
	header := newHeader(apex, dns.TypeSOA)
	header.Ttl = negativeTTL
	return &dns.SOA{
		Hdr: header, Ns: apex, Mbox: "nobody.invalid.",
		Serial: 1, Refresh: 3600, Retry: 1200, Expire: 604800, Minttl: negativeTTL,
	}
}

// isUnqualifiedHost reports whether a question asks for the address of a name without dots.
func isUnqualifiedHost(q dns.Question) bool {
	asksForAddress := q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA
	return asksForAddress && dns.CountLabel(q.Name) == 1
}

// parseReverseName returns the address of a lowercase name in in-addr.arpa (RFC 1035, 3.5) or
// ip6.arpa (RFC 3596, 2.5). It reports false if the name does not denote a whole address.
func parseReverseName(name string) (netip.Addr, bool) {
	reverseLabels := func(name string) []string {
		labels := strings.Split(name, ".")
		slices.Reverse(labels)
		return labels
	}

	if rest, ok := strings.CutSuffix(name, ".in-addr.arpa."); ok {
		addr, err := netip.ParseAddr(strings.Join(reverseLabels(rest), "."))
		return addr, err == nil && addr.Is4()
	}

	if rest, ok := strings.CutSuffix(name, ".ip6.arpa."); ok {
		nibbles := reverseLabels(rest)
		bytes, err := hex.DecodeString(strings.Join(nibbles, ""))
		addr, _ := netip.AddrFromSlice(bytes)
		return addr, err == nil && addr.Is6() && len(nibbles) == 2*len(bytes)
	}
	return netip.Addr{}, false
}
