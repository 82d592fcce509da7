package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	rollbackWouldOpen = "a rollback would keep it, and open"
	allowHTTPS        = "protocol: tcp, ports: [443]"
)

// publishable has a gateway, but no public guest. The ACL of "front" allows all traffic, and so does the group "loose".
var publishable = shop + shopGateway + acl("front", "action: allow") + acl("https", allowHTTPS) +
	tier("front", "10.0.3.0/24", "acl: front") + tier("other", "10.0.4.0/24", "acl: https") +
	securityGroup("loose", "addressGroups: [clients]") + securityGroup("strict", allowHTTPS) +
	document("AddressGroup clients", "cidrs: [198.51.100.0/24]") +
	attachment("plain", "front") + member("loose", "front", "loose") + member("strict", "front", "strict") +
	attachment("other", "other") + virtualIP("v", "front", "plain")

var (
	strictFront = acl("front", allowHTTPS)
	routedFront = gateway("g", "routedTiers: [front]")
)

func publish(guest string) string { return floatingIP("www", "attachment: "+guest) }

// exposureCase has a provisional change of the structure, and a write of attachments or floating IPs.
type exposureCase struct{ stored, change, write string }

// runTogetherAndDuringWait calls check for the write as a part of the provisional change, and for the write after it.
func runTogetherAndDuringWait(f *fixture, name string, c exposureCase, check func(f *fixture, text string)) {
	f.run(name, publishable, func(t *testing.T, f *fixture) {
		f.apply(c.stored)
		provisionalDryRun := engine.Options{ConfirmWithin: time.Hour, ChangeOptions: api.ChangeOptions{DryRun: true}}
		check(f.with(provisionalDryRun), c.change+c.write)

		f.applyProvisional(c.change)
		check(f, c.write)
	})
}

func TestNewFloatingIPMustNotBeOpenedByRollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, c := range map[string]exposureCase{
		"rules of ACL":   {change: strictFront, write: publish("plain")},
		"ACL of tier":    {change: tier("front", "10.0.3.0/24", "acl: https"), write: publish("plain")},
		"security group": {change: securityGroup("loose", allowHTTPS), write: publish("loose")},
		"address group":  {change: document("AddressGroup clients", "cidrs: [198.51.100.0/25]"), write: publish("loose")},
		"new guest":      {change: strictFront, write: attachment("new", "front") + publish("new")},
		"virtual IP":     {change: strictFront, write: floatingIP("www", "virtualIP: v")},
		"holder":         {change: virtualIP("v", "front", "strict"), write: floatingIP("www", "virtualIP: v")},
		"firewall": {stored: attachment("fw", "other", "portSecurity: false"),
			change: tierRoute("inspect", "front", "nextHops: [{attachment: fw}]"), write: publish("plain")},
	} {
		runTogetherAndDuringWait(f, name, c, func(f *fixture, text string) {
			f.requireRejected(text, "FloatingIP shop/www: "+rollbackWouldOpen)
		})
	}
}

func TestFirewallMustNotBeEnabledForARollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t, publishable)
	f.apply(routedFront + attachment("fw", "dmz", "portSecurity: false, enabled: false") +
		tierRoute("inspect", "front", "nextHops: [{attachment: fw}]") + tier("dmz", "10.0.9.0/24", "acl: default-allow"))
	f.applyProvisional(strictFront)
	f.requireRejected(attachment("fw", "dmz", "portSecurity: false"), "Attachment shop/fw: "+rollbackWouldOpen+" tier front")
}

func TestRollbackKeepsTheNextHopOfItsRoute(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	toPartner := func(hop string) string {
		return document("Route r", "destination: 198.51.100.0/24, nextHops: [{"+hop+"}]")
	}
	for name, c := range map[string]struct{ stored, change string }{
		"route":      {toPartner("attachment: fw"), toPartner("attachment: spare")},
		"tier route": {tierRoute("r", "front", "nextHops: [{attachment: fw}]"), tierRoute("r", "front", "nextHops: [{attachment: spare}]")},
	} {
		f.run(name, publishable, func(t *testing.T, f *fixture) {
			f.apply(attachment("fw", "other", "portSecurity: false") + attachment("spare", "other", "portSecurity: false") + c.stored)
			f.applyProvisional(strictFront + c.change)

			deleteGuest := func(name string) error {
				_, err := f.Delete(t.Context(), []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: name}}, false, api.WaitNone)
				return err
			}
			require.ErrorContains(t, deleteGuest("fw"), "a rollback would restore Route shop/r, which needs it as a next hop")
			require.NoError(t, deleteGuest("strict"))
		})
	}
}

func TestHarmlessFloatingIPNeedsNoConfirmation(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, c := range map[string]exposureCase{
		"another tier":           {change: strictFront, write: publish("other")},
		"another group":          {change: securityGroup("loose", allowHTTPS), write: publish("strict")},
		"group hides difference": {change: strictFront, write: publish("strict")},
		"old rules are stricter": {change: acl("https", "protocol: tcp"), write: publish("other")},
		"rule between tiers":     {stored: acl("https", allowHTTPS, "tiers: [app]"), change: acl("https", allowHTTPS), write: publish("other")},
		"held":                   {change: strictFront, write: floatingIP("www")},
		"guest of routed tier":   {stored: routedFront, change: strictFront, write: attachment("new", "front") + member("new2", "front", "loose")},
	} {
		runTogetherAndDuringWait(f, name, c, func(f *fixture, text string) { f.apply(text) })
	}

	f.run("rollback deletes guest or group", publishable, func(t *testing.T, f *fixture) {
		u := f.applyProvisional(strictFront + tier("new", "10.0.5.0/24", "acl: default-allow") + attachment("a", "new") + publish("a") +
			securityGroup("new", "protocol: tcp") + member("b", "front", "new") + member("c", "front", "new, strict"))
		f.apply(floatingIP("b", "attachment: b") + floatingIP("c", "attachment: c"))
		rollBackAsCLI(f, *u)
	})
}

func TestUpdateDuringWaitMustNotBeOpenedByRollback(t *testing.T) {
	t.Parallel()
	disabled := attachment("plain", "front", "enabled: false")
	forward := portForward("ssh", "22", "strict")
	f := newFixture(t, "")
	for name, c := range map[string]exposureCase{
		"floating IP is assigned":   {stored: floatingIP("www"), write: publish("plain")},
		"floating IP is reassigned": {stored: publish("strict"), write: publish("plain")},
		"guest leaves its group":    {stored: publish("strict"), write: attachment("strict", "front")},
		"guest joins another group": {stored: publish("strict"), write: member("strict", "front", "loose, strict")},
		"guest is enabled":          {stored: disabled + publish("plain"), write: attachment("plain", "front")},
		"behind port forward":       {stored: forward, write: attachment("strict", "front")},
		"behind load balancer":      {stored: publicBalancer("lb", "backends: [strict]"), write: attachment("strict", "front")},
		"behind virtual IP":         {stored: virtualIP("v", "front", "strict") + floatingIP("www", "virtualIP: v"), write: attachment("strict", "front")},
		"in routed tier":            {stored: routedFront, write: attachment("strict", "front")},
		"enabled in routed tier":    {stored: routedFront + disabled, write: attachment("plain", "front")},
	} {
		f.run(name, publishable, func(t *testing.T, f *fixture) {
			f.apply(c.stored)
			f.applyProvisional(strictFront)
			f.requireRejected(c.write, rollbackWouldOpen, "awaits confirmation")
			require.ErrorContains(t, editing(put(c.write))(f), rollbackWouldOpen)

			require.NoError(t, confirm(f))
			f.apply(c.write)
		})
	}
}

func TestPublicGuestCanChangeDuringWait(t *testing.T) {
	t.Parallel()
	f := newFixture(t, publishable+publish("plain"))
	f.applyProvisional(strictFront)
	f.apply(attachment("plain", "front", "hostname: h"))
	f.apply(member("plain", "front", "loose"))
	f.delete("Attachment plain")
}

func TestRestoredPortForwardMustNotOpenNewGuest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, publishable+portForward("ssh", "22", "strict"))
	require.NoError(t, f.provisional().tryPrune(publishable))
	f.delete("Attachment strict")
	f.requireRejected(attachment("strict", "front"), rollbackWouldOpen, "tcp 22")
	f.apply(member("strict", "front", "strict"))
}

// A server repeats a failed rollback, so that rollback can still happen.
func TestFailedRollbackStillRestrictsFloatingIPs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, publishable+labVPC)
	f.apply(gateway("g", "addresses: [203.0.113.10]"))
	f.applyProvisional(strictFront + gateway("g", "addresses: [203.0.113.13]"))
	f.apply(gateway("lab/g", "addresses: [203.0.113.10]"))
	f.passDeadline()
	f.requireRejected(publish("plain"), rollbackWouldOpen)
	f.apply(publish("other"))
}

func TestConcurrentWritesAreNotOpenedByRollback(t *testing.T) {
	t.Parallel()
	assign := publish("strict")
	leave := attachment("strict", "front")
	f := newFixture(t, "")
	for name, c := range map[string]struct{ fast, slow string }{"assignment wins": {assign, leave}, "guest wins": {leave, assign}} {
		f.run(name, publishable, func(t *testing.T, f *fixture) {
			f.applyProvisional(strictFront)
			f.intercept(f.preempt(applying(c.fast)))
			f.requireRejected(c.slow, rollbackWouldOpen)
		})
	}
}
