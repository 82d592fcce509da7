package reach

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file finds out whether the replies to an allowed request get back. A stateless ACL treats a reply as a
// new packet, which is addressed to the client's port. For a TCP request into a stateless tier:
//
//	the tier's egress rules allow   reply status
//	all TCP ports                   ""
//	tcp 1024-65535                  "to ports 1024-65535"
//	no TCP                          "dropped"
//
// Those rules can depend on the remote address. A reply class is a set of addresses for which they allow the
// same headers. evaluator.buildFilters builds a replyTable for each pair of endpoints.

// repliesDropped is the reply status of a request whose replies are all dropped.
const repliesDropped = "dropped"

// replyTable gives the reply status of each request between two endpoints. A status has the format
// of api.ReachPart.Replies.
type replyTable struct {
	// cases maps the request headers of each family to a reply case. Headers share a case if they
	// have the same status for every pair of reply classes.
	cases [2]traffic.Map[int]
	// statuses is indexed by family, reply case, and srcClass*dstClasses[family] + dstClass.
	statuses   [2][][]string
	dstClasses [2]int // by family: the number of reply classes among the destination addresses
}

// emptyReplyTable returns a table with one case and no statuses, for when replies are irrelevant.
func emptyReplyTable() *replyTable {
	return &replyTable{cases: [2]traffic.Map[int]{traffic.Constant(0), traffic.Constant(0)}}
}

// buildReplyTable combines the reply classes of two filters: the ingress filter of the request's destination, and the
// egress filter of its source. A filter's field "reverse" has the headers that each of its classes allows as replies.
func (ev *evaluator) buildReplyTable(ingress, egress *filter) *replyTable {
	r := &replyTable{}
	for _, f := range traffic.Families() {
		r.dstClasses[f] = len(egress.reverse[f])
		if ingress.allowsAllReplies(f) && egress.allowsAllReplies(f) {
			// There is one case and one pair of classes, whose status says that nothing is dropped.
			r.cases[f] = traffic.Constant(0)
			r.statuses[f] = [][]string{{""}}
			continue
		}

		// A reply must leave the destination's tier and enter the source's, so combine each pair of classes.
		if !ev.meter.Spend(len(ingress.reverse[f]) * len(egress.reverse[f]) * replySteps) {
			return emptyReplyTable()
		}
		var byClassPair []traffic.Map[string]
		for _, leaving := range ingress.reverse[f] {
			for _, entering := range egress.reverse[f] {
				byClassPair = append(byClassPair, ev.combineReverse(f, leaving, entering))
			}
		}

		r.cases[f], r.statuses[f] = groupReplyCases(byClassPair)
	}
	return r
}

// groupReplyCases takes the status of each header for each pair of reply classes. Headers that agree for all pairs
// share a case. It returns the case of each header, and for each case the status for each pair.
func groupReplyCases(byClassPair []traffic.Map[string]) (cases traffic.Map[int], statusesByCase [][]string) {
	caseIndexes := map[string]int{} // by the statuses, each followed by a zero byte
	var key []byte
	traffic.Sweep(byClassPair, func(s traffic.Span, statuses []string) {
		key = key[:0]
		for _, status := range statuses {
			key = append(append(key, status...), 0)
		}

		n, ok := caseIndexes[string(key)]
		if !ok {
			n = len(statusesByCase)
			caseIndexes[string(key)] = n
			statusesByCase = append(statusesByCase, slices.Clone(statuses))
		}
		cases = cases.Extend(s.Last, n)
	})
	return cases, statusesByCase
}

// combineCells returns the outcome of a packet, given its cells in both filters.
func (r *replyTable) combineCells(f traffic.Family, ingress, egress cell, replyCase int) outcome {
	out := outcome{egress: egress.decision, ingress: ingress.decision}
	if out.isAllowed() {
		classPair := int(ingress.replyClass)*r.dstClasses[f] + int(egress.replyClass)
		out.replies = r.statuses[f][replyCase][classPair]
	}
	return out
}

// combineReverse returns the reply status of each request, given the replies that may leave the
// destination's tier and those that may enter the source's tier.
func (ev *evaluator) combineReverse(f traffic.Family, leaving, entering traffic.Map[bool]) traffic.Map[string] {
	// A slice cannot be a map key, so the address of its first element identifies it.
	key := [2]*traffic.Step[bool]{&leaving[0], &entering[0]}
	if cached, ok := ev.replyCache[key]; ok {
		return cached
	}

	m := computeReplyStatus(f, traffic.Join(leaving, entering, func(a, b bool) bool { return a && b }))
	ev.replyCache[key] = m
	return m
}

// classifyReverse groups the atoms of t, the ACL's table for the reply direction d, by the headers
// that the ACL allows. It returns the class of each atom and the allowed headers of each class.
func (acl *compiledACL) classifyReverse(t table.Table[int], d model.Direction) (classes traffic.Map[int], reverse []traffic.Map[bool]) {
	allowed := table.MapCells(t, func(rule int) bool { return acl.allows(rule, d) })
	classes, representatives := table.ClassifyAtoms(allowed)
	return classes, allowed.ExtractColumns(representatives)
}

// allowsAllReplies reports whether the filter allows every reply in a family.
func (fl *filter) allowsAllReplies(f traffic.Family) bool {
	all := traffic.Constant(true)
	return len(fl.reverse[f]) == 1 && slices.Equal(fl.reverse[f][0], all)
}

// computeReplyStatus returns the reply status of each request, given the headers that are allowed
// in the reverse direction. Only ICMP query types have replies; ICMP errors are not considered.
func computeReplyStatus(f traffic.Family, reverse traffic.Map[bool]) traffic.Map[string] {
	allowed := traffic.FromSpans(f, reverse.Spans(func(allowed bool) bool { return allowed }))
	var layers []traffic.Layer[string]
	add := func(requests traffic.Set, status string) {
		layers = append(layers, traffic.Layer[string]{Spans: requests.Spans(f), Value: status})
	}

	icmp, replyTypes := icmpReplyTypes(f)
	for request, reply := range replyTypes {
		if !allowed.Contains(traffic.Packet{Family: f, Protocol: icmp, Type: reply}) {
			add(traffic.ICMPTypes(f, request, request), repliesDropped)
		}
	}

	for p := range 256 {
		protocol := uint8(p)
		all := traffic.Protocol(protocol).Only(f)
		switch {
		case protocol == icmp: // handled above
		case traffic.HasPorts(protocol):
			// Port 0 is reserved, so no request comes from it (RFC 6335).
			ports := traffic.Ports(protocol, 1, 65535).Only(f)
			open := allowed.Intersect(ports)
			switch {
			case open.Empty():
				add(all, repliesDropped)
			case !open.Equal(ports):
				// Remove the protocol from a description such as "tcp 1024-65535".
				_, numbers, _ := strings.Cut(open.Describe(traffic.All().Only(f)), " ")
				add(all, "to ports "+numbers)
			}
		case allowed.Intersect(all).Empty():
			add(all, repliesDropped)
		}
	}

	return traffic.FirstMatch(layers, "")
}

// icmpReplyTypes returns a family's ICMP protocol number and the reply type of each query type (RFC
// 792, RFC 950, RFC 4443, RFC 4620).
func icmpReplyTypes(f traffic.Family) (icmp uint8, replyTypes map[uint8]uint8) {
	if f == traffic.IPv4 {
		return traffic.ICMP, map[uint8]uint8{8: 0, 13: 14, 15: 16, 17: 18}
	}
	return traffic.ICMPv6, map[uint8]uint8{128: 129, 139: 140}
}

// TrafficWithReplies returns the headers that expect a reply: ICMP queries and all other protocols.
func TrafficWithReplies() traffic.Set {
	set := traffic.All()
	for _, f := range traffic.Families() {
		icmp, replyTypes := icmpReplyTypes(f)
		set = set.Minus(traffic.Protocol(icmp).Only(f))
		for request := range replyTypes {
			set = set.Union(traffic.ICMPTypes(f, request, request))
		}
	}
	return set
}

// The ports from which Linux opens connections by default; see ip_local_port_range in ip(7).
const (
	firstClientPort = 32768
	lastClientPort  = 60999
)

// handshakeProtocols lists the protocols that deliver no data without a reply. UDP can be one-way, as for syslog.
var handshakeProtocols = [...]uint8{traffic.TCP, traffic.SCTP}

// HasHandshake reports whether an IP protocol delivers no data without a reply.
func HasHandshake(protocol uint8) bool { return slices.Contains(handshakeProtocols[:], protocol) }

// listHandshakes returns the headers that open a connection of the handshakeProtocols.
func listHandshakes() (headers traffic.Set) {
	for _, protocol := range handshakeProtocols {
		headers = headers.Union(traffic.Ports(protocol, 0, 65535))
	}
	return headers
}

// findUnanswered returns the wanted handshakes for which a stateless ACL drops the reply to some client port.
// It evaluates the replies as packets of their own, so that it can name the rules.
func (ev *evaluator) findUnanswered(from, to *endpoint, wanted traffic.Set) (found []violation) {
	client := from.withOnlyStatelessRules()
	server := to.withOnlyStatelessRules()
	if client.acl == nil && server.acl == nil {
		return nil
	}
	client.dstAddrs = from.srcAddrs
	server.srcAddrs = to.dstAddrs

	prod := ev.buildProduct(server, client)
	for _, f := range prod.listFlows(func(o outcome) bool { return !o.isAllowed() }) {
		requests := listRequestsOf(f.traffic).Intersect(wanted)
		if requests.Empty() {
			continue
		}

		found = append(found, violation{
			Violation: api.Violation{
				Traffic:   requests.Describe(prod.possibleTraffic()),
				Protocols: api.Protocols{Set: requests},
				From:      f.to.apiAddresses(),
				To:        f.from.apiAddresses(),
				Via:       to.via,
				By:        listContradictions(server, client, f.value, true),
				Reply:     true,
			},
			packets: api.PacketSet{
				Traffic: requests,
				From:    cmp.Or(f.to.ipSet(), from.srcAddrs.addrs),
				To:      cmp.Or(f.from.ipSet(), to.dstAddrs.addrs),
			},
		})
	}
	return found
}

// listRequestsOf returns the handshakes that may be answered with one of the replies.
func listRequestsOf(replies traffic.Set) (requests traffic.Set) {
	for _, protocol := range handshakeProtocols {
		toClients := replies.Intersect(traffic.Ports(protocol, firstClientPort, lastClientPort))
		for _, f := range traffic.Families() {
			if !toClients.Only(f).Empty() {
				requests = requests.Union(traffic.Ports(protocol, 0, 65535).Only(f))
			}
		}
	}
	return requests
}

// withOnlyStatelessRules returns a copy of the endpoint with the rules that apply to replies.
func (e *endpoint) withOnlyStatelessRules() *endpoint {
	filtered := *e
	if e.acl != nil && !e.acl.stateless {
		filtered.acl = nil
	}
	return &filtered
}
