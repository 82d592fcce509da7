package metrics

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
)

const (
	// minHealthTTL is the shortest time for which the health metrics are cached.
	minHealthTTL = 5 * time.Second
	// healthTTLFactor makes the cache last longer if the survey, which reads the health of everything, is slow:
	// after a survey of 1 second, it lasts 30 seconds. A survey of 1,000 VPCs reads all port bindings, and should
	// not keep the southbound database busy.
	healthTTLFactor = 30
	// maxHealthTTL limits the time, because a survey that timed out says nothing about its cost.
	maxHealthTTL = time.Minute
	// healthTimeout limits the database reads during a scrape.
	healthTimeout = 4 * time.Second
)

// healthCollector reports the state of uplinks, gateways and backends. No label names a VPC. It reports
// nothing while the northbound database is not monitored, and unknown states without the southbound database.
type healthCollector struct {
	Options
	uplinks, withoutAgent, drained, gateways, withoutStandby, backends, losingBackends *prometheus.Desc

	mu      sync.Mutex
	cached  []prometheus.Metric
	expires time.Time
}

func newHealthCollector(o Options) *healthCollector {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(namespace+"_"+name, help, labels, nil)
	}
	return &healthCollector{
		Options: o,
		uplinks: describe("uplink_state",
			"1 for the state of an external network on a chassis, and 0 for the other states.", "network", "chassis", "state"),
		withoutAgent: describe("uplink_without_agent",
			"Whether no agent is known to keep the routes of a routed network on a chassis (1) or not (0).", "network", "chassis"),
		drained: describe("chassis_drained",
			"Whether the gateways of an external network avoid a chassis for a reason (1) or not (0).", "network", "chassis", "reason"),
		gateways: describe("gateways",
			"Number of gateways on an external network, by state.", "network", "state"),
		withoutStandby: describe("gateways_without_standby",
			"Number of gateways on an external network that no other chassis could take over.", "network"),
		backends: describe("backends",
			"Number of load balancer backends, by health.", "health"),
		losingBackends: describe("backends_losing_connections",
			"Number of backends that cannot serve but get connections, by whether their load balancer has a health check.", "health_check"),
	}
}

// Describe implements prometheus.Collector.
func (c *healthCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.uplinks
	ch <- c.withoutAgent
	ch <- c.drained
	ch <- c.gateways
	ch <- c.withoutStandby
	ch <- c.backends
	ch <- c.losingBackends
}

// Collect implements prometheus.Collector.
func (c *healthCollector) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Hub.Ready() != nil {
		return
	}

	if start := c.Now(); !start.Before(c.expires) {
		c.refresh()
		ttl := healthTTLFactor * c.Now().Sub(start)
		c.expires = start.Add(min(max(ttl, minHealthTTL), maxHealthTTL))
	}
	for _, m := range c.cached {
		ch <- m
	}
}

// refresh replaces the cached metrics.
func (c *healthCollector) refresh() {
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout) // Collect has no context
	defer cancel()

	c.cached = nil
	var inventory *health.Inventory
	if err := c.Engine.ReadAll(ctx, func(graph *model.Graph) { inventory = health.NewInventory(graph) }); err != nil {
		c.Log.Warn("failed to collect health metrics", "error", err)
		return
	}

	observed := c.Engine.ReadOptionalHealth(ctx, inventory.Query)
	survey := observed.Survey(inventory)
	for _, network := range survey.Networks {
		c.addNetwork(network)
	}
	c.addBackends(survey.LoadBalancers)

	// These metrics have no label for an unknown state, and 0 would claim that a problem has ended.
	if observed.IsLost {
		countsProblems := []*prometheus.Desc{c.withoutAgent, c.withoutStandby, c.losingBackends}
		c.cached = slices.DeleteFunc(c.cached, func(m prometheus.Metric) bool { return slices.Contains(countsProblems, m.Desc()) })
	}
}

func (c *healthCollector) add(desc *prometheus.Desc, value int, labels ...string) {
	c.cached = append(c.cached, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...))
}

func (c *healthCollector) addNetwork(network *health.NetworkSurvey) {
	name := network.Network.Metadata.Name
	gateways := map[model.PathState]int{}
	withoutStandby := 0
	for _, g := range network.Gateways {
		gateways[g.State]++
		if g.HasStandby != nil && !*g.HasStandby {
			withoutStandby++
		}
	}
	c.add(c.withoutStandby, withoutStandby, name)

	for _, state := range []model.PathState{model.PathUp, model.PathDown, model.PathUnknown} {
		c.add(c.gateways, gateways[state], name, string(state))
		for _, uplink := range network.Uplinks {
			c.add(c.uplinks, oneIf(uplink.State == state), name, uplink.Chassis, string(state))
		}
	}

	for _, uplink := range network.Uplinks {
		c.add(c.withoutAgent, oneIf(uplink.Cause.LacksAgent()), name, uplink.Chassis)
	}
	for _, reason := range model.DrainReasons() {
		for _, uplink := range network.Uplinks {
			c.add(c.drained, oneIf(slices.Contains(uplink.Drained, reason)), name, uplink.Chassis, string(reason))
		}
	}
}

func (c *healthCollector) addBackends(balancers []health.LoadBalancerSurvey) {
	byHealth := map[model.Health]int{}
	losing := map[bool]int{} // by whether there is a health check
	for _, balancer := range balancers {
		for _, backend := range balancer.Backends {
			byHealth[backend.Health]++
			losing[backend.Health != model.HealthUnchecked] += oneIf(backend.LosesConnections)
		}
	}

	for _, h := range []model.Health{model.Healthy, model.Unhealthy, model.HealthUnknown, model.HealthUnchecked} {
		c.add(c.backends, byHealth[h], string(h))
	}
	for _, isChecked := range []bool{false, true} {
		c.add(c.losingBackends, losing[isChecked], strconv.FormatBool(isChecked))
	}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
