package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/audit"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// churnSpecs has a small tier for the guests that come and go. The observer pings them from another tier.
const churnSpecs = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: churn}, spec: {cidrs: [10.0.0.0/16]}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: guests, vpc: churn}, spec: {cidrs: [10.0.0.0/27], acl: default-allow}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: observer, vpc: churn}, spec: {cidrs: [10.0.1.0/24], acl: default-allow}}
--- {apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: ping, vpc: churn}, spec: {rules: [{protocol: icmp}]}}
`

const (
	churnVPC = "churn"
	// churnAddresses is the number of addresses that guests can have in their tier.
	churnAddresses = 29
	// churnGuests is the most guests that exist at the same time.
	churnGuests = 12
	// churnInterval is the time between two new guests.
	churnInterval = 200 * time.Millisecond
	// guestLifetime leaves two intervals to remove a guest before another one takes its place.
	guestLifetime = (churnGuests - 2) * churnInterval
	// pingInterval is the time between two echo requests, and so the resolution of the time to the first ping.
	pingInterval = 5 * time.Millisecond
)

// guestTimeout limits the whole life of a guest.
var guestTimeout = testflag.Scale(time.Minute)

// churn creates and deletes attachments by REST, which the agents plug as network namespaces.
type churn struct {
	lab      *lab.Lab
	client   *client.Client
	observer *lab.Guest

	mu     sync.Mutex
	owners map[netip.Addr]string     // attachment names, from the response to a creation until the request to delete
	up     map[string]chan time.Time // by attachment name; receives the time at which the watch reports "up"
	// These are the times from the request.
	toAddress, toUp, toPing samples
}

// measureChurn lets guests come and go at a steady rate on three hypervisors. It fails if a guest
// does not answer, or if an address has two owners in the responses, in the NB or on the wire.
func (s *suite) measureChurn(b *testing.B) {
	l := labtest.NewTestLab(b, lab.Options{Hypervisors: 3, Preload: lab.Jemalloc})
	f := cost.OpenFixture(b, s.path, l.Sandbox())
	f.Apply(churnSpecs)
	for _, h := range l.Hypervisors {
		s.startAgent(b, h, f.Owner())
	}
	c := &churn{lab: l, client: f.Serve("--sb", l.SB()).Client, owners: map[netip.Addr]string{}, up: map[string]chan time.Time{}}
	defer c.deleteVPC(b)
	c.startObserver(b)
	defer func() { require.NoError(b, c.observer.Unplug(b.Context())) }()

	// There are more attachments than addresses at any scale, so addresses are reused.
	count := churnAddresses + scale(571)
	start := time.Now()
	require.NoError(b, c.run(b.Context(), count))
	// The rate is lower than intended if the guests take longer than their lifetime.
	rate := float64(count-1) / (time.Since(start) - guestLifetime).Seconds()

	report, err := audit.Check(filepath.Join(l.Sandbox().Dir(), "nb.db"))
	require.NoError(b, err)
	require.Empty(b, report.Violations)
	require.GreaterOrEqual(b, report.States, 2*count, "the database's log lacks some of the changes")

	addRows := func(event string, times samples) {
		name := fmt.Sprintf("churn of %d attachments at %.1f/s, request to %s", count, rate, event)
		s.rows = append(s.rows,
			[]string{name + ", p50", formatSeconds(times.median()), "-", "-", "-", "-"},
			[]string{name + ", p99", formatSeconds(times.p99()), "-", "-", "-", "-"})
	}
	addRows("address", c.toAddress)
	addRows("up", c.toUp)
	addRows("first ping", c.toPing)
}

// startAgent runs an agent on a hypervisor until the end of the benchmark. It prints the agent's log after a failure.
func (s *suite) startAgent(b *testing.B, h *lab.Hypervisor, owner string) {
	var log bytes.Buffer
	agent := exec.CommandContext(b.Context(), s.path, "agent", "--ovs", h.DB(), "--owner", owner, "--state-dir", h.StateDir())
	agent.Env = append(agent.Environ(), "OVN_VPC_RUNDIR="+h.StateDir())
	agent.Stderr = &log
	require.NoError(b, h.Do(agent.Start))
	b.Cleanup(func() {
		_ = agent.Wait() // the end of the context kills the agent
		panictest.CheckLog(b, "the agent on "+h.Name, log.String())
		if b.Failed() {
			b.Logf("end of the agent's log on %s:\n%s", h.Name, log.Bytes()[max(0, log.Len()-2000):])
		}
	})
}

// namespaceName returns the name of a guest's network namespace. The lab's prefix lets lab.Sweep find it after a crash.
func (c *churn) namespaceName(attachment string) string {
	return filepath.Base(c.lab.Dir()) + "-guest-" + attachment
}

// create creates an attachment for the agent of a hypervisor, and returns its address.
func (c *churn) create(ctx context.Context, h *lab.Hypervisor, tier, name string) (netip.Addr, error) {
	spec := &model.AttachmentSpec{
		Tier: tier, Chassis: h.Name, SecurityGroups: []string{"ping"},
		Plug: &model.PlugSpec{Type: model.PlugNetns, Name: c.namespaceName(name)},
	}
	created, err := c.client.Attachments().Create(ctx, model.Metadata{VPC: churnVPC, Name: name}, spec, client.CreateOptions{})
	if err != nil {
		return netip.Addr{}, err
	}
	return created.Spec.Addresses[0], nil
}

// adopt waits until the agent has plugged an attachment, and returns its guest.
func (c *churn) adopt(ctx context.Context, h *lab.Hypervisor, name string) (*lab.Guest, error) {
	return h.Adopt(ctx, lab.GuestSpec{Name: c.namespaceName(name), InterfaceID: churnVPC + "/" + name})
}

func (c *churn) startObserver(b *testing.B) {
	h := c.lab.Hypervisors[0]
	_, err := c.create(b.Context(), h, "observer", "observer")
	require.NoError(b, err)
	c.observer, err = c.adopt(b.Context(), h, "observer")
	require.NoError(b, err)
	require.NoError(b, c.observer.WaitPing(b.Context(), netip.MustParseAddr("10.0.1.1")))
}

// deleteVPC deletes the remaining attachments, and waits until the agents have removed their namespaces.
func (c *churn) deleteVPC(b *testing.B) {
	_, err := c.client.Delete(b.Context(), []model.ID{{Kind: model.KindVPC, Name: churnVPC}}, true, api.WaitNone)
	require.NoError(b, err)
	require.Eventually(b, func() bool {
		namespaces, err := filepath.Glob(filepath.Join("/run/netns", c.namespaceName("*")))
		return err == nil && len(namespaces) == 0
	}, guestTimeout, 50*time.Millisecond, "the agents did not remove all namespaces")
}

// run lets count guests come and go. It stops at the first error.
func (c *churn) run(ctx context.Context, count int) error {
	ctx, stop := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop(nil)
	watcher.Go(func() { stop(c.watchUp(ctx)) })

	var guests errgroup.Group
	guests.SetLimit(churnGuests)
	ticker := time.NewTicker(churnInterval)
	defer ticker.Stop()
	for n := 0; n < count && ctx.Err() == nil; n++ {
		h := c.lab.Hypervisors[n%len(c.lab.Hypervisors)]
		name := fmt.Sprint("vm-", n)
		guests.Go(func() error {
			if err := c.runGuest(ctx, h, name); err != nil {
				stop(fmt.Errorf("attachment %s on %s: %w", name, h.Name, err))
			}
			return nil
		})
		<-ticker.C
	}
	return errors.Join(guests.Wait(), context.Cause(ctx))
}

// watchUp notes when each attachment is first up, until ctx ends or the watch fails.
func (c *churn) watchUp(ctx context.Context) error {
	for event, err := range c.client.Watch(ctx, client.WatchOptions{Filter: api.Filter{Kind: model.KindAttachment, VPC: churnVPC}}) {
		if err != nil {
			return fmt.Errorf("watch attachments: %w", err)
		}
		attachment, ok := c.client.Attachments().FromObject(event.Object)
		if !ok || attachment.Status == nil || attachment.Status.Up == nil || !*attachment.Status.Up {
			continue
		}
		c.mu.Lock()
		if up, waiting := c.up[attachment.Metadata.Name]; waiting {
			up <- time.Now()
			delete(c.up, attachment.Metadata.Name)
		}
		c.mu.Unlock()
	}
	return errors.New("the watch of attachments has ended")
}

// runGuest creates an attachment, measures how long it takes to work, and deletes it after guestLifetime.
func (c *churn) runGuest(ctx context.Context, h *lab.Hypervisor, name string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	up := make(chan time.Time, 1)
	c.mu.Lock()
	c.up[name] = up
	c.mu.Unlock()

	start := time.Now()
	endOfLife := time.After(guestLifetime)
	address, err := c.create(ctx, h, "guests", name)
	if err != nil {
		return err
	}
	c.record(&c.toAddress, time.Since(start))
	if err := c.claimAddress(address, name); err != nil {
		return err
	}

	if err := pingUntilReply(ctx, c.observer, address, name); err != nil {
		return err
	}
	c.record(&c.toPing, time.Since(start))
	select {
	case at := <-up:
		c.record(&c.toUp, at.Sub(start))
	case <-ctx.Done():
		return fmt.Errorf("wait until it is up: %w", ctx.Err())
	}

	// The MAC address follows from the IP address, so only the guest's counter tells who has replied.
	guest, err := c.adopt(ctx, h, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, guest.Unplug(ctx)) }()
	replies, err := countEchoReplies(guest)
	if err != nil {
		return err
	}
	if replies == 0 {
		return fmt.Errorf("another guest answered the ping to %s", address)
	}

	<-endOfLife
	c.releaseAddress(address)
	if _, err := c.client.Attachments().Delete(ctx, churnVPC, name, client.WriteOptions{}); err != nil {
		return err
	}
	return guest.WaitRemoved(ctx)
}

func (c *churn) record(into *samples, elapsed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*into = append(*into, elapsed.Seconds())
}

// claimAddress notes the owner of an address. It returns an error if the address already has an owner.
func (c *churn) claimAddress(address netip.Addr, name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if owner, taken := c.owners[address]; taken {
		return fmt.Errorf("got the address %s, which %s still has", address, owner)
	}
	c.owners[address] = name
	return nil
}

func (c *churn) releaseAddress(address netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.owners, address)
}

// pingUntilReply sends an echo request with the token as its data every pingInterval, until one is answered.
// Starting ping(8) would take longer than the interval.
func pingUntilReply(ctx context.Context, from *lab.Guest, to netip.Addr, token string) error {
	const echoRequest, echoReply = 8, 0 // RFC 792
	var conn *net.IPConn
	err := from.Do(func() (err error) {
		conn, err = net.DialIP("ip4:icmp", nil, &net.IPAddr{IP: to.AsSlice()})
		return err
	})
	if err != nil {
		return fmt.Errorf("ping %s: %w", to, err)
	}
	defer conn.Close()

	body := append([]byte{0, 1, 0, 1}, token...) // identifier, sequence number, data
	request := lab.ICMP(netip.IPv4Unspecified(), to, echoRequest, 0, body).Payload
	buffer := make([]byte, 1500)
	for ctx.Err() == nil {
		if _, err := conn.Write(request); err != nil {
			return fmt.Errorf("ping %s: %w", to, err)
		}
		if err := conn.SetReadDeadline(time.Now().Add(pingInterval)); err != nil {
			return fmt.Errorf("ping %s: %w", to, err)
		}
		n, _, err := conn.ReadFrom(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err != nil {
			return fmt.Errorf("ping %s: %w", to, err)
		}
		if buffer[0] == echoReply && bytes.HasSuffix(buffer[:n], body) {
			return nil
		}
	}
	return fmt.Errorf("no reply to a ping to %s: %w", to, ctx.Err())
}

// countEchoReplies returns the number of ICMP echo replies that a guest has sent.
func countEchoReplies(g *lab.Guest) (int, error) {
	var snmp procfs.ProcSnmp
	err := g.Do(func() error {
		thread, err := procfs.NewProc(unix.Gettid())
		if err != nil {
			return err
		}
		snmp, err = thread.Snmp()
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("read the ICMP counters: %w", err)
	}
	return int(*snmp.OutEchoReps), nil
}
