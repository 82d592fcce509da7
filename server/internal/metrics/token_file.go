package metrics

import "github.com/prometheus/client_golang/prometheus"

// RegisterTokenFile adds the state of the token file to a registry. Each scrape calls isFaulty.
func RegisterTokenFile(registry prometheus.Registerer, isFaulty func() bool) error {
	opts := gaugeOpts("token_file_faulty", "Whether the token file is unreadable or has invalid lines (1) or not (0).")
	return registry.Register(prometheus.NewGaugeFunc(opts, func() float64 { return float64(oneIf(isFaulty())) }))
}
