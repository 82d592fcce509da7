package engine_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// addressLine is a line of the audit trail.
type addressLine struct {
	Msg, Address, Event, Holder, Target, Ports, Caller, Message, Outcome string
	Request                                                              string
	Changes                                                              []string
}

// addressTrail collects the log of an engine.
type addressTrail struct {
	t   *testing.T
	log bytes.Buffer
}

func (f *fixture) recordAddresses() *addressTrail {
	trail := &addressTrail{t: f.test}
	f.Log = slog.New(slog.NewJSONHandler(&trail.log, nil))
	return trail
}

// readLines returns the lines whose message has a prefix, since the last call of takeLines.
func (a *addressTrail) readLines(prefix string) (lines []addressLine) {
	for text := range strings.Lines(a.log.String()) {
		var line addressLine
		require.NoError(a.t, json.Unmarshal([]byte(text), &line))
		if strings.HasPrefix(line.Msg, prefix) {
			lines = append(lines, line)
		}
	}
	return lines
}

// takeLines returns the committed changes of addresses since the last call. It requires that each was
// announced first. No operation may be running.
func (a *addressTrail) takeLines() (lines []addressLine) {
	announced := map[string]bool{}
	for _, line := range a.readLines(auditlog.AddressMessage) {
		change := fmt.Sprint(line.Address, line.Event, line.Holder, line.Target, line.Caller)
		switch line.Outcome {
		case "unknown":
			announced[change] = true
		case "committed":
			require.True(a.t, announced[change], change)
			lines = append(lines, line)
		}
	}
	a.log.Reset()
	return lines
}

// require checks the new lines, each as "ADDRESS EVENT HOLDER > TARGET PORTS".
func (a *addressTrail) require(want ...string) {
	a.t.Helper()
	var got []string
	for _, l := range a.takeLines() {
		got = append(got, strings.TrimRight(fmt.Sprintln(l.Address, l.Event, l.Holder, ">", l.Target, l.Ports), " >\n"))
	}
	require.Equal(a.t, want, got)
}

var auditedShop = shop + publicNetwork(10, 20) + gateway("internet", "addresses: [203.0.113.10]") +
	attachment("a", "app", "addresses: [10.0.1.11]") + attachment("b", "app", "addresses: [10.0.1.12]")

func TestAuditTrailFollowsAddresses(t *testing.T) {
	t.Parallel()
	f := newFixture(t, auditedShop)
	trail := f.recordAddresses()

	www := floatingIP("www", "address: 203.0.113.11", "attachment: a")
	require.NoError(t, f.with(engine.Options{ChangeOptions: api.ChangeOptions{DryRun: true}}).tryApply(www))
	trail.require()
	f.apply(www)
	trail.require("203.0.113.11 taken FloatingIP shop/www > Attachment shop/a")
	f.apply(www + attachment("a", "app", "hostname: other", "allowedAddresses: [10.0.1.99]"))
	trail.require()

	f.apply(floatingIP("www", "attachment: b"))
	trail.require("203.0.113.11 retargeted FloatingIP shop/www > Attachment shop/b")
	f.delete("Attachment b")
	trail.require("10.0.1.12 released Attachment shop/b", "203.0.113.11 retargeted FloatingIP shop/www")

	f.apply(portForward("ssh", "22, 80-81", "a", "floatingIP: www"))
	trail.require("203.0.113.11 taken PortForward shop/ssh > Attachment shop/a tcp/22,tcp/80-81")
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	trail.require("203.0.113.11 released PortForward shop/ssh > Attachment shop/a tcp/22,tcp/80-81")

	f.apply(attachment("a", "app", "addresses: [10.0.1.13]") + virtualIP("vip", "app", "a", "addresses: [10.0.1.11]"))
	trail.require("10.0.1.11 released Attachment shop/a", "10.0.1.13 taken Attachment shop/a",
		"10.0.1.11 taken VirtualIP shop/vip > Attachment shop/a")

	f.delete("VPC shop")
	var released []string
	for _, line := range trail.takeLines() {
		require.Equal(t, "released", line.Event)
		released = append(released, line.Address)
	}
	require.ElementsMatch(t, []string{"10.0.1.11", "10.0.1.13", "203.0.113.10", "203.0.113.11"}, released)
}

func TestAuditTrailHasEveryAddressOfALargeChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	trail := f.recordAddresses()

	const tiers = 6
	count := tiers * testflag.Size(25, 1700) // the long test needs several transactions
	var text string
	for i := range tiers {
		name := fmt.Sprint("t", i)
		text += tier(name, fmt.Sprintf("10.0.%d.0/20", 16*(i+1))) + attachments(name+"-", name, count/tiers)
	}
	result := f.apply(text)
	require.Equal(t, testflag.Long(), result.VPCs[0].Committed > 1)

	lines := trail.takeLines()
	addresses := map[string]bool{}
	for _, line := range lines {
		addresses[line.Address] = true
	}
	require.Len(t, lines, count)
	require.Len(t, addresses, count)
}

func TestAuditTrailHasOnlyTheCommittedPart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	trail := f.recordAddresses()

	// The VPC shop commits first. Another writer then creates the VPC store, which makes the second part fail.
	f.intercept(f.preempt(func(peer *fixture) error { return peer.tryApply(vpc("store", "10.1.0.0/16")) }))
	err := f.with(engine.Options{ChangeOptions: api.ChangeOptions{CreateOnly: true}}).tryApply(
		attachment("a", "app", "addresses: [10.0.1.11]") +
			vpc("store", "10.1.0.0/16") + tier("store/app", "10.1.1.0/24") + attachment("store/a", "app"))
	require.ErrorContains(t, err, "partly committed")
	trail.require("10.0.1.11 taken Attachment shop/a")
}

func TestAuditTrailHasTheRollbackOfAnExpiredChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, auditedShop)
	f.with(engine.Options{ConfirmWithin: time.Minute}).apply(publicBalancer("www", "address: 203.0.113.12", "backends: [a, b]"))

	trail := f.recordAddresses()
	f.Now = func() time.Time { return time.Now().Add(time.Hour) }
	f.RunExpiryRound(f.ctx)
	trail.require("203.0.113.12 released LoadBalancer shop/www > Attachment shop/a, Attachment shop/b tcp/80")
}

func TestAuditTrailSaysThatAReplyWasLost(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	trail := f.recordAddresses()

	f.intercept(loseReply)
	f.apply(attachment("a", "app"))

	lines := trail.readLines(auditlog.AddressMessage)
	require.Len(t, lines, 2)
	require.Equal(t, "unknown", lines[0].Outcome)
	require.Equal(t, "committed", lines[1].Outcome)
	require.Equal(t, f.attachment("a").Addresses[0].String(), lines[1].Address)
}

func TestAuditTrailHasTheIntentBeforeTheCommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	trail := f.recordAddresses()

	// These lines remain if the process is killed during the commit.
	var lines []addressLine
	f.intercept(func(commit func() error) error {
		lines = trail.readLines("")
		return commit()
	})
	f.with(engine.Options{User: "alice", Request: auditlog.Request{ID: "7"}}).apply(attachment("a", "app", "addresses: [10.0.1.11]"))

	require.Equal(t, []addressLine{
		{Msg: "write intent", Caller: "alice", Request: "7", Changes: []string{"create Attachment shop/a"}},
		{Msg: "address change", Address: "10.0.1.11", Event: "taken", Holder: "Attachment shop/a", Caller: "alice", Outcome: "unknown"},
	}, lines)
}

func TestAuditTrailWithdrawsARejectedIntent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	trail := f.recordAddresses()

	f.intercept(failWith(errors.New("the disk is full")))
	require.Error(t, f.tryApply(attachment("a", "app")))

	var got []string
	for _, line := range trail.readLines("") {
		got = append(got, line.Msg+": "+line.Outcome)
	}
	require.Equal(t, []string{"write intent: ", "address change: unknown", "write intent rejected: ", "address change rejected: rejected"}, got)
}

func TestAuditTrailNamesEachCallerOfABatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t, auditedShop+floatingIP("www", "attachment: b"))
	trail := f.recordAddresses()
	f.intercept()

	release := f.blockQueue(id("Attachment a"))
	enqueueAs := func(user string, edit engine.Edit) func() outcome {
		return f.with(engine.Options{User: user, ChangeOptions: api.ChangeOptions{Message: "by " + user}}).enqueue(f.ctx, edit)
	}
	alice := enqueueAs("alice", create(attachment("c", "app")))
	bob := enqueueAs("bob", remove("Attachment b"))
	release()
	require.NoError(t, alice().err)
	require.NoError(t, bob().err)
	require.EqualValues(t, 1, f.db.sent.Load())

	intents := map[string][]string{}
	for _, line := range trail.readLines(auditlog.IntentMessage) {
		intents[line.Caller] = line.Changes
	}
	require.Equal(t, []string{"create Attachment shop/c"}, intents["alice"])
	require.ElementsMatch(t, []string{"delete Attachment shop/b", "update FloatingIP shop/www"}, intents["bob"])

	var got []string
	for _, line := range trail.takeLines() {
		got = append(got, line.Holder+": "+line.Caller+", "+line.Message)
	}
	require.ElementsMatch(t, []string{
		"Attachment shop/c: alice, by alice", "Attachment shop/b: bob, by bob", "FloatingIP shop/www: bob, by bob",
	}, got)
}
