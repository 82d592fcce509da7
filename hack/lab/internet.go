package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// The lab's internet has one name. docker/internet.sh assigns the same address.
const (
	InternetName    = "www.example.com"
	InternetAddress = "198.51.100.7"
)

// ServeInternetName runs a DNS server that knows only InternetName, until conn is closed.
func ServeInternetName(conn net.PacketConn) error {
	return dns.ActivateAndServe(nil, conn, dns.HandlerFunc(answerInternetName))
}

func answerInternetName(w dns.ResponseWriter, query *dns.Msg) {
	reply := new(dns.Msg).SetReply(query)
	reply.RecursionAvailable = true
	switch {
	case len(query.Question) != 1:
		reply.Rcode = dns.RcodeFormatError
	case !strings.EqualFold(query.Question[0].Name, dns.Fqdn(InternetName)):
		reply.Rcode = dns.RcodeNameError
	case query.Question[0].Qtype == dns.TypeA:
		header := dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
		reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(InternetAddress)}}
	}
	_ = w.WriteMsg(reply) // the client retransmits
}

// StartInternetNameServer runs ServeInternetName on UDP port 53 until the guest is unplugged.
func (g *Guest) StartInternetNameServer() error {
	var conn net.PacketConn
	err := g.ns.runInside(func() (err error) {
		conn, err = net.ListenPacket("udp", ":53")
		return err
	})
	if err != nil {
		return fmt.Errorf("start DNS server in %s: %w", g.Spec.Name, err)
	}
	g.ns.closeOnRelease(conn)
	go func() { _ = ServeInternetName(conn) }() // the client detects failures
	return nil
}

// AddProviderAddress gives the hypervisor itself an address on the untagged provider network.
func (h *Hypervisor) AddProviderAddress(ctx context.Context, address netip.Prefix) error {
	return errors.Join(
		h.ns.disableChecksumOffload(ctx, providerBridge),
		h.ns.addAddress(providerBridge, address),
		h.ns.setLinkUp(providerBridge),
	)
}

// FetchPage returns the web page at url. The guest asks dnsServer for the IPv4 address of the URL's
// host. Unlike curl, it needs no resolv.conf, which only guests of the agent have.
func (g *Guest) FetchPage(ctx context.Context, dnsServer netip.AddrPort, url string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, hostPort string) (net.Conn, error) {
			return g.dialByName(ctx, dnsServer, hostPort)
		},
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", fmt.Errorf("fetch %s from %s: %w", url, g.Spec.Name, err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return string(page), err
}

func (g *Guest) dialByName(ctx context.Context, dnsServer netip.AddrPort, hostPort string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	resolver := net.Resolver{
		PreferGo: true,
		Dial:     func(ctx context.Context, network, _ string) (net.Conn, error) { return g.Dial(ctx, network, dnsServer) },
	}
	addresses, err := resolver.LookupNetIP(ctx, "ip4", dns.Fqdn(host))
	if err != nil {
		return nil, err
	}
	endpoint, err := netip.ParseAddrPort(net.JoinHostPort(addresses[0].Unmap().String(), port))
	if err != nil {
		return nil, err
	}
	return g.Dial(ctx, "tcp", endpoint)
}
