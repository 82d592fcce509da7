package agent

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// newCertificateGauge returns the metric for the expiry of the host's certificate. Each scrape reads the file, so it sees a renewal.
func newCertificateGauge(southbound nbdb.Options) prometheus.GaugeFunc {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ovn_vpc_agent_certificate_expiry_timestamp_seconds",
		Help: "Time at which the agent's certificate expires, or 0 if it has no usable certificate.",
	}, func() float64 {
		pair, err := tlsfiles.ReadKeyPair(southbound.Certificate, southbound.PrivateKey)
		if err != nil {
			return 0
		}
		return float64(pair.Leaf.NotAfter.Unix())
	})
}
