// Package connections summarizes the connection tracking table for the VPCs that set spec.logConnections.
//
//	                 bridge                southbound database
//	entry's zone  ---------->  port name  -------------------->  recordedPort  -->  summary of the VPC  -->  file
//
// The package uses these words:
//
//   - An entry is one connection in the table.
//   - A zone is the part of the table that OVN uses for one port. That port is the zone's holder.
//   - A record stands for all connections of a port with the same client, server and service.
//   - A summary has the records of one VPC.
//   - A gap says that connections may be missing from a summary, up to some time.
//
// Read recorder.go first, which follows the ports, and then read.go, summary.go and file.go. Zones and port names
// both pass from one VPC to another. zones.go has the rules that keep their connections apart. Without a recorded
// port on the chassis, the table is not opened.
package connections

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

var (
	errSuspended = errors.New("the agent is not connected to the southbound database")
	errNotRead   = errors.New("the agent has not read the connection tracking table yet")
)

// Options configures a Recorder. All fields are required.
type Options struct {
	// Owner is the installation whose VPCs are recorded.
	Owner string
	// StateDir is the directory of the file. It is created when it is needed.
	StateDir  string
	OpenTable func(datapathType string) (conntrack.Table, error)
	// ReadBridge returns the integration bridge.
	ReadBridge func(context.Context) (*vswitchdb.Bridge, error)
	// HasFlows reports whether ovn-controller has installed a Port_Binding in the datapath with a tunnel key.
	HasFlows   func(ctx context.Context, bindingUUID string, datapathKey int) (bool, error)
	Registerer prometheus.Registerer
	Now        func() time.Time
}

// Recorder records the connections of one installation on one hypervisor. Use NewRecorder to create it,
// and call Load before anything else. It is safe for concurrent use, except for the methods that save.
type Recorder struct {
	opts    Options
	metrics *metrics
	saveErr error // of the last attempt in SaveIfDue

	// readMu is held during a read, and protects these fields. It is locked before mu.
	readMu       sync.Mutex
	table        conntrack.Table // nil while it is not needed
	datapathType string
	holders      zoneHolders // at the start of the last read of the table
	startedAt    time.Time   // of the last read
	restUntil    time.Time   // no read starts before this
	isClosed     bool

	mu          sync.Mutex
	summaries   map[string]*summary // by VPC
	bindings    map[string]*binding // by port name
	isSuspended bool
	// needsRead and needsSave mean that the ports have changed since the last read and the last save.
	needsRead, needsSave bool
	// maxPause is how long after summary.readAt the next read must come to miss nothing.
	maxPause time.Duration
	readErr  error
	savedAt  time.Time
}

// NewRecorder returns a Recorder and registers its metrics. It is suspended until SetPorts is called.
func NewRecorder(opts Options) (*Recorder, error) {
	r := &Recorder{
		opts:        opts,
		summaries:   map[string]*summary{},
		bindings:    map[string]*binding{},
		isSuspended: true,
		maxPause:    shortestLifetime,
	}
	var err error
	r.metrics, err = newMetrics(opts.Registerer, r.countRecords)
	return r, err
}

func (r *Recorder) now() time.Time { return r.opts.Now().UTC() }

// SelectPorts selects the ports that SetPorts needs besides the local ones: one for each recorded tier.
func (r *Recorder) SelectPorts() sbdb.PortSelection {
	return sbdb.PortSelection{{translate.KeyOwner: r.opts.Owner, translate.KeyLogConnections: "true"}}
}

// Suspend stops the recording until the next call of SetPorts. Without the southbound database, the
// Recorder would not notice that a port has gone to another VPC.
func (r *Recorder) Suspend() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isSuspended = true
	r.maxPause = shortestLifetime
	for _, b := range r.bindings {
		b.isLocal = false
	}
	for _, s := range r.summaries {
		s.awaitsRead = true
	}
}

// SetPorts passes the local ports and those of SelectPorts. It deletes the records of the tiers that are not recorded.
func (r *Recorder) SetPorts(state sbdb.PortState) {
	tiers := map[string]recording{} // by the datapath of each recorded tier
	for _, port := range state.Ports {
		if port.ExternalIDs[translate.KeyOwner] == r.opts.Owner && port.ExternalIDs[translate.KeyLogConnections] != "" {
			tiers[port.Datapath] = parseRecording(port.ExternalIDs)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.isSuspended = false

	// Record the local attachments of these tiers.
	local := r.updateBindings(state)
	isLocal := map[*recordedPort]bool{}
	for b, port := range local {
		id, isResource := model.ParseID(port.ExternalIDs[translate.KeyResource])
		if tier, isRecorded := tiers[port.Datapath]; isRecorded && isResource && id.Kind == model.KindAttachment {
			b.port = r.addLocalPort(id, port.Datapath, tier)
			b.port.setAddresses(nbdb.ParseIPs(port.Addresses...), r.now())
			isLocal[b.port] = true
		}
	}

	// Forget the ports that are no longer recorded. A port that has only left the chassis keeps its records.
	now := r.now()
	for _, s := range r.summaries {
		hasChanged := false
		for id, port := range s.ports {
			tier, isRecorded := tiers[id.datapath]
			if !isRecorded || !tier.recordingSince.Equal(s.recordingSince) {
				delete(s.ports, id)
				hasChanged = true
				continue
			}
			s.cidrs = tier.cidrs
			if !isLocal[port] && !port.since.IsZero() {
				port.since = time.Time{}
				hasChanged = true
			}
		}

		if hasChanged {
			s.prune(now)
			r.needsSave = true
		}
	}
	r.shareLimit()
}

// parseRecording reads the external_ids of a recorded tier's port. It ignores invalid values. A wrong time does no
// harm, because the server then rejects the records.
func parseRecording(labels map[string]string) (parsed recording) {
	parsed.recordingSince, _ = time.Parse(time.RFC3339Nano, labels[translate.KeyRecordingSince])
	for text := range strings.SplitSeq(labels[translate.KeyVPCCIDRs], ",") {
		if cidr, err := netip.ParsePrefix(text); err == nil {
			parsed.cidrs = append(parsed.cidrs, cidr)
		}
	}
	return parsed
}

// addLocalPort returns the recordedPort of a local attachment, and starts to record it if it has just arrived.
func (r *Recorder) addLocalPort(attachment model.ID, datapath string, tier recording) *recordedPort {
	// With another recordingSince, the old records are from an earlier recording, or an earlier VPC with this name.
	if s := r.summaries[attachment.VPC]; s == nil || !s.recordingSince.Equal(tier.recordingSince) {
		r.summaries[attachment.VPC] = newSummary()
		r.summaries[attachment.VPC].recording = tier
	}

	s := r.summaries[attachment.VPC]
	port := s.ensurePort(portID{datapath: datapath, attachment: attachment.Name})
	if port.since.IsZero() {
		if !s.hasLocalPorts() {
			s.readAt = r.now()
			s.awaitsRead = true
		}
		port.since = r.now()
		r.needsRead = true
		r.needsSave = true
	}
	return port
}

// shareLimit deletes the empty summaries, and gives each of the others the same share of the total
// limit. So the records of one VPC never displace those of another.
func (r *Recorder) shareLimit() {
	maps.DeleteFunc(r.summaries, func(_ string, s *summary) bool { return len(s.ports) == 0 })
	for _, s := range r.summaries {
		s.setLimit(min(maxVPCRecords, maxRecords/len(r.summaries)), r.now())
	}
}

// Describe returns the records of a VPC. It fails while the VPC's local ports cannot be recorded.
func (r *Recorder) Describe(vpc string) (api.AgentConnections, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	s := r.summaries[vpc]
	switch {
	case r.isSuspended:
		return api.AgentConnections{}, errSuspended
	case s == nil:
		return newSummary().describe(), nil
	case !s.hasLocalPorts(): // the table does not matter
	case r.readErr != nil:
		return api.AgentConnections{}, r.readErr
	case s.awaitsRead:
		return api.AgentConnections{}, errNotRead
	}
	return s.describe(), nil
}

func (r *Recorder) countRecords() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.summaries {
		n += s.size()
	}
	return n
}
