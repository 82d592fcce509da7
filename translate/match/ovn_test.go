package match

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// tracer evaluates matches with ovn-northd and ovn-trace(8). Each match gets its own two-port
// switch, where it is installed as both a QoS rule and a drop ACL.
type tracer struct {
	*testing.T
	sandbox        *sandbox.Sandbox
	bin            *sandbox.Binaries
	sock, log      string
	matches        []string // indexed by switch number
	tried, matched int      // packet counts
}

func newTracer(t *testing.T) *tracer {
	sb := labtest.NewTestSandbox(t, sandbox.Options{})
	bin, err := sandbox.FindBinaries(sb.Binaries().Root, "ovn-trace", "ovs-appctl")
	require.NoError(t, err)
	return &tracer{T: t, sandbox: sb, bin: bin, sock: filepath.Join(sb.Dir(), "trace.ctl"), log: filepath.Join(sb.Dir(), "trace.log")}
}

func switchPort(sw int, side string) string { return fmt.Sprintf("s%d%s", sw, side) }

// installMatches creates a switch for each match and then starts ovn-trace, which reads the
// database only at startup.
func (tr *tracer) installMatches(matches []string) {
	tr.matches = matches
	for i, m := range matches {
		sw := fmt.Sprintf("s%d", i)
		args := []string{"ls-add", sw}
		for _, side := range []string{"a", "b"} {
			port := switchPort(i, side)
			args = append(args, "--", "lsp-add", sw, port, "--", "lsp-set-addresses", port, "unknown")
		}
		args = append(args, "--", "qos-add", sw, "from-lport", "100", m, "rate=1000", "--", "acl-add", sw, "to-lport", "1000", m, "drop")
		_, err := tr.sandbox.NBCtl(tr.Context(), args...)
		require.NoError(tr, err)
	}
	_, err := tr.sandbox.NBCtl(tr.Context(), "--wait=sb", "sync")
	require.NoError(tr, err)
	tr.startDaemon()
}

// startDaemon starts ovn-trace so that it logs every parse error. Since 26.03, it logs only one warning per minute
// unless a command lifts that limit. So the database is stopped until ovn-trace has accepted that command.
func (tr *tracer) startDaemon() {
	require.NoError(tr, tr.sandbox.Signal(tr.Context(), "sb", syscall.SIGSTOP))
	loaded := make(chan error, 1)
	go func() {
		_, err := tr.bin.Run(tr.Context(), "ovn-trace", "--db="+tr.sandbox.SB(), "--detach", "--no-chdir",
			"--pidfile="+filepath.Join(tr.sandbox.Dir(), "trace.pid"), "--unixctl="+tr.sock, "--log-file="+tr.log)
		loaded <- err
	}()
	assert.EventuallyWithT(tr, func(c *assert.CollectT) {
		_, err := tr.bin.Run(tr.Context(), "ovs-appctl", "-t", tr.sock, "vlog/disable-rate-limit")
		assert.NoError(c, err)
	}, testflag.Scale(time.Minute), 10*time.Millisecond)
	require.NoError(tr, tr.sandbox.Signal(tr.Context(), "sb", syscall.SIGCONT))
	require.NoError(tr, <-loaded)

	tr.Cleanup(func() {
		// The test's context is canceled before cleanup functions run.
		_, err := tr.bin.Run(context.Background(), "ovs-appctl", "-t", tr.sock, "exit")
		require.NoError(tr, err)
		for _, file := range []string{tr.log, tr.sock} {
			require.NoError(tr, os.RemoveAll(file))
		}
	})
}

// tracePacket reports whether the packet matches the QoS rule of a switch. The ACL must give the
// same result, except for neighbor discovery and MLD, which ovn-northd exempts from ACLs.
func (tr *tracer) tracePacket(sw int, p Packet) bool {
	flow := formatMicroflow(p)
	out, err := tr.bin.Run(tr.Context(), "ovs-appctl", "-t", tr.sock, "trace", "--detailed", "--minimal", fmt.Sprintf("s%d", sw), flow)
	require.NoError(tr, err, flow)
	matched := strings.Contains(out, "ls_in_qos")
	if !ICMP6.matchesPacket(&p) || p.ICMPType < 130 || p.ICMPType > 143 {
		require.Equal(tr, matched, !strings.Contains(out, "output(\""), flow+"\n"+out)
	}
	return matched
}

// readParseErrors returns the parse errors in the log of ovn-trace.
func (tr *tracer) readParseErrors() string {
	log, err := os.ReadFile(tr.log)
	require.NoError(tr, err)
	var lines []string
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "pars") && strings.Contains(line, "fail") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// formatMicroflow is like Microflow, but also supports non-IP packets.
func formatMicroflow(p Packet) string {
	mac := func(f Field, b [6]byte) string {
		return Render(compareField(f, eq, fromBytes(b[:])))
	}
	parts := []string{fmt.Sprintf("inport == %q", p.Inport), mac(EthSrc, p.EthSrc), mac(EthDst, p.EthDst),
		fmt.Sprintf("eth.type == 0x%x", p.EthType)}
	number := func(name string, n uint16) { parts = append(parts, fmt.Sprintf("%s == %d", name, n)) }
	family := map[uint16]string{0x800: "4", 0x86dd: "6"}[p.EthType]
	if family == "" {
		return strings.Join(parts, " && ")
	}
	parts = append(parts, "ip"+family+".src == "+p.Src.String(), "ip"+family+".dst == "+p.Dst.String())
	number("ip.proto", uint16(p.Proto))
	number("ip.ttl", uint16(p.TTL))
	if p.Frag {
		number("ip.frag", 3)
		return strings.Join(parts, " && ")
	}
	if name := map[uint8]string{6: "tcp", 17: "udp", 132: "sctp"}[p.Proto]; name != "" {
		number(name+".src", p.SrcPort)
		number(name+".dst", p.DstPort)
	} else if p.Proto == 1 || p.Proto == 58 {
		number("icmp"+family+".type", uint16(p.ICMPType))
		number("icmp"+family+".code", uint16(p.ICMPCode))
	}
	return strings.Join(parts, " && ")
}

const (
	longCases       = 60 // random matches to try on a real OVN
	packetsPerMatch = 12 // random packets to try on each match
)

func TestEvalAgreesWithOVN(t *testing.T) {
	testflag.FullOnly(t)
	tr := newTracer(t)
	var texts []string
	for i := range testflag.Cases(longCases/2, longCases) {
		texts = append(texts, Render(genExpr(3, switchPort(i, "a"), switchPort(i, "b"), "nosuch").Example(int(testflag.Seed())+i)))
	}
	tr.installMatches(texts)
	require.Empty(t, tr.readParseErrors())
	tr.requireAgreement(packetsPerMatch)
	require.Greater(t, tr.matched, tr.tried/10, "insufficient coverage: too few packets matched")
	require.Less(t, tr.matched, tr.tried-tr.tried/10, "insufficient coverage: too many packets matched")
}

func TestPredicatesAgreeWithOVN(t *testing.T) {
	tr := newTracer(t)
	tr.installMatches([]string{"ip", "ip4", "ip6", "arp", "tcp", "udp", "sctp", "icmp", "icmp4", "icmp6", "nd", "nd_ns", "nd_na", "nd_rs", "nd_ra",
		"eth.bcast", "eth.mcast", "ip4.mcast", "ip6.mcast", "ip.is_frag", "ip.first_frag", "ip.later_frag",
		"!eth.mcast", "!ip4.mcast", "ip && !ip.later_frag"})
	require.Empty(t, tr.readParseErrors())
	tr.requireAgreement(testflag.Size(1, 4) * packetsPerMatch)
}

func TestParseAgreesWithOVN(t *testing.T) {
	testflag.FullOnly(t)
	tr := newTracer(t)
	accepted, rejected := validExpressions(), invalidExpressions()
	all := slices.Concat(accepted, rejected)
	// Tag each expression with a comment that identifies it in the log.
	tagged := make([]string, len(all))
	for i, s := range all {
		tagged[i] = fmt.Sprintf("/*%d*/ %s", i, s)
	}
	tr.installMatches(tagged)
	parseErrors := tr.readParseErrors()
	require.NotEmpty(t, parseErrors)
	for i, s := range all {
		_, err := Parse(s)
		assert.Equalf(t, i >= len(accepted), strings.Contains(parseErrors, fmt.Sprintf("/*%d*/", i)), "OVN on %q", s)
		assert.Equalf(t, i >= len(accepted), err != nil, "Parse on %q: %v", s, err)
	}
	tr.requireAgreement(testflag.Size(2, packetsPerMatch/2))
}

// requireAgreement compares Eval with ovn-trace on n random packets for each match that Parse
// accepts.
func (tr *tracer) requireAgreement(n int) {
	for i, s := range tr.matches {
		e, err := Parse(s)
		if err != nil {
			continue
		}
		for k := range n {
			p := genPacket(switchPort(i, "a"), switchPort(i, "b")).Example(int(testflag.Seed()) + i*n + k)
			want := tr.tracePacket(i, p)
			require.Equalf(tr, want, Eval(e, p), "match %s\npacket %s", s, formatMicroflow(p))
			tr.tried++
			if want {
				tr.matched++
			}
		}
	}
}

// If Parse accepts a randomly mutated expression, OVN must accept it too.
func TestOVNAcceptsMutationsThatParse(t *testing.T) {
	tr := newTracer(t)
	mutated := rapid.Custom(func(t *rapid.T) string {
		s := Render(genExpr(2, "a").Draw(t, "expr"))
		for range rapid.IntRange(1, 2).Draw(t, "times") {
			i := rapid.IntRange(0, len(s)).Draw(t, "at")
			n := rapid.IntRange(0, min(3, len(s)-i)).Draw(t, "cut")
			s = s[:i] + oneOf("", "", "!", "(", ")", "0", "9", "/", " == ", "=", " && ", "||", "{", "}", ",", ":", "f", "\"", "tcp", " <= ").Draw(t, "put") + s[i+n:]
		}
		return s
	})
	var texts []string
	rejected, cases := 0, testflag.Cases(longCases/2, longCases)
	for i := 0; len(texts) < cases && i < 100*cases; i++ {
		s := mutated.Example(int(testflag.Seed()) + i)
		if _, err := Parse(s); err != nil {
			rejected++
		} else {
			texts = append(texts, s)
		}
	}
	require.NotZero(t, rejected)
	tr.installMatches(texts)
	require.Empty(t, tr.readParseErrors())
	tr.requireAgreement(3)
}
