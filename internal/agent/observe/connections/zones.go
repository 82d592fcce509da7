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

// ovn-controller gives each port name a zone. It flushes a zone when it assigns or releases it, then changes
// the flows, and only then publishes the change in the bridge's external_ids. Two rules follow:
//
//  1. An entry belongs to a port only if the port held the zone from the start of the previous read until
//     after the entry was read. The previous read matters because of the entries that have ended since.
//  2. A name that goes to another tier may keep its zone without a flush. The entries that exist until
//     ovn-controller has installed the new port are then leftovers, and are ignored while they last.

const (
	zoneKeyPrefix = "ct-zone-"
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

// zoneHolder changes when a zone may have changed hands. It includes the interface and the binding,
// because their removal is a cause of that, and so is visible before ovn-controller publishes anything.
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

// readHolders returns the holders of the zones, and the bridge. It forgets the past of the names without a zone.
func (r *Recorder) readHolders(ctx context.Context) (zoneHolders, *vswitchdb.Bridge, error) {
	bridge, err := r.opts.ReadBridge(ctx)
	if err != nil {
		return nil, nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, b := range r.bindings {
		if bridge.ExternalIDs[zoneKeyPrefix+name] == "" {
			b.leftovers = nil
			if !b.isLocal && !r.isSuspended {
				delete(r.bindings, name)
			}
		}
	}
	holders := zoneHolders{}
	for _, iface := range bridge.Interfaces {
		name := iface.ExternalIDs[vswitchdb.KeyIfaceID]
		zone, err := strconv.ParseUint(bridge.ExternalIDs[zoneKeyPrefix+name], 10, 16)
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
	entry.State = ""
	hash := maphash.Comparable(leftoverSeed, entry)
	if _, isKnown := l.lastRead[hash]; l.isComplete && !isKnown {
		return false
	}
	l.lastRead[hash] = now
	return true
}

// findInstalled returns the incomplete leftovers of the recorded ports that ovn-controller has installed.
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
		r.needsRead = r.needsRead || (wasChecked && !hasFlows)
		maps.DeleteFunc(l.lastRead, func(_ uint64, t time.Time) bool { return now.Sub(t) > leftoverMemory })
		if l.isComplete && len(l.lastRead) == 0 {
			b.leftovers = nil
		}
	}
}
