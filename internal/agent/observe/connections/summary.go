package connections

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// maxVPCRecords and maxRecords limit the records of one VPC and of all VPCs.
	maxVPCRecords = 10_000
	maxRecords    = 100_000
	// fewPeers is the number of outside addresses of a service that are merged only as a last resort.
	fewPeers = 16
)

// states lists the states, the weakest first. The rank of a state is its index here.
var states = [...]api.ConnectionState{api.ConnectionFailed, api.ConnectionUnconfirmed, api.ConnectionEstablished}

func rankOf(state api.ConnectionState) int { return slices.Index(states[:], state) }

// recording is what the labels of a tier say about its VPC.
type recording struct {
	// recordingSince changes if the VPC is created again. Its datapaths need not, if ovn-northd misses the deletion.
	recordingSince time.Time
	cidrs          []netip.Prefix
}

// summary has the records of one VPC. Recorder.mu protects it.
//
// The number of records is limited. To make room, a summary merges the records that differ only in addresses
// outside the VPC, and keeps one of these addresses as a sample:
//
//	198.51.100.1 -> 10.0.1.5 tcp 443
//	198.51.100.2 -> 10.0.1.5 tcp 443    become    (outside, such as 198.51.100.1) -> 10.0.1.5 tcp 443
//
// If that is not enough, it drops records, those with the weakest state first.
type summary struct {
	recording
	// ports has the local ports, and the others that have records. So the limit bounds them too.
	ports map[portID]*recordedPort

	// byState has a map for each element of states, so that a weak record is found without a search.
	byState [len(states)]map[recordKey]record
	limit   int
	// isCrowded means that makeRoom has left little room, so that new outside addresses are merged at once.
	isCrowded bool

	gaps map[api.GapReason]time.Time
	// readAt is the time up to which the table has been read without a loss. It is zero after a loss.
	readAt time.Time
	// awaitsRead is true until the present connections of a newly recorded VPC have been read.
	awaitsRead bool
}

type portID struct{ datapath, attachment string }

type recordedPort struct {
	portID
	summary *summary
	since   time.Time // zero if the port is not on the chassis

	addresses []netip.Addr
	// formerAddresses count until formerUntil, because a read can find connections from before their replacement.
	formerAddresses []netip.Addr
	formerUntil     time.Time
}

func (p *recordedPort) setAddresses(addresses []netip.Addr, now time.Time) {
	if !slices.Equal(addresses, p.addresses) {
		p.formerAddresses = p.addresses
		p.formerUntil = now.Add(3 * pollInterval)
		p.addresses = addresses
	}
}

// findEnd returns the end of a connection that is the port's guest. The server cannot tell once the guest has another address.
func (p *recordedPort) findEnd(ends peers, now time.Time) api.GuestEnd {
	candidates := p.addresses
	if now.Before(p.formerUntil) {
		candidates = slices.Concat(p.addresses, p.formerAddresses)
	}

	for _, address := range candidates {
		switch address {
		case ends.server:
			return api.GuestIsServer
		case ends.client:
			return api.GuestIsClient
		}
	}
	return api.GuestIsNeither
}

// recordKey identifies a record. A merged address is a result of choosePlaceholder.
type recordKey struct {
	port *recordedPort
	peers
	via                          netip.AddrPort // the destination before NAT, if that is not the server
	serverPort                   uint16
	protocol, icmpType, icmpCode uint8
	mergedClient, mergedServer   bool
}

type peers struct{ client, server netip.Addr }

// record stands for all connections with one key.
type record struct {
	rank                int    // the index in states
	firstSeen, lastSeen int64  // in Unix nanoseconds
	sample              *peers // the addresses of one connection; nil unless the key is merged
	guestEnd            api.GuestEnd
}

func newSummary() *summary {
	s := &summary{ports: map[portID]*recordedPort{}, limit: maxVPCRecords, gaps: map[api.GapReason]time.Time{}}
	for rank := range s.byState {
		s.byState[rank] = map[recordKey]record{}
	}
	return s
}

func (s *summary) ensurePort(id portID) *recordedPort {
	if s.ports[id] == nil {
		s.ports[id] = &recordedPort{portID: id, summary: s}
	}
	return s.ports[id]
}

func (s *summary) hasLocalPorts() bool {
	for _, port := range s.ports {
		if !port.since.IsZero() {
			return true
		}
	}
	return false
}

func (s *summary) size() (n int) {
	for _, records := range s.byState {
		n += len(records)
	}
	return n
}

func (s *summary) isNearLimit() bool { return s.size() > s.limit*9/10 }

func (s *summary) find(key recordKey) (record, bool) {
	for _, records := range s.byState {
		if found, exists := records[key]; exists {
			return found, true
		}
	}
	return record{}, false
}

// add records a connection. At the limit, it first tries to make room. Then the connection takes
// the place of a record with a weaker state, or is refused.
func (s *summary) add(key recordKey, r record, now time.Time) {
	if _, exists := s.find(key); exists {
		s.put(key, r)
		return
	}

	if s.size() >= s.limit && !s.isCrowded {
		s.makeRoom()
	}

	merged, hasOutside := s.mergeKey(key)
	_, hasMerged := s.find(merged)
	shouldMerge := hasMerged || s.isCrowded
	if hasOutside && shouldMerge {
		r.sample = new(key.peers)
		key = merged
	}

	needsRoom := !hasMerged && s.size() >= s.limit
	if needsRoom && !s.dropWeakerThan(r.rank, now) {
		s.reportLoss(r.rank, now)
		return
	}
	s.put(key, r)
}

// put stores a record, or combines it with the existing one. It does not check the limit.
func (s *summary) put(key recordKey, r record) {
	weaker, exists := s.find(key)
	if exists {
		delete(s.byState[weaker.rank], key)
		r.guestEnd = weaker.guestEnd // a connection can stay in the table after its guest has got another address

		// Let r be the record with the stronger state, or the existing one if the states are equal.
		if weaker.rank >= r.rank {
			weaker, r = r, weaker
		}
		// A failed attempt is no evidence that a connection is in use.
		if weaker.rank == r.rank || states[weaker.rank] != api.ConnectionFailed {
			r.lastSeen = max(r.lastSeen, weaker.lastSeen)
		}
		r.firstSeen = min(r.firstSeen, weaker.firstSeen)
	}
	s.byState[r.rank][key] = r
}

// mergeKey returns the key that stands for all outside addresses. It returns false if that is the same key.
func (s *summary) mergeKey(key recordKey) (recordKey, bool) {
	merged := key
	if s.isOutside(key.client) {
		merged.client = choosePlaceholder(key.client)
		merged.mergedClient = true
	}
	if s.isOutside(key.server) {
		merged.server = choosePlaceholder(key.server)
		merged.mergedServer = true
	}
	return merged, merged != key
}

// isOutside reports whether an address is outside the VPC, and so may be merged. It is false for link-local and
// multicast addresses. The server omits their records, so such an address must not become the sample of others.
func (s *summary) isOutside(address netip.Addr) bool {
	return address.IsGlobalUnicast() && !slices.ContainsFunc(s.cidrs, func(cidr netip.Prefix) bool { return cidr.Contains(address) })
}

// choosePlaceholder returns the address that replaces a merged address in a key: 0.0.0.1 or ::1 for a private
// address, and 0.0.0.0 or :: for a public one. So the two kinds stay apart; see
// api.ConnectionEndpoint.ListMergeable.
func choosePlaceholder(address netip.Addr) netip.Addr {
	unspecified := netip.PrefixFrom(address, 0).Masked().Addr()
	if address.IsPrivate() {
		return unspecified.Next()
	}
	return unspecified
}

// makeRoom frees a tenth of the limit or else sets isCrowded, so add calls it rarely. A scan leaves many
// peers or many failed attempts. These go first, so that a service with a few peers keeps their addresses.
func (s *summary) makeRoom() {
	s.mergeOutside(fewPeers)
	if s.isNearLimit() {
		clear(s.byState[rankOf(api.ConnectionFailed)])
	}
	if s.isNearLimit() {
		s.mergeOutside(0)
	}
	s.isCrowded = s.isNearLimit()
}

// mergeOutside merges each group of more than tolerated records that differ only in their outside addresses.
func (s *summary) mergeOutside(tolerated int) {
	groups := map[recordKey][]recordKey{}
	for _, records := range s.byState {
		for key := range records {
			if merged, _ := s.mergeKey(key); merged.mergedClient || merged.mergedServer {
				groups[merged] = append(groups[merged], key)
			}
		}
	}

	for merged, keys := range groups {
		if len(keys) > tolerated {
			s.mergeRecords(merged, keys)
		}
	}
}

func (s *summary) mergeRecords(merged recordKey, keys []recordKey) {
	for _, key := range keys {
		if key != merged {
			r, _ := s.find(key)
			delete(s.byState[r.rank], key)
			if r.sample == nil {
				r.sample = new(key.peers)
			}
			s.put(merged, r)
		}
	}
}

// dropWeakerThan drops one of the weakest records. It returns false if none is weaker than a rank.
func (s *summary) dropWeakerThan(rank int, now time.Time) bool {
	for weaker, records := range s.byState[:rank] {
		for key := range records {
			delete(records, key)
			s.reportLoss(weaker, now)
			return true
		}
	}
	return false
}

// reportLoss notes the gap that the loss of a record with this rank leaves.
func (s *summary) reportLoss(rank int, now time.Time) {
	switch states[rank] {
	case api.ConnectionUnconfirmed:
		s.gaps[api.GapUnansweredDropped] = now
	case api.ConnectionEstablished:
		s.gaps[api.GapFull] = now
	case api.ConnectionFailed: // no plan checks a failed attempt
	}
}

// setLimit changes the limit, and reduces the records to it.
func (s *summary) setLimit(limit int, now time.Time) {
	s.limit = limit
	s.isCrowded = s.isCrowded && s.isNearLimit()
	if s.size() <= limit {
		return
	}

	s.makeRoom()
	for s.size() > limit {
		s.dropWeakerThan(len(states), now)
	}
}

// prune deletes what has expired, the records of deleted ports, and the ports that have left without records.
func (s *summary) prune(now time.Time) {
	oldest := now.Add(-api.ConnectionRetention)
	maps.DeleteFunc(s.gaps, func(_ api.GapReason, until time.Time) bool { return until.Before(oldest) })

	hasRecords := map[*recordedPort]bool{}
	for rank, records := range s.byState {
		kept := map[recordKey]record{} // a map never shrinks
		for key, r := range records {
			if r.lastSeen >= oldest.UnixNano() && s.ports[key.port.portID] == key.port {
				kept[key] = r
				hasRecords[key.port] = true
			}
		}
		s.byState[rank] = kept
	}

	maps.DeleteFunc(s.ports, func(_ portID, port *recordedPort) bool { return port.since.IsZero() && !hasRecords[port] })
	s.isCrowded = s.isCrowded && s.isNearLimit()
}

// describe returns a copy of the summary. Its ports and items are not sorted.
func (s *summary) describe() api.AgentConnections {
	items := map[*recordedPort][]api.AgentConnection{}
	for _, records := range s.byState {
		for key, r := range records {
			items[key.port] = append(items[key.port], describeRecord(key, r))
		}
	}

	result := api.AgentConnections{RecordingSince: s.recordingSince, Ports: []api.AgentPortConnections{}, Gaps: maps.Clone(s.gaps)}
	for _, port := range s.ports {
		described := api.AgentPortConnections{Datapath: port.datapath, Attachment: port.attachment, Since: port.since, Items: items[port]}
		if described.Items == nil {
			described.Items = []api.AgentConnection{}
		}
		result.Ports = append(result.Ports, described)
	}
	return result
}

func describeRecord(key recordKey, r record) api.AgentConnection {
	addresses := key.peers
	if r.sample != nil {
		addresses = *r.sample
	}
	return api.AgentConnection{
		Client:       addresses.client,
		Server:       addresses.server,
		MergedClient: key.mergedClient,
		MergedServer: key.mergedServer,
		Service:      api.Service{Protocol: model.ProtocolOf(key.protocol), Port: key.serverPort, ICMPType: key.icmpType, ICMPCode: key.icmpCode},
		Via:          key.via,
		GuestEnd:     r.guestEnd,
		State:        states[r.rank],
		FirstSeen:    time.Unix(0, r.firstSeen).UTC(),
		LastSeen:     time.Unix(0, r.lastSeen).UTC(),
	}
}

// parseRecord is the inverse of describeRecord.
func parseRecord(port *recordedPort, c api.AgentConnection) (recordKey, record) {
	key := recordKey{
		port:         port,
		peers:        peers{client: c.Client, server: c.Server},
		via:          c.Via,
		serverPort:   c.Port,
		protocol:     c.Protocol.Number(),
		icmpType:     c.ICMPType,
		icmpCode:     c.ICMPCode,
		mergedClient: c.MergedClient,
		mergedServer: c.MergedServer,
	}

	r := record{rank: rankOf(c.State), firstSeen: c.FirstSeen.UnixNano(), lastSeen: c.LastSeen.UnixNano(), guestEnd: c.GuestEnd}
	if c.MergedClient || c.MergedServer {
		r.sample = new(key.peers)
	}
	if c.MergedClient {
		key.client = choosePlaceholder(c.Client)
	}
	if c.MergedServer {
		key.server = choosePlaceholder(c.Server)
	}
	return key, r
}
