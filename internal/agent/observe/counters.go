package observe

import (
	"cmp"
	"crypto/sha256"
	"hash/maphash"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file turns the counters of OpenFlow flows into those of ACL rows; start with switchCounters. It does no
// I/O. Service.updateCounters passes each dump of the flows to addDump. If the dump has an unknown cookie, it then
// reads the logical flows, and passes them to replaceRows.

const (
	// maxACLPriority is the highest priority of an ACL row (ovn-nb(5)).
	maxACLPriority = 32767
	// learnedPriority is that of the flows that Open vSwitch learns for a load balancer's session affinity, and for a
	// backend that reaches itself (OFP_DEFAULT_PRIORITY). Their cookies belong to no ACL row.
	learnedPriority = 32768
	// missingCookieRetry is the time after which a cookie without a logical flow is looked up once more.
	missingCookieRetry = time.Minute
	// clockTolerance covers the rounding of a flow's age.
	clockTolerance = 100 * time.Millisecond
)

// isACLPriority reports whether a logical or OpenFlow flow with this priority can belong to an ACL row.
func isACLPriority(priority int) bool {
	return translate.ACLPriorityOffset <= priority && priority <= translate.ACLPriorityOffset+maxACLPriority
}

// flowDump has the OpenFlow flows of one switch, as they were at some time between startedAt and endedAt.
type flowDump struct {
	startedAt, endedAt time.Time
	flows              []flowReading
}

// flowReading has the counters of one OpenFlow flow.
type flowReading struct {
	id             uint64 // a hash of the table, the priority and the match
	cookie         uint64
	packets, bytes uint64
	age, idleTime  time.Duration
	mayBeLearned   bool
}

var flowSeed = maphash.MakeSeed()

func (d *flowDump) add(flow openflow.Flow) {
	id := maphash.Comparable(flowSeed, [3]uint64{uint64(flow.Table), uint64(flow.Priority), maphash.Bytes(flowSeed, flow.Match)})
	d.flows = append(d.flows, flowReading{
		id: id, cookie: flow.Cookie, packets: flow.Packets, bytes: flow.Bytes, age: flow.Age, idleTime: flow.IdleTime,
		mayBeLearned: flow.Priority == learnedPriority,
	})
}

// switchCounters accumulates the counters of the ACL rows of one switch. The zero value is ready for use.
// It is safe for concurrent use.
//
//	OpenFlow flow --cookie--> logical flow --direction, priority and match--> ACL row
//
// OVN replaces the flows of a row when a rule is inserted before it, and when ovn-controller restarts.
// The new flows count from zero, so the row keeps the sum of the differences between the dumps.
//
// The cookie of an OpenFlow flow is the start of the UUID of its logical flow. A logical flow names an ACL row in
// external_ids:stage-hint, but that is of no use: ovn-northd merges the identical flows of different switches, so
// the hint may name a row of another VPC.
type switchCounters struct {
	mu      sync.Mutex
	rows    []*rowCounters // highest priority first
	cookies map[uint64]cookieOwner

	// counted has the last reading of each flow with packets, by its ID.
	counted map[uint64]countedFlow
	// latest is the newest dump. isComplete says whether all its cookies are known, so that it has been counted.
	latest     *flowDump
	isComplete bool

	// rowsAt is the time of the dump that caused the last call of replaceRows.
	rowsAt time.Time
	// lostUntil is the time up to which hits are missing. A row for the members of a security group also counts hits
	// for a rule of the tier's ACL. If that row is deleted, the rule remains but loses those hits. lostUntil is then
	// the row's last hit.
	lostUntil time.Time
}

// rowCounters has the counters of one ACL row.
type rowCounters struct {
	api.AgentRowHits
	// signature is a digest of the row's logical flows. It does not depend on their priority or on logging.
	signature    [sha256.Size]byte
	hasPortGroup bool
}

// cookieOwner says what the flows with a cookie count.
type cookieOwner struct {
	row              *rowCounters // nil if the flows belong to no ACL row
	countsConnection bool
	// isMissing is true if no logical flow has the cookie.
	isMissing bool
	// retryAt is set after the first such result, because the database may have been behind the bridge.
	retryAt time.Time
}

// isDue reports whether a missing cookie must be looked up again.
func (o cookieOwner) isDue(dump *flowDump) bool {
	return !o.retryAt.IsZero() && dump.startedAt.After(o.retryAt)
}

// countedFlow is a reading that has been added to a row.
type countedFlow struct {
	flowReading
	addedBy time.Time // the flow was added to the bridge no later than this
}

// isCompleteAt reports whether all packets up to a time have been counted.
func (c *switchCounters) isCompleteAt(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isComplete && c.latest.startedAt.After(t)
}

// addDump counts a dump. If that has unknown cookies, it returns false and leaves the counting to replaceRows.
func (c *switchCounters) addDump(dump *flowDump) (isComplete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A dump that overlaps the latest one may be older. Its lower counts would look like those of new flows.
	if c.latest == nil || !dump.startedAt.Before(c.latest.endedAt) {
		c.latest = dump
		c.countLatest()
	}
	return c.isComplete
}

// countLatest adds the new packets of the latest dump to the rows, if all its cookies are known. It does not count
// a packet twice if it is called again.
func (c *switchCounters) countLatest() {
	dump := c.latest
	c.isComplete = !slices.ContainsFunc(dump.flows, func(flow flowReading) bool {
		owner, isKnown := c.cookies[flow.cookie]
		return !isKnown || owner.isDue(dump)
	})
	if !c.isComplete { // the rules have changed, so a known cookie may belong to another row too
		return
	}

	counted := map[uint64]countedFlow{}
	for _, flow := range dump.flows {
		owner := c.cookies[flow.cookie]
		previous, wasCounted := c.counted[flow.id]
		if owner.row != nil && flow.packets > 0 {
			owner.addFlow(flow, previous.subtrahend(flow, dump), dump)
			counted[flow.id] = countedFlow{flowReading: flow, addedBy: dump.endedAt.Add(-flow.age)}
		} else if wasCounted && flow.packets > 0 {
			// The flow has no row at present. Keep its reading, in case it gets one again.
			counted[flow.id] = previous
		}
	}
	c.counted = counted
}

// subtrahend returns the part of a later reading that has already been counted. If f had 10 packets and later has
// 15, that is f, and 5 packets are new. But if the flow has started again from zero in between, all 15 are new,
// and the result is empty.
func (f countedFlow) subtrahend(later flowReading, dump *flowDump) flowReading {
	wasAddedAgain := dump.startedAt.Add(-later.age).After(f.addedBy.Add(clockTolerance))
	// To change a cookie, ovn-controller either deletes the flow or overwrites it. Both reset the age, but
	// overwriting keeps the counters. If both are possible, assume overwriting: that can lose packets, but cannot
	// count any twice. It is ruled out if the new flow has had a packet and still shows the old count.
	hidesNewPacket := later.idleTime <= later.age && later.packets == f.packets
	wasDeleted := wasAddedAgain && (later.cookie == f.cookie || hidesNewPacket)
	if wasDeleted || later.packets < f.packets || later.bytes < f.bytes {
		return flowReading{}
	}
	return f.flowReading
}

// addFlow adds the difference between a reading and its counted part to the row.
func (o cookieOwner) addFlow(flow, counted flowReading, dump *flowDump) {
	packets := flow.packets - counted.packets
	if packets == 0 {
		return
	}

	o.row.Packets += packets
	o.row.Bytes += flow.bytes - counted.bytes
	if o.countsConnection {
		o.row.Connections += packets
	}

	if addedAt := dump.startedAt.Add(-flow.age); counted.packets == 0 && addedAt.Before(o.row.Since) {
		o.row.Since = addedAt.UTC()
	}
	if lastHit := dump.startedAt.Add(-flow.idleTime); lastHit.After(o.row.LastHit) {
		o.row.LastHit = lastHit.UTC()
	}
}

// replaceRows derives the rows from all logical flows of the switch that have the priority of an ACL
// row. They must have been read after addDump(dump). A row inherits the counters of an earlier one with its signature.
func (c *switchCounters) replaceRows(flows []sbdb.LogicalFlow, dump *flowDump) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if dump.startedAt.Before(c.rowsAt) { // a concurrent update has been faster
		return
	}
	c.rowsAt = dump.startedAt

	// Set the old rows aside, so that the new rows can take over their counters.
	earlier := map[[sha256.Size]byte][]*rowCounters{}
	for _, row := range c.rows {
		earlier[row.signature] = append(earlier[row.signature], row)
	}

	// Group the logical flows by row. Their cookies are now known, even those that belong to no row.
	c.rows = nil
	c.cookies = c.assumeCookiesMissing(dump)
	byRow := map[api.ACLRowID][]aclFlow{}
	for _, flow := range flows {
		c.cookies[cookieOf(flow.UUID)] = cookieOwner{}
		if parsed, ok := parseACLFlow(flow); ok {
			byRow[parsed.row] = append(byRow[parsed.row], parsed)
		}
	}

	// Of several equal rows, the first gets all packets. So they are paired in the order of their priorities.
	for _, id := range slices.SortedFunc(maps.Keys(byRow), compareRowIDs) {
		row := &rowCounters{AgentRowHits: api.AgentRowHits{Since: dump.startedAt.UTC()}, signature: computeSignature(id, byRow[id])}
		if same := earlier[row.signature]; len(same) > 0 {
			row = same[0]
			earlier[row.signature] = same[1:]
		}

		row.ACLRowID = id
		row.hasPortGroup = byRow[id][0].hasPortGroup
		c.rows = append(c.rows, row)
		for _, flow := range byRow[id] {
			c.cookies[flow.cookie] = cookieOwner{row: row, countsConnection: strings.Contains(flow.conditions, newConnectionHint)}
		}
	}

	// The old rows that nobody has taken over were deleted.
	for _, row := range slices.Concat(slices.Collect(maps.Values(earlier))...) {
		if row.hasPortGroup && row.LastHit.After(c.lostUntil) {
			c.lostUntil = row.LastHit
		}
	}
	c.countLatest()
}

// assumeCookiesMissing returns the owners that the cookies of a dump get if no logical flow has them.
func (c *switchCounters) assumeCookiesMissing(dump *flowDump) map[uint64]cookieOwner {
	cookies := map[uint64]cookieOwner{}
	for _, flow := range dump.flows {
		cookies[flow.cookie] = cookieOwner{isMissing: true, retryAt: dump.endedAt.Add(missingCookieRetry)}
		if c.cookies[flow.cookie].isDue(dump) { // each lookup makes the server scan a large table
			cookies[flow.cookie] = cookieOwner{isMissing: true}
		}
	}
	return cookies
}

func compareRowIDs(a, b api.ACLRowID) int {
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Direction, b.Direction), cmp.Compare(a.Match, b.Match))
}

// describe returns the counters of a switch at which a guest has last arrived at the given time.
func (c *switchCounters) describe(datapath string, lastArrival time.Time) api.AgentSwitchHits {
	hits := api.AgentSwitchHits{Datapath: datapath, Rows: c.listRows(), CompleteSince: lastArrival.UTC()}

	c.mu.Lock()
	defer c.mu.Unlock()
	isMissing := func(flow flowReading) bool { return c.cookies[flow.cookie].isMissing && !flow.mayBeLearned }
	hits.HasOldFlows = c.latest != nil && slices.ContainsFunc(c.latest.flows, isMissing)
	if c.lostUntil.After(lastArrival) {
		hits.CompleteSince = c.lostUntil
	}
	return hits
}

func (c *switchCounters) hasHits() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.rows, func(row *rowCounters) bool { return row.Packets > 0 })
}

func (c *switchCounters) listRows() []api.AgentRowHits {
	c.mu.Lock()
	defer c.mu.Unlock()
	rows := make([]api.AgentRowHits, len(c.rows))
	for i, row := range c.rows {
		rows[i] = row.AgentRowHits
	}
	return rows
}

// newConnectionHint is the condition of the flow for packets that open a connection (ovn-northd(8), "from-lport ACL Hints").
const newConnectionHint = "reg0[7] == 1"

// aclFlow is one of the logical flows of an ACL row.
type aclFlow struct {
	cookie       uint64
	row          api.ACLRowID
	hasPortGroup bool
	conditions   string // that ovn-northd has added to the row's match
	actions      string // without the name and the label of a row that logs, which change with its number
}

var (
	// The stages that apply rules. The stages pre_acl see the packets of stateless rows a second time.
	stagePattern      = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^ls_(in|out)_acl(_after_lb)?(_eval)?$`) })
	conditionsPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(\(*reg\d+\[[\d.]+\] == \d+\)? && )*`) })
	logPattern        = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(log\([^)]*\)|reg\d+ = \d+); ?`) })
)

// parseACLFlow returns false for a flow of another stage.
func parseACLFlow(flow sbdb.LogicalFlow) (aclFlow, bool) {
	if !stagePattern().MatchString(flow.Stage) {
		return aclFlow{}, false
	}

	direction := nbdb.ACLDirectionToLport
	if strings.HasPrefix(flow.Stage, "ls_in_") {
		direction = nbdb.ACLDirectionFromLport
	}
	conditions := conditionsPattern().FindString(flow.Match)
	return aclFlow{
		cookie:       cookieOf(flow.UUID),
		row:          api.NewACLRowID(direction, flow.Priority-translate.ACLPriorityOffset, flow.Match[len(conditions):]),
		hasPortGroup: strings.Contains(flow.Match, "@"),
		conditions:   conditions,
		actions:      logPattern().ReplaceAllString(flow.Actions, ""),
	}, true
}

// cookieOf returns the cookie of the OpenFlow flows of a southbound row, such as a logical flow.
func cookieOf(uuid string) uint64 {
	first, _, _ := strings.Cut(uuid, "-")
	cookie, _ := strconv.ParseUint(first, 16, 32)
	return cookie
}

func computeSignature(id api.ACLRowID, flows []aclFlow) [sha256.Size]byte {
	var lines []string
	for _, flow := range flows {
		lines = append(lines, strings.Join([]string{id.Direction, flow.conditions, id.Match, flow.actions}, "\t"))
	}
	slices.Sort(lines)
	return sha256.Sum256([]byte(strings.Join(lines, "\n")))
}
