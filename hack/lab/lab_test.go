package lab_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// findLabFiles returns the namespaces and the directory of a lab, if they still exist.
func findLabFiles(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("/run/netns", filepath.Base(dir)+"-*"))
	require.NoError(t, err)
	if _, err := os.Stat(dir); err == nil {
		names = append(names, dir)
	}
	return names
}

var (
	web1 = lab.GuestSpec{Name: "web1", InterfaceID: "vpc/web1", MAC: "0a:58:0a:0a:01:05",
		Addresses: []netip.Prefix{netip.MustParsePrefix("10.10.1.5/24"), netip.MustParsePrefix("fd00::5/64")}}
	web2 = lab.GuestSpec{Name: "web2", InterfaceID: "vpc/web2", MAC: "0a:58:0a:0a:01:06",
		Addresses: []netip.Prefix{netip.MustParsePrefix("10.10.1.6/24"), netip.MustParsePrefix("fd00::6/64")}}
)

// plugPair creates a logical switch with one guest on hv1 and one on hv2.
func plugPair(t *testing.T, l *lab.Lab) (client, server *lab.Guest) {
	t.Helper()
	ctx := t.Context()
	// Create the switch first. ovn-northd 26.03 creates no multicast groups for a switch without a
	// router that is added in the same transaction as its ports.
	_, err := l.Sandbox().NBCtl(ctx, "--wait=sb", "ls-add", "sw")
	require.NoError(t, err)
	_, err = l.Sandbox().NBCtl(ctx,
		"lsp-add", "sw", "vpc/web1", "--", "lsp-set-addresses", "vpc/web1", "0a:58:0a:0a:01:05 10.10.1.5 fd00::5",
		"--", "lsp-add", "sw", "vpc/web2", "--", "lsp-set-addresses", "vpc/web2", "0a:58:0a:0a:01:06 10.10.1.6 fd00::6")
	require.NoError(t, err)
	client, err = l.Hypervisors[0].Plug(ctx, web1)
	require.NoError(t, err)
	server, err = l.Hypervisors[1].Plug(ctx, web2)
	require.NoError(t, err)
	require.NoError(t, client.WaitInstalled(ctx))
	require.NoError(t, server.WaitInstalled(ctx))
	require.NoError(t, l.WaitHV(ctx))
	return client, server
}

// isEcho reports whether frame is an ICMP echo request or reply.
func isEcho(frame []byte) bool {
	p, err := lab.ParsePacket(frame)
	return err == nil && (p.ICMPType() == 8 || p.ICMPType() == 0)
}

func TestLabForwardsPackets(t *testing.T) {
	testflag.FullOnly(t)
	for _, encap := range []string{"vxlan", "geneve"} {
		t.Run(encap, func(t *testing.T) {
			ctx := t.Context()
			l := labtest.NewTestLab(t, lab.Options{Hypervisors: 3, Encap: encap})
			client, server := plugPair(t, l)
			addr := netip.MustParseAddr("10.10.1.6")
			require.NoError(t, client.WaitPing(ctx, addr))
			require.NoError(t, client.WaitPing(ctx, netip.MustParseAddr("fd00::6")))

			require.Equal(t, [][2]int{{3, 3}, {3, 3}, {0, 0}}, countPings(t, l, client, addr, 3))
			requireProbeOutcomes(t, client, server)
			requireUnusedSourcePorts(t, client)
			requireRawFramesArrive(t, client, server)
			requireKernelReplies(t, client, server)
			flows, err := l.Hypervisors[0].CountFlows(ctx)
			require.NoError(t, err)
			require.Greater(t, flows, 100)
		})
	}
}

// countPings sends n pings and returns the tunnel packets that each hypervisor received and sent.
// It retries after packet loss, which can happen on a busy host and invalidates the counts.
func countPings(t *testing.T, l *lab.Lab, from *lab.Guest, to netip.Addr, n int) [][2]int {
	t.Helper()
	for range 5 {
		counts := make([]*lab.UnderlayCounter, len(l.Hypervisors))
		for i, h := range l.Hypervisors {
			var err error
			counts[i], err = h.CountUnderlay(isEcho)
			require.NoError(t, err)
		}
		received, err := from.Ping(t.Context(), to, n)
		require.NoError(t, err)
		result := make([][2]int, len(counts))
		for i, count := range counts {
			in, out, err := count.Stop()
			require.NoError(t, err)
			result[i] = [2]int{in, out}
		}
		if received == n {
			return result
		}
	}
	require.FailNow(t, "every attempt lost packets")
	return nil
}

// requireProbeOutcomes checks each probe outcome over TCP and UDP.
func requireProbeOutcomes(t *testing.T, client, server *lab.Guest) {
	t.Helper()
	ctx := t.Context()
	for _, network := range []string{"tcp", "udp"} {
		stop, err := server.Listen(network, 8080)
		require.NoError(t, err)
		probe := func(to string) lab.Outcome {
			outcome, err := client.Probe(ctx, network, netip.MustParseAddrPort(to))
			require.NoError(t, err)
			return outcome
		}
		require.Equal(t, lab.Answered, probe("10.10.1.6:8080"), network)
		require.Equal(t, lab.Answered, probe("[fd00::6]:8080"), network)
		require.Equal(t, lab.Refused, probe("10.10.1.6:9090"), network)
		require.Equal(t, lab.Unreachable, probe("203.0.113.1:8080"), network)
		require.NoError(t, stop())
		require.Equal(t, lab.Refused, probe("10.10.1.6:8080"), network)
	}
	short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	outcome, err := client.Probe(short, "tcp", netip.MustParseAddrPort("10.10.1.7:80"))
	require.NoError(t, err)
	require.Equal(t, lab.TimedOut, outcome)
}

// requireUnusedSourcePorts checks that Dial repeats no port, and skips one that is in use.
// Among 1,000 random ports, about 17 would repeat.
func requireUnusedSourcePorts(t *testing.T, client *lab.Guest) {
	t.Helper()
	dial := func() uint16 {
		conn, err := client.Dial(t.Context(), "udp", netip.MustParseAddrPort("10.10.1.6:8080"))
		require.NoError(t, err)
		defer conn.Close()
		return netip.MustParseAddrPort(conn.LocalAddr().String()).Port()
	}
	busy := dial() + 1
	stop, err := client.Listen("udp", busy)
	require.NoError(t, err)
	used := map[uint16]bool{busy: true}
	for range 1000 {
		port := dial()
		require.False(t, used[port], "port %d", port)
		used[port] = true
	}
	require.NoError(t, stop())
}

// requireRawFramesArrive sends crafted fragments and a RARP frame, and captures them at the
// receiver.
func requireRawFramesArrive(t *testing.T, client, server *lab.Guest) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(10*time.Second))
	defer cancel()
	src, dst := guestMAC(t, client), guestMAC(t, server)
	from, to := netip.MustParseAddrPort("10.10.1.5:7"), netip.MustParseAddrPort("10.10.1.6:7777")
	capture, err := server.Capture(nil)
	require.NoError(t, err)
	whole := lab.UDP(from, to, []byte(strings.Repeat("x", 64))).WithMACs(src, dst)
	whole.FragmentID = 4711
	for _, fragment := range whole.Fragments(32) {
		require.NoError(t, client.Send(fragment.Frame()))
	}
	frame, err := capture.Wait(ctx, func(f lab.Frame) bool {
		p, err := lab.ParsePacket(f.Data)
		return err == nil && p.FragmentID == 4711 && !p.MoreFragments
	})
	require.NoError(t, err)
	require.False(t, frame.Outgoing)
	require.NoError(t, client.Send(lab.RARP(src)))
	frame, err = capture.Wait(ctx, func(f lab.Frame) bool { return string(f.Data[12:14]) == "\x80\x35" })
	require.NoError(t, err)
	require.Equal(t, lab.RARP(src), frame.Data)
	frames, err := capture.Stop()
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(frames), 4, "three fragments and a RARP")
}

func guestMAC(t *testing.T, g *lab.Guest) net.HardwareAddr {
	t.Helper()
	address, err := net.ParseMAC(g.Spec.MAC)
	require.NoError(t, err)
	return address
}

// requireKernelReplies sends crafted packets. The receiving kernel replies only if all headers and
// checksums are valid.
func requireKernelReplies(t *testing.T, client, server *lab.Guest) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(10*time.Second))
	defer cancel()
	_, err := server.Listen("udp", 7)
	require.NoError(t, err)
	for i := range client.Spec.Addresses {
		from, to := netip.AddrPortFrom(client.Spec.Addresses[i].Addr(), 1000), netip.AddrPortFrom(server.Spec.Addresses[i].Addr(), 7)
		requestType, replyType := uint8(8), 0
		if to.Addr().Is6() {
			requestType, replyType = 128, 129
		}
		split := lab.UDP(from, to, []byte("in three fragments"))
		split.FragmentID = 42
		for name, c := range map[string]struct {
			packets []lab.Packet
			isReply func(lab.Packet) bool
		}{
			"echo": {
				[]lab.Packet{lab.ICMP(from.Addr(), to.Addr(), requestType, 0, []byte{0, 1, 0, 1, 'x'})},
				func(p lab.Packet) bool { return p.ICMPType() == replyType },
			},
			"udp": {[]lab.Packet{lab.UDP(from, to, []byte("whole"))}, func(p lab.Packet) bool { return strings.HasSuffix(string(p.Payload), "whole") }},
			"tcp": {
				[]lab.Packet{lab.TCP(from, to, lab.FlagSYN, 99, 0, nil)},
				func(p lab.Packet) bool { return p.Proto == lab.ProtoTCP && p.Payload[13]&lab.FlagRST != 0 },
			},
			"fragments": {split.Fragments(16), func(p lab.Packet) bool { return strings.HasSuffix(string(p.Payload), "fragments") }},
		} {
			capture, err := client.Capture(func(f lab.Frame) bool { return !f.Outgoing })
			require.NoError(t, err)
			for _, p := range c.packets {
				require.NoError(t, client.Send(p.WithMACs(guestMAC(t, client), guestMAC(t, server)).Frame()))
			}
			_, err = capture.Wait(ctx, func(f lab.Frame) bool {
				p, err := lab.ParsePacket(f.Data)
				return err == nil && p.Src == to.Addr() && c.isReply(p)
			})
			require.NoError(t, err, "%s to %s", name, to)
			_, err = capture.Stop()
			require.NoError(t, err)
		}
	}
}

func TestLabsAreIndependent(t *testing.T) {
	testflag.FullOnly(t)
	ctx := t.Context()
	a, b := labtest.NewTestLab(t, lab.Options{Hypervisors: 1}), labtest.NewTestLab(t, lab.Options{Hypervisors: 1})
	require.NotEqual(t, a.NB(), b.NB())
	_, err := a.Sandbox().NBCtl(ctx, "ls-add", "mine")
	require.NoError(t, err)
	out, err := b.Sandbox().NBCtl(ctx, "ls-list")
	require.NoError(t, err)
	require.Empty(t, out)
	dir := a.Dir()
	require.NoError(t, a.Down(ctx))
	require.Empty(t, findLabFiles(t, dir))
	require.NoError(t, b.WaitHV(ctx), "the other lab must keep running")
}

func TestTraceReturnsOutputAndParseErrors(t *testing.T) {
	ctx := t.Context()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 2})
	plugPair(t, l)
	flow := `inport == "vpc/web1" && eth.src == 0a:58:0a:0a:01:05 && eth.dst == 0a:58:0a:0a:01:06 && ip4 && ip.ttl == 64`
	out, stderr, err := l.Trace(ctx, "sw", flow, "--minimal")
	require.NoError(t, err)
	require.Empty(t, stderr)
	require.Contains(t, out, `output("vpc/web2")`)

	_, err = l.Sandbox().NBCtl(ctx, "--wait=sb", "acl-add", "sw", "from-lport", "100", "tcp.dst == 65536", "drop")
	require.NoError(t, err)
	_, stderr, err = l.Trace(ctx, "sw", flow, "--minimal")
	require.NoError(t, err)
	require.Contains(t, stderr, "parsing expression failed")
}

func TestHypervisorRecoversFromCrash(t *testing.T) {
	testflag.FullOnly(t)
	ctx := t.Context()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 2})
	client, _ := plugPair(t, l)
	addr := netip.MustParseAddr("10.10.1.6")
	require.NoError(t, client.WaitPing(ctx, addr))
	require.NoError(t, l.Hypervisors[1].Kill(ctx, "controller"))
	received, err := client.Ping(ctx, addr, 3)
	require.NoError(t, err)
	require.Equal(t, 3, received, "flows must survive an ovn-controller crash")
	require.NoError(t, l.Hypervisors[1].Kill(ctx, "vswitchd"))
	received, err = client.Ping(ctx, addr, 2)
	require.NoError(t, err)
	require.Zero(t, received)
	require.NoError(t, l.Hypervisors[1].Start(ctx, "vswitchd", "controller"))
	require.NoError(t, client.WaitPing(ctx, addr))
}

// A restarted southbound database must listen on the underlay again.
func TestHypervisorsReconnectAfterSouthboundRestart(t *testing.T) {
	testflag.FullOnly(t)
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 1})
	require.NoError(t, l.Sandbox().Stop(t.Context(), "sb"))
	require.NoError(t, l.Sandbox().Start(t.Context()))
	_, err := l.Sandbox().NBCtl(t.Context(), "--timeout=30", "--wait=hv", "ls-add", "sw")
	require.NoError(t, err)
}

func TestEchoDetectsACLChangeOnOpenConnection(t *testing.T) {
	testflag.FullOnly(t)
	ctx := t.Context()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 2})
	client, server := plugPair(t, l)
	_, err := l.Sandbox().NBCtl(ctx, "acl-add", "sw", "to-lport", "100", "ip", "allow-related")
	require.NoError(t, err)
	require.NoError(t, l.WaitHV(ctx))
	for _, network := range []string{"tcp", "udp"} {
		_, err := server.Listen(network, 8080)
		require.NoError(t, err)
		conn, err := client.Dial(ctx, network, netip.MustParseAddrPort("10.10.1.6:8080"))
		require.NoError(t, err)
		requireEcho(t, lab.Answered, conn)
		_, err = l.Sandbox().NBCtl(ctx, "acl-add", "sw", "to-lport", "200", network, "drop")
		require.NoError(t, err)
		require.NoError(t, l.WaitHV(ctx))
		requireEcho(t, lab.TimedOut, conn)
		_, err = l.Sandbox().NBCtl(ctx, "acl-del", "sw", "to-lport", "200", network)
		require.NoError(t, err)
		require.NoError(t, l.WaitHV(ctx))
		requireEcho(t, lab.Answered, conn)
	}
}

func requireEcho(t *testing.T, want lab.Outcome, conn net.Conn) {
	t.Helper()
	ctx := t.Context()
	if want == lab.TimedOut {
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		ctx = short
	}
	got, err := lab.Echo(ctx, conn)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// orphanLabEnv makes the test binary start a lab, print its directory and wait to be killed.
const orphanLabEnv = "OVN_VPC_LAB_TEST_ABANDON"

func TestMain(m *testing.M) {
	if os.Getenv(orphanLabEnv) == "" {
		goleak.VerifyTestMain(m)
	}
	l, err := lab.Up(context.Background(), lab.Options{Hypervisors: 1, Root: labtest.Root()})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(l.Dir())
	select {}
}

func TestSweepRemovesOnlyOrphanedLabs(t *testing.T) {
	testflag.FullOnly(t)
	kept := labtest.NewTestLab(t, lab.Options{Hypervisors: 1})
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), orphanLabEnv+"=1"), os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	dir := strings.TrimSpace(line)
	require.NoError(t, lab.Sweep(t.Context()))
	require.Len(t, findLabFiles(t, dir), 3, "Sweep must skip a lab whose process is running")
	require.NoError(t, cmd.Process.Kill())
	require.Error(t, cmd.Wait())
	require.Len(t, findLabFiles(t, dir), 3)
	pids, err := filepath.Glob(filepath.Join(dir, "*", "*.pid"))
	require.NoError(t, err)
	require.Len(t, pids, 6)
	processes := make([]string, 0, len(pids))
	for _, file := range pids {
		pid, err := os.ReadFile(file)
		require.NoError(t, err)
		processes = append(processes, filepath.Join("/proc", strings.TrimSpace(string(pid)), "exe"))
	}

	require.NoError(t, lab.Sweep(t.Context()))
	require.Empty(t, findLabFiles(t, dir))
	gone := func() bool {
		return !slices.ContainsFunc(processes, func(exe string) bool { _, err := os.Readlink(exe); return err == nil })
	}
	require.Eventually(t, gone, testflag.Scale(10*time.Second), 10*time.Millisecond)
	require.NoError(t, kept.WaitHV(t.Context()))
}

func TestUpRejectsInvalidOptions(t *testing.T) {
	testflag.SkipIfShort(t, "needs OVN and root")
	nonEmptyDir := labtest.TempDir(t)
	require.NoError(t, os.WriteFile(filepath.Join(nonEmptyDir, "unrelated"), nil, 0o600))
	for want, o := range map[string]lab.Options{
		"invalid hypervisor count 0": {},
		`encapsulation "gre"`:        {Hypervisors: 1, Encap: "gre"},
		`contains "unrelated"`:       {Hypervisors: 1, Dir: nonEmptyDir},
		"not found under":            {Hypervisors: 1, Root: nonEmptyDir},
	} {
		before := listNamespaces(t)
		_, err := lab.Up(t.Context(), o)
		require.ErrorContains(t, err, want)
		require.FileExists(t, filepath.Join(nonEmptyDir, "unrelated"))
		require.Equal(t, before, listNamespaces(t))
	}
}

func TestLabCleansUpWhenInterrupted(t *testing.T) {
	testflag.SkipIfShort(t, "needs OVN and root")
	testflag.FullOnly(t)
	before := listNamespaces(t)
	interrupted := 0
	for wait := 10 * time.Millisecond; wait < time.Second; wait = wait * 3 / 2 {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		l, err := lab.Up(ctx, lab.Options{Hypervisors: 2, Root: labtest.Root()})
		cancel()
		if err == nil {
			require.NoError(t, l.Down(t.Context()))
		} else {
			interrupted++
		}
		require.Equal(t, before, listNamespaces(t))
		dirs, err := filepath.Glob(filepath.Join(os.TempDir(), fmt.Sprintf("ovnlab%d-*", os.Getpid())))
		require.NoError(t, err)
		require.Empty(t, dirs)
	}
	require.GreaterOrEqual(t, interrupted, 3)
}

func TestPlugRejectsInvalidGuests(t *testing.T) {
	ctx := t.Context()
	h := labtest.NewTestLab(t, lab.Options{Hypervisors: 1}).Hypervisors[0]
	_, err := h.Plug(ctx, web1)
	require.NoError(t, err)
	before := listNamespaces(t)
	for want, change := range map[string]func(*lab.GuestSpec){
		"guest already exists": func(s *lab.GuestSpec) { s.Name = web1.Name },
		"invalid guest name":   func(s *lab.GuestSpec) { s.Name = "a/b" },
		"parse MAC":            func(s *lab.GuestSpec) { s.MAC = "0a:58" },
		"add route to":         func(s *lab.GuestSpec) { s.Gateways = []netip.Addr{netip.MustParseAddr("192.0.2.1")} },
	} {
		spec := web2
		change(&spec)
		_, err := h.Plug(ctx, spec)
		require.ErrorContains(t, err, want)
		require.Equal(t, before, listNamespaces(t))
	}
	_, err = h.Plug(ctx, web2)
	require.NoError(t, err, "a failed Plug must release the guest name")
}

func TestUnplugDisconnectsGuest(t *testing.T) {
	testflag.FullOnly(t)
	ctx := t.Context()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 2})
	client, server := plugPair(t, l)
	addr := netip.MustParseAddr("10.10.1.6")
	_, err := server.Listen("tcp", 80)
	require.NoError(t, err)
	require.NoError(t, client.WaitPing(ctx, addr))
	capture, err := server.Capture(nil)
	require.NoError(t, err)
	require.NoError(t, server.Unplug(ctx))
	_, err = capture.Wait(ctx, func(lab.Frame) bool { return false })
	require.ErrorContains(t, err, "capture stopped")
	_, err = capture.Stop()
	require.NoError(t, err)
	received, err := client.Ping(ctx, addr, 2)
	require.NoError(t, err)
	require.Zero(t, received)
	moved, err := l.Hypervisors[0].Plug(ctx, web2)
	require.NoError(t, err)
	require.Equal(t, l.Hypervisors[0], moved.Hypervisor())
	require.NoError(t, client.WaitPing(ctx, addr), "the guest must be reachable on its new hypervisor")
}

// listNamespaces returns the network namespaces that this process created.
func listNamespaces(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob(fmt.Sprintf("/run/netns/ovnlab%d-*", os.Getpid()))
	require.NoError(t, err)
	return names
}
