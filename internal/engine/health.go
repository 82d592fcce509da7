package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
)

// ReadHealth reads the rows that a query names. It relies on earlier probes, and neither writes nor waits.
func (e *Engine) ReadHealth(ctx context.Context, q *health.Query) (*health.Snapshot, error) {
	if e.SB == nil {
		return nil, errNoSouthbound
	}
	var s health.Snapshot
	var err error
	if s.Probes, err = e.SB.ReadProbes(ctx, q.ProbedPorts); err != nil {
		return nil, err
	}
	if s.Bindings, err = e.SB.ReadBindings(ctx, q.PortsByVPC); err != nil {
		return nil, err
	}
	if s.Configs, err = e.SB.ReadChassisConfigs(ctx, q.ListUplinkChassis(s.Bindings)); err != nil {
		return nil, err
	}
	s.Liveness = &health.Liveness{}
	if chassis := q.ListChassis(s.Bindings); len(chassis) > 0 {
		if s.Liveness, err = e.readLiveness(ctx, chassis...); err != nil {
			return nil, err
		}
	}
	return &s, nil
}
