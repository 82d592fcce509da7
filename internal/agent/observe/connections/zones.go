package connections

import (
	"context"
	"hash/maphash"
	"maps"
	"strconv"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file keeps one VPC from seeing the connections of another. An entry of the connection tracking table names
// only a zone, and ovn-controller gives each port name a zone. It flushes a zone when it assigns or releases it,
// then changes the flows, and only then publishes the change in the bridge's external_ids. Two things can go
// wrong.
//
// First, a zone can go to another port:
//
//  1. The agent reads from the bridge that zone 7 belongs to a port of the VPC "shop".
//  2. ovn-controller gives zone 7 to a port of "bank", whose guest opens a connection.
//  3. The agent reads that entry, and would record it for "shop".
//
// So an entry counts only if the port held the zone from the start of the previous read until after the entry was
// read (selectStable, addBatch). The previous read matters, because a read also delivers the entries that have
// ended since then.
//
// Second, a port name can go from a tier of "shop" to a tier of "bank", and keep its zone without a flush. The
// entries that exist until ovn-controller has installed the new port may be those of "shop". They are called
// leftovers, and are ignored while they last.

const (
	// leftoverMemory is how long a leftover is remembered after it was last read. A dump can skip an entry.
	leftoverMemory = time.Minute
)

// binding is one stay of a port name on the chassis. It is kept afterwards, until the name has no zone.
// All ports have one, also those that are not recorded.
type binding struct {
	datapath    string
	uuid        string // of the Port_Binding
	datapathKey int
	isLocal     bool
	port        *recordedPort // nil if the port is not local or not recorded
	// leftovers is nil if the zone has no entries of another tier.
	leftovers *leftovers
}

// zoneHolder identifies the user of a zone. If it differs between two reads, the zone may have changed hands.
// ovn-controller releases a zone after its interface or its binding has gone, so these two reveal a change before
// ovn-controller publishes it.
type zoneHolder struct {
	binding       *binding
	interfaceUUID string
}

type zoneHolders map[uint16]zoneHolder

// updateBindings returns the bindings of the local ports, with the field port cleared.
func (r *Recorder) updateBindings(state sbdb.PortState) map[*binding]sbdb.Port {
	local := map[*binding]sbdb.Port{}
	for _, port := range state.Ports {
		if !port.IsLocal {
			continue
		}

		b := r.bindings[port.Name]
		if b == nil || !b.isLocal || b.datapath != port.Datapath {
			b = replaceBinding(b, port.Datapath)
			r.bindings[port.Name] = b
			r.needsRead = true
			r.needsSave = true
		}
		b.uuid = port.UUID
		b.datapathKey = state.DatapathKeys[port.Datapath]
		local[b] = port
	}

	for _, b := range r.bindings {
		_, isLocal := local[b]
		r.needsRead = r.needsRead || isLocal != b.isLocal
		b.isLocal = isLocal
		b.port = nil
	}
	return local
}

// replaceBinding ends a name's previous binding, which may be nil, and returns its successor.
func replaceBinding(previous *binding, datapath string) *binding {
	b := &binding{datapath: datapath, isLocal: true}
	if previous == nil {
		return b
	}

	previous.isLocal = false
	b.leftovers = previous.leftovers
	if previous.datapath != datapath {
		b.leftovers = newLeftovers()
	}
	return b
}

// readHolders returns the holders of the zones, and the bridge. If a port name has no zone, its entries have been
// flushed. readHolders then forgets its leftovers, and also its binding if the port has left.
func (r *Recorder) readHolders(ctx context.Context) (zoneHolders, *vswitchdb.Bridge, error) {
	bridge, err := r.opts.ReadBridge(ctx)
	if err != nil {
		return nil, nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for name, b := range r.bindings {
		if bridge.ExternalIDs[vswitchdb.KeyZonePrefix+name] == "" {
			b.leftovers = nil
			if !b.isLocal && !r.isSuspended {
				delete(r.bindings, name)
			}
		}
	}

	holders := zoneHolders{}
	for _, iface := range bridge.Interfaces {
		name := iface.ExternalIDs[vswitchdb.KeyIfaceID]
		zone, err := strconv.ParseUint(bridge.ExternalIDs[vswitchdb.KeyZonePrefix+name], 10, 16)
		b := r.bindings[name]
		if err != nil || b == nil || !b.isLocal || iface.OFPort <= 0 {
			continue
		}

		// Of several interfaces with one iface-id, always take the same.
		if iface.UUID > holders[uint16(zone)].interfaceUUID {
			holders[uint16(zone)] = zoneHolder{binding: b, interfaceUUID: iface.UUID}
		}
	}
	return holders, bridge, nil
}

// leftovers has the entries of a zone that may be from another tier.
type leftovers struct {
	// lastRead has the time of the last read with each entry, by its hash.
	lastRead map[uint64]time.Time
	// isComplete is set after a read that began when the other tier could add no more entries.
	isComplete bool
}

var leftoverSeed = maphash.MakeSeed()

func newLeftovers() *leftovers { return &leftovers{lastRead: map[uint64]time.Time{}} }

// claim reports whether an entry may be a leftover, and remembers it if so.
func (l *leftovers) claim(entry conntrack.Entry, now time.Time) bool {
	if traffic.HasPorts(entry.Protocol) && entry.Client.Port() == 0 { // it has ended, and cannot be recognized
		return true
	}

	entry.State = "" // the state can change between two reads
	hash := maphash.Comparable(leftoverSeed, entry)
	if _, isKnown := l.lastRead[hash]; l.isComplete && !isKnown {
		return false
	}
	l.lastRead[hash] = now
	return true
}

// findInstalled checks each recorded port whose leftovers are incomplete. The result says whether ovn-controller
// has installed the port's flows, after which the previous tier can add no more entries.
func (r *Recorder) findInstalled(ctx context.Context, holders zoneHolders) (map[*leftovers]bool, error) {
	var waiting []binding
	r.mu.Lock()
	for _, holder := range holders {
		if b := holder.binding; b.port != nil && b.leftovers != nil && !b.leftovers.isComplete {
			waiting = append(waiting, *b)
		}
	}
	r.mu.Unlock()

	installed := map[*leftovers]bool{}
	for _, b := range waiting {
		hasFlows, err := r.opts.HasFlows(ctx, b.uuid, b.datapathKey)
		if err != nil {
			return nil, err
		}
		installed[b.leftovers] = hasFlows
	}
	return installed, nil
}

// updateLeftovers forgets the leftovers that have ended, after a complete read. installed is from before that read.
func (r *Recorder) updateLeftovers(installed map[*leftovers]bool, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range r.bindings {
		l := b.leftovers
		if l == nil || b.port == nil {
			continue
		}

		hasFlows, wasChecked := installed[l]
		l.isComplete = l.isComplete || hasFlows
		if wasChecked && !hasFlows {
			r.needsRead = true // check again soon: until then, all connections of the port count as leftovers
		}

		maps.DeleteFunc(l.lastRead, func(_ uint64, t time.Time) bool { return now.Sub(t) > leftoverMemory })
		if l.isComplete && len(l.lastRead) == 0 {
			b.leftovers = nil
		}
	}
}
