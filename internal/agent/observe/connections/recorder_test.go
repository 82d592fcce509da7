package connections

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// host is a hypervisor with a fake clock, table, bridge and southbound database. Each VPC has one tier,
// whose datapath has the VPC's name, and the CIDR 10.0.0.0/8.
type host struct {
	*Recorder
	t     *testing.T
	owner string
	dir   string
	clock time.Time

	recorded   map[string]bool   // by VPC
	since      time.Time         // of all recordings
	ports      map[string]string // the VPC of each local port, whose attachment has the port's name
	zones      map[string]int    // by port
	interfaces map[string]string // the UUID, by port
	hasNoFlows bool

	present, ended []conntrack.Entry
	tableErr       error
	duringRead     func()
	reads          int
	isOpen         bool
}

// newHost returns a host that records the VPCs shop and twin. The port web of shop has the zone 1.
func newHost(t *testing.T) *host {
	h := &host{
		t: t, owner: "default", dir: filepath.Join(t.TempDir(), "state"), clock: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC),
		recorded: map[string]bool{"shop": true, "twin": true},
		ports:    map[string]string{}, zones: map[string]int{}, interfaces: map[string]string{},
	}
	require.NoError(t, h.start())
	h.plug("shop", "web", 1)
	return h
}

// start replaces the Recorder, as a crash would. It returns the result of Load.
func (h *host) start() error {
	var err error
	h.Recorder, err = NewRecorder(Options{
		Owner: h.owner, StateDir: h.dir, Registerer: prometheus.NewRegistry(),
		Now:        func() time.Time { return h.clock },
		HasFlows:   func(context.Context, string, int) (bool, error) { return !h.hasNoFlows, nil },
		ReadBridge: h.readBridge,
		OpenTable: func(string) (conntrack.Table, error) {
			h.isOpen = true
			h.ended = nil
			return fakeTable{h}, nil
		},
	})
	require.NoError(h.t, err)
	return h.Load()
}

// restart stops the Recorder cleanly, and starts another after a pause.
func (h *host) restart(pause time.Duration, meanwhile func()) {
	require.NoError(h.t, h.Close(h.t.Context()))
	meanwhile()
	h.clock = h.clock.Add(pause)
	require.NoError(h.t, h.start())
	h.sync()
	h.pollAfter(0)
}

type fakeTable struct{ *host }

func (f fakeTable) Close() { f.isOpen = false }

func (f fakeTable) Read(_ context.Context, visit func(conntrack.Entry)) error {
	f.reads++
	if f.duringRead != nil {
		f.duringRead()
		f.duringRead = nil
	}
	for _, entry := range f.present {
		visit(entry)
	}
	for _, entry := range f.ended {
		entry.Client = netip.AddrPortFrom(entry.Client.Addr(), 0)
		visit(entry)
	}
	f.ended = nil
	return f.tableErr
}

func (h *host) readBridge(context.Context) (*vswitchdb.Bridge, error) {
	bridge := &vswitchdb.Bridge{ExternalIDs: map[string]string{}}
	for name, zone := range h.zones {
		bridge.ExternalIDs["ct-zone-"+name] = strconv.Itoa(zone)
	}
	for name, uuid := range h.interfaces {
		bridge.Interfaces = append(bridge.Interfaces, vswitchdb.Interface{UUID: uuid, OFPort: 1, ExternalIDs: map[string]string{vswitchdb.KeyIfaceID: name}})
	}
	return bridge, nil
}

// sync passes the southbound database to the Recorder.
func (h *host) sync() {
	var state sbdb.PortState
	for vpc := range h.recorded {
		state.Ports = append(state.Ports, sbdb.Port{Name: vpc + "-router", Datapath: vpc, ExternalIDs: map[string]string{
			translate.KeyOwner: h.owner, translate.KeyLogConnections: "true", translate.KeyVPCCIDRs: "10.0.0.0/8,fd00::/48",
			translate.KeyRecordingSince: h.since.Format(time.RFC3339Nano),
		}})
	}
	for name, vpc := range h.ports {
		state.Ports = append(state.Ports, sbdb.Port{Name: name, Datapath: vpc, IsLocal: true, ExternalIDs: map[string]string{
			translate.KeyOwner: h.owner, translate.KeyResource: model.ID{Kind: model.KindAttachment, VPC: vpc, Name: name}.String(),
		}})
	}
	h.SetPorts(state)
}

func (h *host) plug(vpc, name string, zone int) {
	h.ports[name] = vpc
	h.zones[name] = zone
	h.interfaces[name] = name
	h.sync()
}

func (h *host) unplug(name string) {
	delete(h.ports, name)
	delete(h.zones, name)
	delete(h.interfaces, name)
	h.sync()
}

func (h *host) pollAfter(pause time.Duration) {
	h.t.Helper()
	h.clock = h.clock.Add(pause)
	require.NoError(h.t, h.Poll(h.t.Context()))
}

// poll reads a table that has exactly these entries.
func (h *host) poll(entries ...conntrack.Entry) {
	h.t.Helper()
	h.present = entries
	h.pollAfter(pollInterval)
}

func (h *host) describe(vpc string) api.AgentConnections {
	h.t.Helper()
	result, err := h.Describe(vpc)
	require.NoError(h.t, err)
	return result
}

// requirePorts compares the server ports of all records of a VPC.
func (h *host) requirePorts(vpc string, want ...int) {
	h.t.Helper()
	var got []int
	for _, port := range h.describe(vpc).Ports {
		for _, c := range port.Items {
			got = append(got, int(c.Port))
		}
	}
	require.ElementsMatch(h.t, want, got, vpc)
}

func (h *host) listGaps(vpc string) []api.GapReason {
	return slices.Sorted(maps.Keys(h.describe(vpc).Gaps))
}

func (h *host) listFiles() []string {
	files, err := filepath.Glob(filepath.Join(h.dir, "*"))
	require.NoError(h.t, err)
	return files
}

// tcp returns an established connection inside a VPC.
func tcp(zone, port uint16) conntrack.Entry {
	server := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.2"), port)
	return conntrack.Entry{
		Zone: zone, Protocol: 6, Client: netip.MustParseAddrPort("10.0.0.1:40000"), Server: server, Destination: server,
		State: api.ConnectionEstablished,
	}
}

func withState(entry conntrack.Entry, state api.ConnectionState) conntrack.Entry {
	entry.State = state
	return entry
}

func TestRecordsKeepTheStrongestState(t *testing.T) {
	h := newHost(t)
	since := h.clock
	balanced := tcp(1, 80)
	balanced.Destination = netip.MustParseAddrPort("10.0.0.9:8080")
	h.poll(withState(tcp(1, 80), api.ConnectionFailed))
	h.poll(tcp(1, 80), balanced, tcp(7, 22))
	h.poll(withState(tcp(1, 80), api.ConnectionFailed), withState(balanced, api.ConnectionUnconfirmed))

	direct := api.AgentConnection{
		Client: balanced.Client.Addr(), Server: balanced.Server.Addr(), Service: api.Service{Protocol: model.ProtoTCP, Port: 80},
		State: api.ConnectionEstablished, FirstSeen: since.Add(pollInterval), LastSeen: since.Add(2 * pollInterval),
	}
	via := direct
	via.Via = balanced.Destination
	via.FirstSeen = since.Add(2 * pollInterval)
	via.LastSeen = h.clock
	ports := h.describe("shop").Ports
	require.Len(t, ports, 1)
	require.Equal(t, since, ports[0].Since)
	require.ElementsMatch(t, []api.AgentConnection{direct, via}, ports[0].Items)
}

func TestOnlyRecordedVPCsNeedTheTableAndTheFile(t *testing.T) {
	h := newHost(t)
	delete(h.recorded, "shop")
	h.sync()
	h.poll(tcp(1, 80))
	require.NoError(t, h.SaveIfDue())
	require.Zero(t, h.reads)
	require.NoDirExists(t, h.dir)

	h.recorded["shop"] = true
	h.sync()
	_, err := h.Describe("shop")
	require.ErrorIs(t, err, errNotRead)
	h.pollAfter(time.Second)
	h.requirePorts("shop", 80) // a connection from before
	require.Empty(t, h.listGaps("shop"))
	require.NoError(t, h.SaveIfDue())
	info, err := os.Stat(filepath.Join(h.dir, "connections.json"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	delete(h.recorded, "shop")
	h.sync()
	h.poll()
	require.NoError(t, h.SaveIfDue())
	require.Empty(t, h.describe("shop").Ports)
	require.Empty(t, h.listFiles())
	require.False(t, h.isOpen)
}

func TestRecordsOfADepartedPortStayUntilTheyExpire(t *testing.T) {
	h := newHost(t)
	h.plug("shop", "idle", 2)
	h.poll(tcp(1, 80))
	require.Len(t, h.describe("shop").Ports, 2)
	h.unplug("web")
	h.unplug("idle")
	h.clock = h.clock.Add(api.ConnectionRetention)
	require.NoError(t, h.SaveIfDue())
	require.Len(t, h.describe("shop").Ports, 1)
	require.Zero(t, h.describe("shop").Ports[0].Since)
	h.requirePorts("shop", 80)

	h.clock = h.clock.Add(saveInterval)
	require.NoError(t, h.SaveIfDue())
	require.Empty(t, h.describe("shop").Ports)
	require.Empty(t, h.listFiles())
}

func TestRequestsAreSpacedByTheSizeOfTheTable(t *testing.T) {
	for entries, wantReads := range map[int]int{10: 100, 100_000: 1} {
		h := newHost(t)
		h.present = slices.Repeat([]conntrack.Entry{tcp(0, 80)}, entries)
		for range 200 {
			h.Refresh(t.Context(), "shop")
			h.clock = h.clock.Add(50 * time.Millisecond)
		}
		require.Equal(t, wantReads, h.reads, entries)
	}
}

func TestZoneThatChangesHandsMixesNoVPCs(t *testing.T) {
	giveZoneToTwin := func(h *host) {
		h.unplug("web")
		h.plug("twin", "other", 1)
	}
	for name, change := range map[string]func(h *host){
		"between two reads": func(h *host) {
			giveZoneToTwin(h)
			h.ended = []conntrack.Entry{tcp(1, 81)}
		},
		"during a read": func(h *host) { h.duringRead = func() { giveZoneToTwin(h) } },
		"the interface is gone before the zone is published": func(h *host) {
			delete(h.interfaces, "web")
			h.poll(tcp(1, 443))
			giveZoneToTwin(h)
		},
		"the port is gone before the zone is published": func(h *host) {
			delete(h.ports, "web")
			h.sync()
			h.poll(tcp(1, 443))
			giveZoneToTwin(h)
		},
		"there and back between two reads": func(h *host) {
			h.interfaces["web"] = "new"
			h.ended = []conntrack.Entry{tcp(1, 443)}
			h.poll()
			giveZoneToTwin(h)
		},
		"while the database is unreachable": func(h *host) {
			h.Suspend()
			h.poll(tcp(1, 443))
			giveZoneToTwin(h)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.poll(tcp(1, 80))
			change(h)
			h.poll(tcp(1, 443))
			h.poll(tcp(1, 443))
			h.requirePorts("shop", 80)
			h.requirePorts("twin", 443)
		})
	}
}

func TestNameThatKeepsItsZoneBringsNoConnections(t *testing.T) {
	for name, reuse := range map[string]func(h *host){
		"at once": func(h *host) { h.plug("twin", "web", 1) },
		"later": func(h *host) {
			delete(h.ports, "web")
			h.sync()
			h.pollAfter(time.Hour)
			h.plug("twin", "web", 1)
		},
		"from a VPC that is not recorded": func(h *host) {
			delete(h.recorded, "shop")
			h.sync()
			h.plug("twin", "web", 1)
		},
		"while the agent is stopped": func(h *host) { h.restart(time.Second, func() { h.ports["web"] = "twin" }) },
		"before a restart": func(h *host) {
			h.plug("twin", "web", 1)
			h.restart(time.Second, func() {})
		},
		"while ovn-controller is stopped": func(h *host) {
			h.hasNoFlows = true
			h.plug("twin", "web", 1)
			h.poll()
			h.poll(tcp(1, 80))
			h.hasNoFlows = false
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.poll(tcp(1, 80))
			reuse(h)
			h.poll(tcp(1, 80))
			h.poll(tcp(1, 80), tcp(1, 443))
			h.ended = []conntrack.Entry{tcp(1, 80)}
			h.poll()
			h.requirePorts("twin", 443)
			require.Equal(t, []api.GapReason{api.GapInterrupted}, h.listGaps("twin"))

			own := tcp(1, 80)
			own.Client = netip.AddrPortFrom(own.Client.Addr(), 40001)
			h.poll(own)
			h.requirePorts("twin", 80, 443)
		})
	}
}

func TestNameWhoseZoneWasReleasedLosesNoConnections(t *testing.T) {
	h := newHost(t)
	h.poll(tcp(1, 80))
	h.unplug("web")
	h.poll()
	h.plug("twin", "web", 1)
	h.poll(tcp(1, 443))
	h.requirePorts("twin", 443)
	require.Empty(t, h.listGaps("twin"))
}

func TestInterruptionsAreReportedAndLoseNoRecords(t *testing.T) {
	for name, c := range map[string]struct {
		event  func(h *host)
		hasGap bool
	}{
		"quick restart": {func(h *host) { h.restart(shortestLifetime-time.Second, func() {}) }, false},
		"slow restart":  {func(h *host) { h.restart(shortestLifetime, func() {}) }, true},
		"late read":     {func(h *host) { h.pollAfter(userspaceLifetime) }, true},
		"crash": {func(h *host) {
			require.NoError(h.t, h.SaveIfDue())
			require.NoError(h.t, h.start())
			h.sync()
			h.pollAfter(0)
		}, true},
		"restart without the database": {func(h *host) {
			require.NoError(h.t, h.Close(h.t.Context()))
			require.NoError(h.t, h.start())
			h.poll()
			_, err := h.Describe("shop")
			require.ErrorIs(h.t, err, errSuspended)
			h.restart(0, func() {})
		}, true},
		"short outage of the database": {func(h *host) {
			h.Suspend()
			h.sync()
			h.pollAfter(3 * time.Second)
		}, false},
		"overrun": {func(h *host) {
			h.tableErr = conntrack.ErrOverrun
			h.poll()
		}, true},
		"unreadable table": {func(h *host) {
			h.tableErr = errors.New("no datapath")
			h.clock = h.clock.Add(pollInterval)
			require.ErrorContains(h.t, h.Poll(h.t.Context()), "no datapath")
			_, err := h.Describe("shop")
			require.ErrorContains(h.t, err, "no datapath")
			h.tableErr = nil
			h.pollAfter(time.Second)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.pollAfter(0)
			h.poll(tcp(1, 80))
			h.present = nil
			before := h.describe("shop")
			c.event(h)
			if c.hasGap {
				before.Gaps[api.GapInterrupted] = h.clock
			}
			require.Equal(t, before, h.describe("shop"))
		})
	}
}

func TestDamagedFileIsIgnored(t *testing.T) {
	const header = `{"version": 1}` + "\n"
	for name, damage := range map[string]func(path string) error{
		"truncated": func(path string) error { return os.Truncate(path, 150) },
		"oversized": func(path string) error { return os.Truncate(path, maxFileSize+1) },
		"empty":     func(path string) error { return os.Truncate(path, 0) },
		"newer":     func(path string) error { return os.WriteFile(path, []byte(`{"version": 2}`), 0o600) },
		"unknown protocol": func(path string) error {
			const item = `{"client": "::1", "server": "::1", "state": "established", "protocol": "x"}`
			return os.WriteFile(path, []byte(header+`{"vpc": "shop", "ports": [{"items": [`+item+`]}]}`), 0o600)
		},
		"no state": func(path string) error {
			return os.WriteFile(path, []byte(header+`{"vpc": "shop", "ports": [{"items": [{"client": "::1", "server": "::1"}]}]}`), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.poll(tcp(1, 80))
			require.NoError(t, h.Close(t.Context()))
			require.NoError(t, damage(h.path()))
			require.ErrorContains(t, h.start(), h.path())
			h.sync()
			h.poll(tcp(1, 443))
			h.requirePorts("shop", 443)
		})
	}
}

func TestRecordingContinuesIfTheFileCannotBeWritten(t *testing.T) {
	h := newHost(t)
	require.NoError(t, os.WriteFile(h.dir, nil, 0o600))
	require.Error(t, h.SaveIfDue())
	h.poll(tcp(1, 80))
	h.requirePorts("shop", 80)

	require.NoError(t, os.Remove(h.dir))
	h.clock = h.clock.Add(saveInterval)
	require.NoError(t, h.SaveIfDue())
	require.Len(t, h.listFiles(), 1)
}

func TestInstallationsHaveTheirOwnFiles(t *testing.T) {
	h := newHost(t)
	for _, h.owner = range []string{"default", "other", "../other"} {
		require.NoError(t, h.start())
		h.sync()
		require.NoError(t, h.Close(t.Context()))
	}
	require.Len(t, h.listFiles(), 3)
}

func TestVPCsShareTheTotalLimitEqually(t *testing.T) {
	h := newHost(t)
	var entries []conntrack.Entry
	for port := range uint16(maxVPCRecords + 1) {
		entries = append(entries, tcp(1, port+1))
	}
	h.poll(entries...)
	require.Len(t, h.describe("shop").Ports[0].Items, maxVPCRecords)

	for i := range 19 {
		vpc := fmt.Sprint("vpc-", i)
		h.recorded[vpc] = true
		h.plug(vpc, vpc, 2+i)
	}
	h.poll(append(entries, tcp(2, 80))...)
	require.Len(t, h.describe("shop").Ports[0].Items, maxRecords/20)
	require.Contains(t, h.listGaps("shop"), api.GapFull)
	h.requirePorts("vpc-0", 80)
	require.NotContains(t, h.listGaps("vpc-0"), api.GapFull)
}

func TestNewRecordingGetsNoRecordsOfTheSameDatapath(t *testing.T) {
	h := newHost(t)
	h.poll(tcp(1, 80))
	h.requirePorts("shop", 80)

	h.restart(time.Second, func() {
		h.since = h.clock
		h.present = nil
	})
	h.poll(tcp(1, 443))
	h.requirePorts("shop", 443)
	require.Equal(t, h.since, h.describe("shop").RecordingSince)
}
