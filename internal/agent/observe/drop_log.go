package observe

import (
	"time"
	"unique"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// logCapacity is the number of events that are kept for each VPC. They take about 100 kB.
const logCapacity = 1000

// OVN limits the logged packets with a meter, and does not report what the meter discards. But it discards packets
// only after it has passed model.LogRate of them in a second. So a log with nearly that many events in a second is
// reported as incomplete. The tolerance covers the delays on the way to the agent.
const (
	rateLimitEvents = model.LogRate * 9 / 10
	rateLimitWindow = time.Second
)

// event is a denied packet, or the end of a time in which packets were missed. It is compact, because a
// hypervisor keeps many.
type event struct {
	time                      int64 // nanoseconds since the Unix epoch
	datapath, attachment, row unique.Handle[string]
	header                    header
	isIngress, isRejected     bool
	isInterruption            bool // only time is set
}

// dropLog is a ring buffer with the latest events of one VPC. Service.recordPacket adds to it, and
// Service.ReadDrops reads it. A client passes the position of its previous result to get only newer events.
//
// Events have consecutive positions. They start at the time of the log's creation in microseconds, so
// that a position from before a restart of the agent is lower than all new ones.
type dropLog struct {
	createdAt time.Time
	events    []event
	count     uint64 // of all events that were added
}

func newDropLog(now time.Time) *dropLog { return &dropLog{createdAt: now} }

func (l *dropLog) add(e event) {
	if len(l.events) < logCapacity {
		l.events = append(l.events, e)
	} else {
		l.events[l.count%logCapacity] = e
	}
	l.count++
}

// addInterruption merges consecutive interruptions, so that a flood in another VPC cannot displace the packets.
func (l *dropLog) addInterruption(end time.Time) {
	if l.count > 0 && l.at(l.count-1).isInterruption {
		l.events[(l.count-1)%logCapacity].time = end.UnixNano()
		return
	}
	l.add(event{time: end.UnixNano(), isInterruption: true})
}

// at returns the event that was added after index others.
func (l *dropLog) at(index uint64) event { return l.events[index%logCapacity] }

// read returns the events after a position, or all for position 0.
func (l *dropLog) read(after uint64) api.AgentDrops {
	start := uint64(l.createdAt.UnixMicro())
	result := api.AgentDrops{Items: []api.AgentDrop{}, Since: l.createdAt.UTC(), Position: start + l.count}
	var interruptedUntil, limitedUntil time.Time

	// Find the index of the first event that the client has not seen.
	var next uint64
	if start <= after && after <= result.Position {
		next = after - start
	} else if after != 0 { // the position is from an earlier log
		interruptedUntil = l.createdAt
	}

	// The ring may have overwritten that event.
	oldest := l.count - uint64(len(l.events))
	if next < oldest {
		result.Lost = append(result.Lost, api.AgentLoss{Reason: api.LossOverflow, Count: oldest - next, Until: l.at(oldest).at()})
		next = oldest
	}

	for i := next; i < l.count; i++ {
		e := l.at(i)
		if e.isInterruption {
			interruptedUntil = e.at()
			continue
		}

		result.Items = append(result.Items, e.describe())
		if i-oldest >= rateLimitEvents && e.at().Sub(l.at(i-rateLimitEvents).at()) <= rateLimitWindow {
			limitedUntil = e.at()
		}
	}

	if !interruptedUntil.IsZero() {
		result.Lost = append(result.Lost, api.AgentLoss{Reason: api.LossInterrupted, Until: interruptedUntil})
	}
	if !limitedUntil.IsZero() {
		result.Lost = append(result.Lost, api.AgentLoss{Reason: api.LossRateLimit, Until: limitedUntil})
	}
	return result
}

func (e event) at() time.Time { return time.Unix(0, e.time).UTC() }

func (e event) describe() api.AgentDrop {
	drop := api.AgentDrop{
		Time:         e.at(),
		Datapath:     e.datapath.Value(),
		Attachment:   e.attachment.Value(),
		Direction:    model.Egress,
		PacketHeader: e.header.describe(),
		Action:       model.Deny,
		Row:          e.row.Value(),
	}

	if e.isIngress {
		drop.Direction = model.Ingress
	}
	if e.isRejected {
		drop.Action = model.Reject
	}
	return drop
}
