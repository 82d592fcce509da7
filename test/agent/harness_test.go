// Package agent_test runs the agent binary on hypervisors in network namespaces. The tests check
// that plugged guests can communicate, that killing the agent loses no packets, and that the agent
// leaves unmanaged interfaces alone.
package agent_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// waitTimeout limits the wait for an expected event.
var waitTimeout = testflag.Scale(30 * time.Second)

// fixture is a lab with the VPC "shop" and the agents running on its hypervisors.
type fixture struct {
	lab    *lab.Lab
	engine *engine.Engine
	binary string
	dir    string
	agents map[string]*process // by hypervisor
	logs   []*syncBuffer       // also of the agents that were replaced
}

// The tier web has no DHCP guard, so that testInternalIgnoresRogueRA can reach its victim.
const networkYAML = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.10.0.0/16, "fd00:10::/32"], mtu: 1400}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop},
  spec: {cidrs: [10.10.1.0/24, 10.10.11.0/24, "fd00:10:1::/64"], acl: default-allow, dhcp: {guard: false}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: db, vpc: shop}, spec: {cidrs: [10.10.2.0/24], acl: default-allow}}
`

func newFixture(t *testing.T, options lab.Options) *fixture {
	t.Helper()
	require.NoError(t, removeStaleDirs())
	f := &fixture{lab: labtest.NewTestLab(t, options), agents: map[string]*process{}}
	ctx := t.Context()
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: f.lab.NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	f.engine = engine.New(nb, "default", "test")
	f.engine.Rand = testflag.Rand(t.Name()).Uint64
	f.engine.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	f.dir = filepath.Join(os.TempDir(), fmt.Sprintf("%s%d", dirPrefix, os.Getpid()))
	require.NoError(t, os.Mkdir(f.dir, 0o755))
	t.Cleanup(func() {
		for _, p := range f.agents {
			p.kill(t)
		}
		for _, log := range f.logs {
			panictest.CheckLog(t, "an agent", log.String())
		}
		require.NoError(t, removeTestDir(f.dir))
	})
	f.binary = filepath.Join(f.dir, "ovn-vpc")
	out, err := exec.CommandContext(ctx, "cp", program.Build(t, "../.."), f.binary).CombinedOutput()
	require.NoError(t, err, string(out))
	f.apply(t, networkYAML)
	return f
}

// dirPrefix, followed by the process ID, names the temporary directory of a test run.
const dirPrefix = "ovnagent"

// removeStaleDirs removes the directories left by test runs that were killed.
func removeStaleDirs() error {
	dirs, err := filepath.Glob(filepath.Join(os.TempDir(), dirPrefix+"*"))
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		pid := strings.TrimPrefix(filepath.Base(dir), dirPrefix)
		if _, err := os.Stat("/proc/" + pid); err != nil {
			if err := removeTestDir(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeTestDir unmounts the network namespaces below dir and deletes it.
func removeTestDir(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "netns-*", "*"))
	if err != nil {
		return err
	}
	for _, file := range files {
		if err := unix.Unmount(file, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// process is an agent running in the background.
type process struct {
	cmd  *exec.Cmd
	log  *syncBuffer
	done chan struct{} // closed when the process has exited
}

// syncBuffer is a buffer that is safe for concurrent use.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *syncBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *syncBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (p *process) kill(t *testing.T) {
	t.Helper()
	if err := p.cmd.Process.Kill(); !errors.Is(err, os.ErrProcessDone) {
		require.NoError(t, err)
	}
	<-p.done
}

// cleanUp checks that the agents have removed all their interfaces, and stops them. After a failure
// it first deletes the remaining attachments, so that later subtests are unaffected.
func (f *fixture) cleanUp(t *testing.T) {
	t.Helper()
	if t.Failed() {
		objects, err := f.engine.Get(context.WithoutCancel(t.Context()), api.Filter{Kind: model.KindAttachment, VPC: "shop"})
		require.NoError(t, err)
		for _, o := range objects {
			f.deleteAttachments(t, o.Resource.Metadata.Name)
		}
	}
	for hv := 1; hv <= 2; hv++ {
		require.DirExists(t, fmt.Sprint("/proc/", f.readControllerPID(t, hv)), "ovn-controller has exited")
		removed := pollUntil(func() bool { return f.agents[f.hypervisor(hv).Name] == nil || len(f.managedInterfaces(t, hv)) == 0 })
		require.True(t, removed, "interfaces were not removed: %v", f.managedInterfaces(t, hv))
	}
	for name, p := range f.agents {
		p.kill(t)
		delete(f.agents, name)
	}
}

func (f *fixture) readControllerPID(t *testing.T, hv int) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(f.lab.Dir(), f.hypervisor(hv).Name, "controller.pid"))
	require.NoError(t, err, "ovn-controller has exited")
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	return pid
}

// deleteVPC deletes a VPC and all its resources.
func (f *fixture) deleteVPC(t *testing.T, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), testflag.Scale(time.Minute))
	defer cancel()
	_, err := f.engine.Delete(ctx, []model.ID{{Kind: model.KindVPC, Name: name}}, true, api.WaitSB)
	require.NoError(t, err)
}

// hypervisor returns the nth hypervisor, counting from 1.
func (f *fixture) hypervisor(n int) *lab.Hypervisor { return f.lab.Hypervisors[n-1] }

func (f *fixture) netnsDir(hv int) string {
	return filepath.Join(f.dir, "netns-"+f.hypervisor(hv).Name)
}

// runDir returns the directory that stands for /run/ovn-vpc on a hypervisor.
func (f *fixture) runDir(hv int) string { return filepath.Join(f.dir, "run-"+f.hypervisor(hv).Name) }

// unitCapabilities returns the capability bounding set of the systemd unit in setpriv(1) syntax.
func (f *fixture) unitCapabilities(t *testing.T) string {
	t.Helper()
	unit, err := os.ReadFile("../../packaging/ovn-vpc-agent.service")
	require.NoError(t, err)
	match := regexp.MustCompile(`(?m)^CapabilityBoundingSet=(.+)$`).FindSubmatch(unit)
	require.NotNil(t, match)
	return "-all," + strings.Join(strings.Fields(strings.ReplaceAll(strings.ToLower(string(match[1])), "cap_", "+")), ",")
}

// startAgent starts an agent on a hypervisor, killing the previous one if there is any.
func (f *fixture) startAgent(t *testing.T, hv int, args ...string) *process {
	t.Helper()
	return f.startWrappedAgent(t, hv, nil, args...)
}

// startWrappedAgent is like startAgent, but passes the agent's command line to the command wrapper.
func (f *fixture) startWrappedAgent(t *testing.T, hv int, wrapper []string, args ...string) *process {
	t.Helper()
	name := f.hypervisor(hv).Name
	if old := f.agents[name]; old != nil {
		old.kill(t)
	}
	args = slices.Concat([]string{"--net=/run/netns/" + filepath.Base(f.lab.Dir()) + "-" + name}, wrapper, []string{
		"setpriv", "--no-new-privs", "--bounding-set", f.unitCapabilities(t), f.binary, "agent", "-v",
		"--ovs", f.ovsRemote(hv), "--netns-dir", f.netnsDir(hv), "--state-dir", filepath.Join(f.lab.Dir(), name, "state")}, args)
	p := &process{cmd: exec.Command("nsenter", args...), log: &syncBuffer{}, done: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), "OVN_VPC_RUNDIR="+f.runDir(hv), "OVN_RUNDIR="+filepath.Join(f.lab.Dir(), name))
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	require.NoError(t, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // the test normally kills the process
		close(p.done)
	}()
	f.agents[name] = p
	f.logs = append(f.logs, p.log)
	t.Cleanup(func() {
		if t.Failed() && p.log.String() != "" {
			t.Logf("agent log of %s:\n%s", name, p.log)
		}
	})
	return p
}

func (f *fixture) ovsRemote(hv int) string {
	return "unix:" + filepath.Join(f.lab.Dir(), f.hypervisor(hv).Name, "ovsdb.sock")
}

func (f *fixture) apply(t *testing.T, yaml string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), testflag.Scale(time.Minute))
	defer cancel()
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(yaml)})
	require.False(t, diagnostics.HasErrors(), diagnostics.String())
	_, err := f.engine.Apply(ctx, set, false, api.WaitSB)
	require.NoError(t, err)
}

func (f *fixture) deleteAttachments(t *testing.T, names ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), testflag.Scale(time.Minute))
	defer cancel()
	var ids []model.ID
	for _, name := range names {
		ids = append(ids, model.ID{Kind: model.KindAttachment, VPC: "shop", Name: name})
	}
	_, err := f.engine.Delete(ctx, ids, false, api.WaitSB)
	require.NoError(t, err)
}

// attachmentYAML returns an Attachment in the VPC "shop" with additional spec fields.
func attachmentYAML(name, tier, hv, fields string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: shop}, spec: {tier: %s, chassis: %s, %s}}\n",
		name, tier, hv, fields)
}

// firstAddress returns the first IP address of an attachment.
func (f *fixture) firstAddress(t *testing.T, name string) netip.Addr {
	t.Helper()
	objects, err := f.engine.Get(t.Context(), api.Filter{Kind: model.KindAttachment, VPC: "shop", Name: name})
	require.NoError(t, err)
	require.Len(t, objects, 1)
	return objects[0].Status.(*model.AttachmentStatus).Addresses[0]
}

// waitUp waits until the status of each named attachment is up.
func (f *fixture) waitUp(t *testing.T, names ...string) {
	t.Helper()
	var missing []string
	ok := pollUntil(func() bool {
		missing = nil
		objects, err := f.engine.Get(t.Context(), api.Filter{Kind: model.KindAttachment, VPC: "shop"})
		require.NoError(t, err)
		state := map[string]bool{}
		for _, o := range objects {
			up := o.Status.(*model.AttachmentStatus).Up
			state[o.Resource.Metadata.Name] = up != nil && *up
		}
		for _, name := range names {
			if !state[name] {
				missing = append(missing, name)
			}
		}
		return len(missing) == 0
	})
	if !ok {
		bindings, _ := f.lab.Sandbox().SBCtl(t.Context(), "--columns=logical_port,chassis,requested_chassis,up", "list", "Port_Binding")
		interfaces, _ := f.hypervisor(1).Vsctl(t.Context(), "--columns=name,ofport,error,external_ids", "list", "Interface")
		t.Fatalf("not up: %v\n%s\n%s", missing, bindings, interfaces)
	}
}

// pollUntil reports whether condition becomes true within waitTimeout.
func pollUntil(condition func() bool) bool {
	for deadline := time.Now().Add(waitTimeout); !condition(); {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(20 * time.Millisecond)
	}
	return true
}

// managedInterfaces returns the agent's interfaces in the VPC "shop", by attachment name.
func (f *fixture) managedInterfaces(t *testing.T, hv int) map[string]vswitchdb.Interface {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), waitTimeout)
	defer cancel()
	c, err := nbdb.Dial(ctx, nbdb.Options{Remotes: f.ovsRemote(hv), Database: nbdb.OpenVSwitch})
	require.NoError(t, err)
	defer c.Close()
	vs, err := vswitchdb.OpenVSwitch{Client: c}.ReadVSwitch(ctx)
	require.NoError(t, err)
	out := map[string]vswitchdb.Interface{}
	for _, i := range vs.Bridges["br-int"].Interfaces {
		if name, ok := strings.CutPrefix(i.ExternalIDs["ovn-vpc:attachment"], "shop/"); ok {
			require.NotContains(t, out, name, "attachment has two interfaces")
			out[name] = i
		}
	}
	return out
}

// waitPlugged waits until an attachment is plugged and its post-create hook has finished, and
// returns its interface.
func (f *fixture) waitPlugged(t *testing.T, hv int, name string) vswitchdb.Interface {
	t.Helper()
	var i vswitchdb.Interface
	ok := pollUntil(func() bool {
		i = f.managedInterfaces(t, hv)[name]
		hook := parseHookResult(t, i.ExternalIDs["ovn-vpc:post-create"]).State
		return i.ExternalIDs["ovn-vpc:state"] == "plugged" && i.OFPort > 0 && hook != "pending" && hook != "running"
	})
	require.True(t, ok, "not plugged: %v", i)
	return i
}

// waitUnplugged waits until an attachment's interface and network namespace have been removed.
func (f *fixture) waitUnplugged(t *testing.T, hv int, name string) {
	t.Helper()
	ok := pollUntil(func() bool {
		_, exists := f.managedInterfaces(t, hv)[name]
		_, err := os.Lstat(filepath.Join(f.netnsDir(hv), "shop."+name))
		return !exists && os.IsNotExist(err)
	})
	require.True(t, ok, "%s is still plugged", name)
}

// hookResult is the result of a hook as stored in external_ids.
type hookResult struct {
	State   string
	Exit    *int
	Error   string
	Started string
	Seconds float64
	Output  string
}

func parseHookResult(t *testing.T, text string) hookResult {
	t.Helper()
	var h hookResult
	if text != "" {
		require.NoError(t, json.Unmarshal([]byte(text), &h))
	}
	return h
}

// runInGuest runs a program in the namespace of an attachment.
func (f *fixture) runInGuest(ctx context.Context, hv int, name, program string, args ...string) (string, error) {
	args = append([]string{"--net=" + filepath.Join(f.netnsDir(hv), "shop."+name), program}, args...)
	out, err := exec.CommandContext(ctx, "nsenter", args...).CombinedOutput()
	return string(out), err
}

// ping sends count echo requests from an attachment and returns the number of replies.
func (f *fixture) ping(t *testing.T, hv int, name string, to netip.Addr, count int) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), waitTimeout)
	defer cancel()
	out, err := f.runInGuest(ctx, hv, name, "ping", "-n", "-q", "-i", "0.05", "-W", "1", "-c", strconv.Itoa(count), to.String())
	return parsePingReplies(t, out, err)
}

// parsePingReplies returns the number of replies reported in the output of ping(8).
func parsePingReplies(t *testing.T, out string, err error) int {
	t.Helper()
	match := regexp.MustCompile(`(\d+) received`).FindStringSubmatch(out)
	require.NotNil(t, match, "%v: %s", err, out)
	n, err := strconv.Atoi(match[1])
	require.NoError(t, err)
	return n
}

// waitReachable pings until it gets a reply. The first packets on a new path may be lost.
func (f *fixture) waitReachable(t *testing.T, hv int, name string, to netip.Addr) {
	t.Helper()
	require.True(t, pollUntil(func() bool { return f.ping(t, hv, name, to, 1) == 1 }), "%s does not reach %s", name, to)
}

// listLinks returns the names of a hypervisor's kernel interfaces, separated by spaces.
func (f *fixture) listLinks(t *testing.T, hv int) string {
	t.Helper()
	out, err := f.hypervisor(hv).Run(t.Context(), "ip", "-o", "link")
	require.NoError(t, err)
	var names []string
	for _, m := range regexp.MustCompile(`(?m)^\d+: ([^:@]+)`).FindAllStringSubmatch(out, -1) {
		names = append(names, m[1])
	}
	return strings.Join(names, " ")
}

// waitForLinks waits until listLinks returns want. Waiting is necessary because ovs-vswitchd
// removes internal ports some time after their rows are deleted.
func (f *fixture) waitForLinks(t *testing.T, hv int, want string) {
	t.Helper()
	got := ""
	pollUntil(func() bool {
		got = f.listLinks(t, hv)
		return got == want
	})
	require.Equal(t, want, got, "interfaces were left in the kernel")
}
