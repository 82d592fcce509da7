package probe

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
)

// ReadHealth reads the rows that a query names. It relies on earlier probes, and neither writes nor waits.
func (p *Prober) ReadHealth(ctx context.Context, q *health.Query) (*health.Snapshot, error) {
	if p.SB == nil {
		return nil, ErrNoSouthbound
	}

	s := health.Snapshot{Owner: p.Owner}
	var err error
	if s.Probes, err = p.SB.ReadProbes(ctx, q.ProbedPorts); err != nil {
		return nil, err
	}
	if s.Bindings, err = p.SB.ReadBindings(ctx, q.PortsByVPC); err != nil {
		return nil, err
	}
	if s.Configs, err = p.SB.ReadChassisConfigs(ctx, q.ListConfigChassis(s.Bindings)); err != nil {
		return nil, err
	}

	// Without names, ReadLiveness would read all chassis. But a nil Liveness would mark the snapshot as unavailable.
	s.Liveness = &health.Liveness{}
	if chassis := q.ListChassis(s.Bindings); len(chassis) > 0 {
		if s.Liveness, err = p.ReadLiveness(ctx, chassis...); err != nil {
			return nil, err
		}
	}
	return &s, nil
}

// ReadOptionalHealth is ReadHealth for callers that can do without the southbound database. It returns the
// zero Snapshot if there is none. If that database cannot be read, it logs the error, and sets only IsLost.
func (p *Prober) ReadOptionalHealth(ctx context.Context, q *health.Query) *health.Snapshot {
	if p.SB == nil {
		return &health.Snapshot{IsLost: p.HasLostSB}
	}

	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	s, err := p.ReadHealth(ctx, q)
	if err != nil {
		p.logSouthboundError(err)
		return &health.Snapshot{IsLost: true}
	}
	return s
}
