package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/model"
)

const (
	// capacityTTL is how long capacity metrics are cached. The cost of computing them grows with
	// the database, so it must not be paid on every scrape.
	capacityTTL = 10 * time.Second
	// capacityTimeout limits the database read during a scrape.
	capacityTimeout = 5 * time.Second
)

// capacityCollector reports free tier addresses and OVN datapath usage. It reports nothing while
// the database is not monitored.
type capacityCollector struct {
	Options
	freeAddresses, usedDatapaths, datapathLimit *prometheus.Desc

	mu       sync.Mutex
	cached   []prometheus.Metric
	cachedAt time.Time
}

func newCapacityCollector(o Options) *capacityCollector {
	return &capacityCollector{
		Options: o,
		freeAddresses: prometheus.NewDesc(namespace+"_tier_addresses_free",
			"Number of addresses available for automatic allocation.", []string{"vpc", "tier", "cidr"}, nil),
		usedDatapaths: prometheus.NewDesc(namespace+"_vxlan_datapaths_used",
			"Number of logical switches and routers in the northbound database, including unmanaged ones.", nil, nil),
		datapathLimit: prometheus.NewDesc(namespace+"_vxlan_datapaths_limit",
			"Maximum number of logical switches and routers that OVN supports: 4095 with VXLAN, more without.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *capacityCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.freeAddresses
	ch <- c.usedDatapaths
	ch <- c.datapathLimit
}

// Collect implements prometheus.Collector.
func (c *capacityCollector) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Hub.Ready() != nil {
		return
	}
	if now := c.Now(); now.Sub(c.cachedAt) >= capacityTTL {
		c.cachedAt, c.cached = now, append(c.countFreeAddresses(), c.countDatapaths()...)
	}
	for _, m := range c.cached {
		ch <- m
	}
}

func (c *capacityCollector) countFreeAddresses() []prometheus.Metric {
	tiers, attachments := map[model.ID]*model.TierSpec{}, map[model.ID][]*model.AttachmentSpec{}
	for _, o := range c.Hub.Objects() {
		id := o.Resource.ID()
		switch spec := o.Resource.Spec.(type) {
		case *model.TierSpec:
			tiers[id] = spec
		case *model.AttachmentSpec:
			tier := model.ID{Kind: model.KindTier, VPC: id.VPC, Name: spec.Tier}
			attachments[tier] = append(attachments[tier], spec)
		}
	}
	var metrics []prometheus.Metric
	for id, spec := range tiers {
		for _, pool := range model.PrefixUsage(spec, attachments[id]) {
			metrics = append(metrics, prometheus.MustNewConstMetric(c.freeAddresses, prometheus.GaugeValue, float64(pool.Free),
				id.VPC, id.Name, pool.CIDR.String()))
		}
	}
	return metrics
}

// countDatapaths returns nil if the database cannot be read; nb_connected already reports outages.
func (c *capacityCollector) countDatapaths() []prometheus.Metric {
	ctx, cancel := context.WithTimeout(context.Background(), capacityTimeout) // Collect has no context
	defer cancel()
	used, limit, err := c.Engine.Capacity(ctx)
	if err != nil {
		c.Log.Warn("failed to collect datapath metrics", "error", err)
		return nil
	}
	return []prometheus.Metric{
		prometheus.MustNewConstMetric(c.usedDatapaths, prometheus.GaugeValue, float64(used)),
		prometheus.MustNewConstMetric(c.datapathLimit, prometheus.GaugeValue, float64(limit)),
	}
}
