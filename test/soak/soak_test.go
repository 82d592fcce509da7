// Package soak_test checks that a cluster that is left running loses no packet.
package soak_test

import (
	"context"
	"flag"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var realTime = flag.Bool("real-time", false, "run for an hour with real timers, as make test-soak does")

// waitTimeout limits a command, or the wait for a condition.
var waitTimeout = testflag.Scale(2 * time.Minute)

// TestRunningClusterLosesNoPacket sends packets on all paths. In the first half nothing changes, because a
// recompute in OVN hides faults. In the second half, other tenants make changes.
// The idle TCP connections must then also survive a drain and a rolling deployment.
func TestRunningClusterLosesNoPacket(t *testing.T) {
	testflag.FullOnly(t)
	c := startCluster(t)

	half := 30 * time.Minute
	var restoreAging, restoreAdvertisements []string
	if !*realTime {
		half = 50 * time.Second
		restoreAging, restoreAdvertisements = c.shortenTimers(t)
	}

	clients := c.startDHCPClients(t)
	streams := c.openStreams(t)
	baseline := c.measureBaseline(t)

	ctx, stop := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()
	for i, s := range streams {
		delay := packetInterval * time.Duration(i) / time.Duration(len(streams))
		traffic.Go(func() { s.run(ctx, t, delay) })
	}

	t.Logf("%s: nothing changes for %v", formatTime(time.Now()), half)
	time.Sleep(half)
	if !*realTime {
		// While OVN learns an expired MAC again, it queues only four packets. That is too few if the machine is
		// busy with other tests, and ovn-controller with the tenants' changes.
		c.nbctl(t, restoreAging...)
	}

	t.Logf("%s: other tenants make changes for %v", formatTime(time.Now()), half)
	checkMemory := c.watchMemory(t, half)
	c.runTenants(t, half)
	checkMemory()
	stop()
	traffic.Wait()
	t.Log("\n" + formatLosses(streams))

	for _, s := range streams {
		s.checkIdleConnection(t)
	}
	for _, client := range clients {
		client.checkRenewals(t, half)
	}
	c.checkNoGrowth(t, baseline)
	if *realTime { // a drain needs the uplink checks, which the short run turns off
		c.checkDrain(t, streams)
	}
	c.checkDeployment(t, streams)

	if !*realTime {
		c.nbctl(t, restoreAdvertisements...)
	}
	_, err := c.run(t.Context(), command{args: "drift --exit-code"})
	require.NoError(t, err)
}

// shortenTimers makes leases, MAC bindings and router advertisements come due within the first half.
// Only the lease time is in a spec, so the other changes are drift. The results are the arguments with
// which ovn-nbctl undoes exactly those changes. A repair would also hide any other drift.
func (c *cluster) shortenTimers(t *testing.T) (restoreAging, restoreAdvertisements []string) {
	_, err := c.run(t.Context(), command{args: "patch tier shop/dynamic --set dhcp.leaseTime=60"})
	require.NoError(t, err)

	const threshold = "options:mac_binding_age_threshold"
	var shorten []string
	for _, router := range c.findRows(t, "Logical_Router", threshold+`!=""`) {
		original := c.nbctl(t, "get", "Logical_Router", router, threshold)
		shorten = append(shorten, "--", "set", "Logical_Router", router, threshold+"="+strings.Replace(original, `300"`, `24"`, 1))
		restoreAging = append(restoreAging, "--", "set", "Logical_Router", router, threshold+"="+original)
	}
	for _, port := range c.findRows(t, "Logical_Router_Port", "ipv6_ra_configs:send_periodic=true") {
		shorten = append(shorten, "--", "set", "Logical_Router_Port", port, "ipv6_ra_configs:max_interval=10")
		restoreAdvertisements = append(restoreAdvertisements, "--", "remove", "Logical_Router_Port", port, "ipv6_ra_configs", "max_interval")
	}

	c.nbctl(t, shorten...)
	require.NoError(t, c.lab.WaitHV(t.Context()))
	return restoreAging, restoreAdvertisements
}

// findRows returns the UUIDs of the northbound rows that satisfy a condition of ovn-nbctl(8).
func (c *cluster) findRows(t *testing.T, table, condition string) []string {
	uuids := strings.Fields(c.nbctl(t, "--bare", "--columns=_uuid", "find", table, condition))
	require.NotEmpty(t, uuids, "no %s has %s", table, condition)
	return uuids
}

// formatTime formats a time as the logs of OVN do.
func formatTime(at time.Time) string { return at.UTC().Format("15:04:05.000") }
