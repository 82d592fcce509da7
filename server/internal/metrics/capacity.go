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

// capacityCollector reports free addresses and OVN datapath usage. It reports nothing while
// the database is not monitored.
type capacityCollector struct {
	Options
	freeAddresses, freeExternalAddresses, usedDatapaths, datapathLimit *prometheus.Desc

	mu       sync.Mutex
	cached   []prometheus.Metric
	cachedAt time.Time
}

func newCapacityCollector(o Options) *capacityCollector {
	return &capacityCollector{
		Options: o,
		freeAddresses: prometheus.NewDesc(namespace+"_tier_addresses_free",
			"Number of addresses available for automatic allocation.", []string{"vpc", "tier", "cidr"}, nil),
		freeExternalAddresses: prometheus.NewDesc(namespace+"_external_network_addresses_free",
			"Number of unused addresses in the pools of an external network.", []string{"network", "cidr"}, nil),
		usedDatapaths: prometheus.NewDesc(namespace+"_vxlan_datapaths_used",
			"Number of logical switches and routers in the northbound database, including unmanaged ones.", nil, nil),
		datapathLimit: prometheus.NewDesc(namespace+"_vxlan_datapaths_limit",
			"Maximum number of logical switches and routers that OVN supports: 4095 with VXLAN, more without.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *capacityCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.freeAddresses
	ch <- c.freeExternalAddresses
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
		c.cachedAt = now
		c.cached = append(c.countFreeAddresses(), c.countDatapaths()...)
	}
	for _, m := range c.cached {
		ch <- m
	}
}

func (c *capacityCollector) countFreeAddresses() []prometheus.Metric {
	objects := c.Hub.Objects()
	referrers := map[model.ID][]*model.Resource{} // for each resource, those that refer to it, such as a tier's attachments
	for _, o := range objects {
		for _, ref := range o.Resource.Refs() {
			referrers[ref.To] = append(referrers[ref.To], o.Resource)
		}
	}

	var metrics []prometheus.Metric
	for _, o := range objects {
		id := o.Resource.ID()
		for _, pool := range model.PrefixUsage(o.Resource, referrers[id]) {
			desc := c.freeAddresses
			labels := []string{id.VPC, id.Name, pool.CIDR.String()}
			if id.Kind == model.KindExternalNetwork {
				desc = c.freeExternalAddresses
				labels = labels[1:] // an external network is in no VPC
			}
			metrics = append(metrics, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(pool.Free), labels...))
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
