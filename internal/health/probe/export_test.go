package probe

import (
	"context"
	"time"
)

// RunLivenessRound runs one round of MonitorLiveness.
func (p *Prober) RunLivenessRound(ctx context.Context, interval time.Duration) LivenessReport {
	m := &livenessMonitor{prober: p, interval: interval, failedChassis: map[string]bool{}}
	report, _ := m.runRound(ctx)
	return report
}
