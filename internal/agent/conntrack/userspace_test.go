package conntrack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// fakeVSwitchd answers with fixed lines.
type fakeVSwitchd struct {
	lines []string
	err   error
}

func (v *fakeVSwitchd) scan(_ context.Context, visit func(string), command string, _ ...string) error {
	if command == "dpctl/ct-get-nconns" {
		visit(strconv.Itoa(len(v.lines)))
		return nil
	}
	for _, line := range v.lines {
		visit(line)
	}
	return v.err
}

func readLines(t *testing.T, lines ...string) (entries []string, err error) {
	table := newUserspaceTable("netdev", (&fakeVSwitchd{lines: lines}).scan)
	err = table.Read(t.Context(), func(entry Entry) { entries = append(entries, describe(entry)) })
	return entries, err
}

const tuples = "orig=(src=10.0.0.1,dst=10.0.0.2,sport=1000,dport=80),reply=(src=10.0.0.2,dst=10.0.0.1,sport=80,dport=1000)"

func TestUserspaceTableParsesEachKindOfEntry(t *testing.T) {
	entries, err := readLines(t,
		"udp,orig=(src=fd00::1,dst=fd00::9,sport=1000,dport=53),reply=(src=fd00::2,dst=fd00::1,sport=5353,dport=1000),"+
			"id=0,zone=65535,status=0,timeout=59,mark=2,labels=0x100000000000000000000000",
		"icmp,orig=(src=10.0.0.1,dst=10.0.0.2,id=9,type=8,code=3),reply=(src=10.0.0.2,dst=10.0.0.1,id=9,type=0,code=3),id=0,zone=7,timeout=59",
		"sctp,"+tuples+",id=0,zone=7,timeout=29",
		"47,"+tuples+",id=0,zone=7,timeout=59",
		"udplite,"+tuples+",id=0,zone=7,timeout=59",
		"udp,"+tuples+",id=0,timeout=59",
		// These are omitted.
		"udp,"+tuples+",id=0,zone=7,timeout=59,mark=3",
		"udp,"+tuples+",id=0,zone=7,timeout=59,parent=(src=10.0.0.2,dst=10.0.0.1,sport=1,dport=69)")
	require.NoError(t, err)
	require.Equal(t, []string{
		"zone 65535: 17 fd00::1 -> [fd00::2]:5353 via [fd00::9]:53 unconfirmed",
		"zone 7: 1 10.0.0.1 -> 10.0.0.2:0 type 8 code 3 unconfirmed",
		"zone 7: 132 10.0.0.1 -> 10.0.0.2:80 unconfirmed",
		"zone 7: 47 10.0.0.1 -> 10.0.0.2:0 unconfirmed",
		"zone 7: 136 10.0.0.1 -> 10.0.0.2:0 unconfirmed",
		"zone 0: 17 10.0.0.1 -> 10.0.0.2:80 unconfirmed",
	}, entries)
}

func TestUserspaceTableReportsMalformedLinesAndReadsTheOthers(t *testing.T) {
	for _, line := range []string{
		"quic," + tuples + ",zone=7",
		"256," + tuples + ",zone=7",
		"udp," + tuples + ",zone=65536",
		"udp," + strings.Replace(tuples, "10.0.0.1", "10.0.0", 1) + ",zone=7",
		"udp," + strings.Replace(tuples, "1000", "-1", 1) + ",zone=7",
		"udp,orig=(src=10.0.0.1,dst=10.0.0.2",
		"udp",
	} {
		entries, err := readLines(t, line, "udp,"+tuples+",zone=7,timeout=59")
		assert.ErrorContains(t, err, line)
		assert.Len(t, entries, 1, line)
	}
}

func TestUserspaceTableIsNotDumpedIfItIsTooLarge(t *testing.T) {
	entries, err := readLines(t, slices.Repeat([]string{"udp," + tuples + ",zone=7"}, maxUserspaceEntries+1)...)
	require.ErrorContains(t, err, "ovs-vswitchd tracks 250001 connections")
	require.Empty(t, entries)
}

func TestUserspaceTableJudgesTCPByBothEnds(t *testing.T) {
	for info, want := range map[string]api.ConnectionState{
		"state_orig=SYN_SENT,state_reply=CLOSED,flags_orig=0,flags_reply=0":                           api.ConnectionFailed,
		"state_orig=ESTABLISHED,state_reply=SYN_SENT":                                                 api.ConnectionFailed,
		"state_orig=SYN_SENT,state_reply=CLOSED,flags_orig=BE_LIBERAL,flags_reply=BE_LIBERAL":         api.ConnectionUnconfirmed,
		"state_orig=ESTABLISHED,state_reply=ESTABLISHED":                                              api.ConnectionEstablished,
		"state_orig=FIN_WAIT_2,state_reply=CLOSING":                                                   api.ConnectionEstablished,
		"state_orig=TIME_WAIT,state_reply=TIME_WAIT,flags_orig=WINDOW_SCALE,flags_reply=0":            api.ConnectionFailed,
		"state_orig=TIME_WAIT,state_reply=TIME_WAIT,flags_orig=WINDOW_SCALE,flags_reply=WINDOW_SCALE": api.ConnectionEstablished,
		"state_orig=TIME_WAIT,state_reply=TIME_WAIT,flags_orig=0,flags_reply=0":                       api.ConnectionUnconfirmed,
	} {
		entries, err := readLines(t, "tcp,"+tuples+",id=0,zone=7,timeout=20,protoinfo=("+info+")")
		require.NoError(t, err)
		assert.Equal(t, []string{"zone 7: 6 10.0.0.1 -> 10.0.0.2:80 " + string(want)}, entries, info)
	}
}

func TestUserspaceTableRecognizesAnswersByTheTimeout(t *testing.T) {
	// Each step is a dump, 10 seconds after the previous one. It has the entry's remaining time, and
	// the expected state. At "-" the entry is missing, and at "error" the dump fails.
	for name, steps := range map[string]string{
		"answered":                      "- 25:established 15:established 5:established",
		"never answered":                "- 55:unconfirmed 45:unconfirmed 35:unconfirmed 25:unconfirmed 15:unconfirmed",
		"repeated without an answer":    "- 55:unconfirmed 59:unconfirmed 49:unconfirmed 39:unconfirmed 29:unconfirmed",
		"older than the first dump":     "25:unconfirmed 15:unconfirmed 5:unconfirmed",
		"in use since before that dump": "29:unconfirmed 29:established",
		"missed by one dump":            "- 49:unconfirmed - 29:unconfirmed",
		"begun while dumps failed":      "- error error error 25:unconfirmed 15:unconfirmed",
	} {
		synctest.Test(t, func(t *testing.T) {
			var vswitchd fakeVSwitchd
			table := newUserspaceTable("netdev", vswitchd.scan)
			ticker := time.NewTicker(10 * time.Second)
			defer ticker.Stop()
			for step := range strings.FieldsSeq(steps) {
				<-ticker.C
				vswitchd = fakeVSwitchd{}
				timeout, want, hasEntry := strings.Cut(step, ":")
				if hasEntry {
					vswitchd.lines = []string{"udp," + tuples + ",zone=7,timeout=" + timeout}
				} else if step == "error" {
					vswitchd.err = errors.New("no answer")
				}
				var got api.ConnectionState
				require.ErrorIs(t, table.Read(t.Context(), func(entry Entry) { got = entry.State }), vswitchd.err)
				assert.EqualValues(t, want, got, "%s, at %s", name, step)
			}
			for range 7 {
				<-ticker.C
			}
			vswitchd = fakeVSwitchd{}
			require.NoError(t, table.Read(t.Context(), nil))
			assert.Empty(t, table.unconfirmed, name)
		})
	}
}

// plugTrackedPair returns two guests on a switch that tracks all connections.
func plugTrackedPair(t *testing.T, l *lab.Lab) (client, server *lab.Guest) {
	_, err := l.Sandbox().NBCtl(t.Context(), "--wait=sb", "ls-add", "sw", "--", "acl-add", "sw", "from-lport", "1", "ip", "allow-related",
		"--", "acl-add", "sw", "to-lport", "2", "tcp.dst == 82", "drop")
	require.NoError(t, err)
	plug := func(number int) *lab.Guest {
		name := fmt.Sprint("vm", number)
		mac := fmt.Sprint("02:00:00:00:00:0", number)
		_, err := l.Sandbox().NBCtl(t.Context(), "lsp-add", "sw", name, "--", "lsp-set-addresses", name, mac)
		require.NoError(t, err)
		guest, err := l.Hypervisors[0].Plug(t.Context(), lab.GuestSpec{Name: name, InterfaceID: name, MAC: mac, Addresses: []netip.Prefix{
			netip.MustParsePrefix(fmt.Sprintf("10.0.0.%d/24", number)), netip.MustParsePrefix(fmt.Sprintf("fd00::%d/64", number)),
		}})
		require.NoError(t, err)
		require.NoError(t, guest.WaitInstalled(t.Context()))
		return guest
	}
	client = plug(1)
	server = plug(2)
	require.NoError(t, l.WaitHV(t.Context()))
	return client, server
}

func TestUserspaceTableShowsWhetherServersAnswer(t *testing.T) {
	testflag.LongOnly(t)
	ctx := t.Context()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 1})
	client, server := plugTrackedPair(t, l)
	for _, port := range []uint16{80, 83, 84} {
		_, err := server.Listen("tcp", port)
		require.NoError(t, err)
	}
	_, err := server.Listen("udp", 53)
	require.NoError(t, err)
	zone, err := l.Hypervisors[0].Vsctl(ctx, "get", "Bridge", "br-int", "external_ids:ct-zone-vm1")
	require.NoError(t, err)
	prefix := "zone " + strings.Trim(zone, "\"\n") + ": "

	table, err := Open("netdev", func(ctx context.Context, visit func(string), command string, args ...string) error {
		return vswitchdb.ScanDaemon(ctx, filepath.Join(l.Dir(), "hv1", "vswitchd.ctl"), visit, command, args...)
	})
	require.NoError(t, err)
	defer table.Close()
	got := map[string]bool{}
	read := func() {
		require.NoError(t, table.Read(ctx, func(entry Entry) {
			if text, isInZone := strings.CutPrefix(describe(entry), prefix); isInZone && !entry.Server.Addr().IsMulticast() {
				got[text] = true
			}
		}))
	}
	probe := func(network, address string, want lab.Outcome) {
		outcome, err := client.Probe(ctx, network, netip.MustParseAddrPort(address))
		require.NoError(t, err)
		require.Equal(t, want, outcome, address)
		read()
	}

	read()
	require.NoError(t, client.WaitPing(ctx, netip.MustParseAddr("10.0.0.2")))
	require.NoError(t, client.WaitPing(ctx, netip.MustParseAddr("fd00::2")))
	probe("tcp", "10.0.0.2:80", lab.Answered)
	probe("tcp", "10.0.0.2:81", lab.Refused)
	probe("tcp", "[fd00::2]:81", lab.Refused)
	probe("tcp", "10.0.0.2:82", lab.TimedOut)
	probe("udp", "[fd00::2]:53", lab.Answered)
	probe("udp", "10.0.0.2:54", lab.Refused)
	for _, address := range []string{"10.0.0.2:83", "10.0.0.2:84"} {
		conn, err := client.Dial(ctx, "tcp", netip.MustParseAddrPort(address))
		require.NoError(t, err)
		_, err = conn.Write([]byte{0})
		require.NoError(t, err)
		_, err = conn.Read(make([]byte, 1))
		require.NoError(t, err)
		if address == "10.0.0.2:84" {
			require.NoError(t, conn.(*net.TCPConn).SetLinger(0)) // sends a reset
			require.NoError(t, conn.Close())
		}
	}
	probe("tcp", "10.0.0.2:80", lab.Answered) // follows the reset

	// The first echo request may be lost while the neighbor is resolved.
	delete(got, "1 10.0.0.1 -> 10.0.0.2:0 type 8 unconfirmed")
	delete(got, "58 fd00::1 -> [fd00::2]:0 type 128 unconfirmed")
	require.ElementsMatch(t, []string{
		"1 10.0.0.1 -> 10.0.0.2:0 type 8 established",
		"58 fd00::1 -> [fd00::2]:0 type 128 established",
		"6 10.0.0.1 -> 10.0.0.2:80 established",
		"6 10.0.0.1 -> 10.0.0.2:81 failed",
		"6 fd00::1 -> [fd00::2]:81 failed",
		"6 10.0.0.1 -> 10.0.0.2:82 failed",
		"6 10.0.0.1 -> 10.0.0.2:83 established",
		"6 10.0.0.1 -> 10.0.0.2:84 established",
		"17 fd00::1 -> [fd00::2]:53 established",
		"17 10.0.0.1 -> 10.0.0.2:54 unconfirmed",
	}, slices.Collect(maps.Keys(got)))
}
