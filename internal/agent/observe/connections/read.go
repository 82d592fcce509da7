package connections

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file reads the connection tracking table for a Recorder. Poll and Refresh decide when. A read has these
// steps:
//
//	startRead    selects the VPCs that have a recorded port on this chassis
//	readTable    finds out which port holds each zone, and reads the entries of these zones
//	addBatch     checks that no zone has gone to another port meanwhile, and records the entries
//	finishRead   notes a gap in the VPCs that may have missed connections
//
// A zone is the part of the table that belongs to one port, its holder. A binding is one stay of a port name on
// this chassis. If the name moves to another tier and keeps its zone, the zone may still have entries of the old
// tier. These leftovers must not be recorded for the new one. The top of zones.go explains the checks.
//
// r.now() is r.opts.Now() in UTC, for the times in summaries. Scheduling uses r.opts.Now() itself, because the
// conversion drops the monotonic clock reading.

const (
	// pollInterval is the time between two reads without a request.
	pollInterval = 10 * time.Second
	// maxAge is how long a read serves requests. It is short, so that a command sees the connection that the previous one has made.
	maxAge = 100 * time.Millisecond
	// retryDelay follows a failed read. A slow one also waits for as long as it has taken.
	retryDelay = time.Second
	// restPerEntry and restPerInterface space the reads by their size, whoever asks for them. They keep the
	// agent and ovs-vswitchd each below 10% of a core. A table with 100,000 entries is read every 10 seconds.
	restPerEntry     = 100 * time.Microsecond
	restPerInterface = 2 * time.Millisecond
	// shortestLifetime and userspaceLifetime are the values of Recorder.maxPause: after a pause of that length
	// between two reads, a connection may have come and gone unseen, so finishRead notes a gap.
	//
	// shortestLifetime applies to the first read after a start or a suspension. The kernel forgets a connection
	// that was reset after that time. Later reads find the table open, and the kernel then reports the entries that
	// end. Only a userspace datapath can still lose an entry, after userspaceLifetime.
	shortestLifetime  = 10 * time.Second
	userspaceLifetime = 30 * time.Second
	// batchSize limits the entries that wait for the check of their zones.
	batchSize = 25_000
)

// Poll reads the table if that is due. Call it about once a second. It returns the error of the last read.
func (r *Recorder) Poll(ctx context.Context) error {
	r.readIfOlder(ctx, pollInterval)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readErr
}

// Refresh reads the table for a request about a VPC, unless the last read is recent for the size of the table.
func (r *Recorder) Refresh(ctx context.Context, vpc string) {
	if r.isRecording(vpc) {
		r.readIfOlder(ctx, maxAge)
	}
}

func (r *Recorder) isRecording(vpc string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.summaries[vpc] != nil && r.summaries[vpc].hasLocalPorts()
}

func (r *Recorder) readIfOlder(ctx context.Context, age time.Duration) {
	r.readMu.Lock()
	defer r.readMu.Unlock()

	r.mu.Lock()
	isDue := r.needsRead || r.opts.Now().Sub(r.startedAt) >= age
	r.mu.Unlock()
	if isDue && !r.isClosed && !r.opts.Now().Before(r.restUntil) {
		r.read(ctx)
	}
}

// read adds the entries of the table to the summaries, and keeps track of the gaps. The caller holds readMu.
func (r *Recorder) read(ctx context.Context) {
	summaries, needsBridge := r.startRead()
	err := errors.New("internal error") // stays after a panic
	defer func() { r.finishRead(summaries, err) }()

	switch {
	case len(summaries) > 0:
		err = r.readTable(ctx)
	case needsBridge:
		r.closeTable()
		_, _, err = r.readHolders(ctx)
	default:
		r.closeTable()
		err = nil
	}
}

// startRead returns the summaries that need the table. needsBridge is true if a binding has left the chassis or
// has leftovers. The bridge must then be read even without a summary, so that readHolders can forget these once
// their zone is released.
func (r *Recorder) startRead() (summaries []*summary, needsBridge bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.needsRead = false
	r.startedAt = r.opts.Now()
	r.restUntil = r.startedAt
	if r.isSuspended {
		return nil, false
	}

	for _, s := range r.summaries {
		if s.hasLocalPorts() {
			summaries = append(summaries, s)
		}
	}
	for _, b := range r.bindings {
		needsBridge = needsBridge || !b.isLocal || b.leftovers != nil
	}
	return summaries, needsBridge
}

// finishRead takes the result of a read for some summaries.
func (r *Recorder) finishRead(summaries []*summary, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := r.now()
	if err != nil {
		r.metrics.failures.Inc()
	}

	// After an overrun, only some entries are missing. After any other error, open the table again and retry.
	if err != nil && !errors.Is(err, conntrack.ErrOverrun) {
		r.readErr = fmt.Errorf("the agent cannot record connections: %w", err)
		r.needsRead = true
		r.restUntil = r.opts.Now().Add(retryDelay + r.opts.Now().Sub(r.startedAt))
		r.closeTable()
		for _, s := range summaries {
			s.readAt = time.Time{}
			s.gaps[api.GapInterrupted] = now
		}
		return
	}

	r.readErr = nil
	if r.isSuspended { // the entries were discarded
		return
	}

	for _, s := range summaries {
		if err != nil || r.startedAt.Sub(s.readAt) >= r.maxPause {
			s.gaps[api.GapInterrupted] = now
		}
		s.readAt = r.startedAt.UTC()
		s.awaitsRead = false
	}

	// From now on the kernel reports the entries that end between reads, so a longer pause is safe.
	r.maxPause = userspaceLifetime
}

func (r *Recorder) closeTable() {
	if r.table != nil {
		r.table.Close()
		r.table = nil
	}
}

// readTable reads the table once, or twice if a recorded port has just got its zone. The first read then ignores
// that zone, because it also delivers the ended connections of the zone's previous holder.
func (r *Recorder) readTable(ctx context.Context) error {
	var overrun error
	for range 2 {
		holders, bridge, err := r.readHolders(ctx)
		if err != nil {
			return err
		}

		if r.table == nil || r.datapathType != bridge.Datapath {
			r.closeTable()
			if r.table, err = r.opts.OpenTable(bridge.Datapath); err != nil {
				return err
			}
			r.datapathType = bridge.Datapath
			r.holders = holders
		}

		stable, hasNewZones := r.selectStable(holders)
		r.holders = holders

		// Once ovn-controller has installed the flows of a moved port, its old tier can add no more leftovers.
		// Ask before reading: only a read that starts after that moment sees them all.
		installed, err := r.findInstalled(ctx, stable)
		if err != nil {
			return err
		}

		if err := r.readZones(ctx, stable); errors.Is(err, conntrack.ErrOverrun) {
			overrun = err
		} else if err != nil {
			return err
		}
		r.updateLeftovers(installed, r.startedAt)

		if !hasNewZones {
			break
		}
	}
	return overrun
}

// selectStable returns the zones of recorded ports that had the same holder at the previous read.
func (r *Recorder) selectStable(holders zoneHolders) (stable zoneHolders, hasOthers bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	stable = zoneHolders{}
	for zone, holder := range holders {
		switch {
		case holder.binding.port == nil: // not recorded
		case holder == r.holders[zone]:
			stable[zone] = holder
		default:
			hasOthers = true
		}
	}
	return stable, hasOthers
}

// readZones records the entries of some zones.
func (r *Recorder) readZones(ctx context.Context, zones zoneHolders) error {
	var batch []conntrack.Entry
	var batchErr error
	err := r.table.Read(ctx, func(entry conntrack.Entry) {
		r.restUntil = r.restUntil.Add(restPerEntry)
		if _, isWanted := zones[entry.Zone]; !isWanted || batchErr != nil {
			return
		}
		batch = append(batch, entry)
		if len(batch) == batchSize {
			batchErr = r.addBatch(ctx, zones, batch)
			batch = batch[:0]
		}
	})

	if batchErr == nil {
		batchErr = r.addBatch(ctx, zones, batch)
	}
	if batchErr != nil {
		return batchErr
	}
	return err
}

// addBatch records the entries whose zones still have the expected holders.
//
// It deletes the zones that have changed hands from expected, so that the rest of this read skips them, and from
// r.holders, so that the next read treats them as new. It also extends r.restUntil, to pay for reading the bridge.
func (r *Recorder) addBatch(ctx context.Context, expected zoneHolders, batch []conntrack.Entry) error {
	holders, bridge, err := r.readHolders(ctx)
	if err != nil {
		return err
	}
	r.restUntil = r.restUntil.Add(time.Duration(len(bridge.Interfaces)) * restPerInterface)

	r.mu.Lock()
	defer r.mu.Unlock()
	// If a zone has changed hands during the read, its entries could belong to either port.
	for zone, holder := range r.holders {
		if holders[zone] != holder {
			delete(r.holders, zone)
			delete(expected, zone)
		}
	}

	now := r.now()
	for _, entry := range batch {
		b := expected[entry.Zone].binding
		if b == nil || !b.isLocal || b.port == nil {
			continue
		}

		// claim reports whether the entry may be a leftover, and if so remembers it for later reads.
		if b.leftovers != nil && b.leftovers.claim(entry, now) {
			b.port.summary.gaps[api.GapInterrupted] = now // it may be the port's own connection
			continue
		}

		key := recordKey{
			port:       b.port,
			peers:      peers{client: entry.Client.Addr(), server: entry.Server.Addr()},
			serverPort: entry.Server.Port(),
			protocol:   entry.Protocol,
			icmpType:   entry.ICMPType,
			icmpCode:   entry.ICMPCode,
		}
		if entry.Destination != entry.Server {
			key.via = entry.Destination
		}
		seen := record{rank: rankOf(entry.State), firstSeen: now.UnixNano(), lastSeen: now.UnixNano(), guestEnd: b.port.findEnd(key.peers, now)}
		b.port.summary.add(key, seen, now)
	}
	return nil
}
