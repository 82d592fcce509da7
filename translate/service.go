package translate

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A LoadBalancer and a PortForward are both read as a model.Service, and become one Load_Balancer row for each
// protocol. If the attachment "a" has the address 10.0.1.11:
//
//	kind: LoadBalancer
//	metadata: {name: www, vpc: shop}
//	spec: {scheme: public, gateway: internet, address: 203.0.113.50, listeners: [{port: 80}], backends: [a]}
//
//	Load_Balancer  loadbalancer/shop/www/tcp  vips: 203.0.113.50:80 -> 10.0.1.11:80
//	ACL            to-lport  31960  flags.loopback == 1 && ip4.src == 203.0.113.50  allow-related
//	ACL            two rows that let 203.0.113.50 pass the gateway; see guard.go
//
// The first ACL row is for "hairpin" traffic: a backend calls the service, and is balanced to itself.
// A service can also have the NAT rows of snat.go and reply.go.

// DummyAddress is the source that a backend sees when it reaches itself through the SNAT address
// (RFC 7600). Using the VIP there would capture its replies to neighbors behind SNAT.
const DummyAddress = "192.0.0.8"

// optionCTFlush makes ovn-controller end the connections of a backend or VIP that a Load_Balancer row
// loses (ovn-nb(5), Load_Balancer).
const optionCTFlush = "ct_flush"

// addService adds a LoadBalancer or PortForward. Its Load_Balancer rows are on the switches, for
// clients in the VPC, and on the routers through which other clients arrive.
func (b *builder) addService() {
	s := model.ServiceOf(b.view, b.resource)
	vpc := b.resource.Scope()
	hairpinSource := s.Address
	var routers, switches []string

	// A public service is on the router of its gateway. An internal one, which has a tier instead,
	// is on the routers of all private gateways.
	for _, gateway := range model.List(b.view, vpc, model.KindGateway) {
		spec := gateway.Spec.(*model.GatewaySpec)
		if gateway.Metadata.Name == s.Gateway {
			b.addGuardExceptions(gateway, []netip.Prefix{iputil.HostPrefix(s.Address)})
			b.addLoopGuard(gateway, s.Address)
			b.addResumeRows(gateway, s)
		} else if s.Tier == "" || spec.Type == model.GatewayPublic {
			continue
		}

		routers = append(routers, GatewayRouterUUID(b.owner, gateway))
		b.addReplyRows(gateway, s)
		if s.Address == spec.Address(model.IPv4) {
			hairpinSource = netip.MustParseAddr(DummyAddress)
		}
	}

	// Load balancing needs connection tracking, so only the switches of stateful tiers get the service.
	for _, tier := range model.List(b.view, vpc, model.KindTier) {
		acl := b.tierACL(tier)
		if acl == nil {
			return
		}
		b.addEarlyDrop(s, tier.Metadata.Name, acl)
		if !acl.Stateless {
			switches = append(switches, SwitchUUID(b.owner, vpc, tier.Metadata.Name))
		}
	}

	if drained := s.DrainedBackends(); len(drained) > 0 {
		// No switch or router has these rows. They keep the health checks running, so that
		// a backend does not lose its status, and return as healthy without a probe.
		b.addLoadBalancers(s, backendPool{keyPrefix: "drained/", backends: drained}, hairpinSource)
	}
	for _, uuid := range b.addLoadBalancers(s, backendPool{backends: s.ActiveBackends()}, hairpinSource) {
		for _, router := range routers {
			b.addEdge(nbdb.LogicalRouterTable, router, "load_balancer", uuid)
		}
		for _, sw := range switches {
			b.addEdge(nbdb.LogicalSwitchTable, sw, "load_balancer", uuid)
		}
	}

	hairpin := match.And(matchNumber(match.Loopback, 1), matchSource(iputil.HostPrefix(hairpinSource)))
	b.addSwitchACL(b.newACLRow(b.rowKey("hairpin"), toLport, prioHairpin, hairpin, actionTracked), switches...)

	if b.hasSecurityGroups() {
		b.addMemberEarlyDrop(s)
		if s.HealthCheck != nil {
			b.addProbeReplyRows(s.HealthCheck, switches)
		}
	}
}

// backendPool is the part of a service's backends that share Load_Balancer rows.
type backendPool struct {
	keyPrefix string // distinguishes the rows from those of another pool
	backends  []model.Backend
}

// addLoadBalancers adds one row for each protocol, and returns their UUIDs.
func (b *builder) addLoadBalancers(s *model.Service, pool backendPool, hairpinSource netip.Addr) (uuids []string) {
	rows := map[model.Protocol]*nbdb.LoadBalancer{}
	for _, listener := range s.Listeners {
		row := rows[listener.Protocol]
		if row == nil {
			row = b.newLoadBalancer(s, pool, listener.Protocol, hairpinSource)
			b.addRow(row)
			rows[listener.Protocol] = row
			uuids = append(uuids, row.UUID)
		}

		var targets []string
		for _, backend := range pool.backends {
			targets = append(targets, formatEndpoint(backend.Address, listener.TargetPort))
		}
		row.Vips[formatEndpoint(s.Address, listener.Port)] = strings.Join(targets, ",")
		if s.HealthCheck != nil {
			b.addHealthCheck(s, pool, listener, row.UUID)
		}
	}
	return uuids
}

func (b *builder) newLoadBalancer(s *model.Service, pool backendPool, protocol model.Protocol,
	hairpinSource netip.Addr) *nbdb.LoadBalancer {
	key := b.rowKey(pool.keyPrefix + string(protocol))
	if s.Address.Is6() {
		// A change of the family must replace the row. ovn-northd 26.03 takes an IPv6
		// hairpin_snat_ip for a missing one; see below.
		key += "6"
	}

	row := &nbdb.LoadBalancer{
		UUID:           b.rowUUID(nbdb.LoadBalancerTable, key),
		Name:           key,
		Protocol:       new(string(protocol)),
		Vips:           map[string]string{},
		IPPortMappings: map[string]string{},
		Options:        map[string]string{"reject": "true"}, // if no backend is healthy
		ExternalIDs:    b.ownerLabels(key),
	}

	// The option is set even to its default, the VIP. Once a row loses it, the row's next
	// change makes ovn-northd 26.03 abort with a double free.
	row.Options["hairpin_snat_ip"] = hairpinSource.String()
	if s.KeepsClients {
		b.setAffinity(row, s)
	}
	if s.EndsConnections(protocol) {
		row.Options[optionCTFlush] = "true"
	}

	// A health check needs the port of each backend, and the source address for its probes.
	for _, backend := range pool.backends {
		if source := s.HealthCheck.Source(backend.Attachment.Tier); source.IsValid() {
			row.IPPortMappings[formatHost(backend.Address)] = backend.Attachment.InterfaceID + ":" + formatHost(source)
		}
	}
	return row
}

func (b *builder) addHealthCheck(s *model.Service, pool backendPool, listener model.Listener, loadBalancer string) {
	key := b.rowKey(fmt.Sprintf("%s%s/health-check/%d", pool.keyPrefix, listener.Protocol, listener.Port))
	row := &nbdb.LoadBalancerHealthCheck{
		UUID: b.rowUUID(nbdb.LoadBalancerHealthCheckTable, key),
		Vip:  formatEndpoint(s.Address, listener.Port),
		Options: map[string]string{
			"interval":      strconv.Itoa(s.HealthCheck.Interval),
			"timeout":       strconv.Itoa(s.HealthCheck.Timeout),
			"success_count": strconv.Itoa(s.HealthCheck.HealthyThreshold),
			"failure_count": strconv.Itoa(s.HealthCheck.UnhealthyThreshold),
		},
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(row)
	b.addEdge(nbdb.LoadBalancerTable, loadBalancer, "health_check", row.UUID)
}

func formatEndpoint(addr netip.Addr, port int) string {
	return netip.AddrPortFrom(addr, uint16(port)).String()
}

// formatHost encloses an IPv6 address in brackets.
func formatHost(addr netip.Addr) string {
	if addr.Is6() {
		return "[" + addr.String() + "]"
	}
	return addr.String()
}

// addProbeReplyRows lets backends answer health checks whatever their security groups allow.
// ovn-northd exempts the answers only from the rules that apply before load balancing.
func (b *builder) addProbeReplyRows(check *model.HealthCheck, switches []string) {
	for _, source := range check.Sources {
		m := match.And(match.AddrsOrSets(match.EthDst, nil, "svc_monitor_mac"), matchDestination(iputil.HostPrefix(source.Address)),
			match.Or(match.Is(match.TCP), match.Is(match.ICMP)))
		row := b.newACLRow(b.rowKey("probe-reply/"+source.Tier), fromLport, prioProbeReply, m, actionTracked)
		applyAfterLoadBalancing(row)
		if sw := SwitchUUID(b.owner, b.resource.Scope(), source.Tier); slices.Contains(switches, sw) {
			b.addSwitchACL(row, sw)
		}
	}
}
