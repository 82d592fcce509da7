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
	s := health.Snapshot{Owner: e.Owner}
	var err error
	if s.Probes, err = e.SB.ReadProbes(ctx, q.ProbedPorts); err != nil {
		return nil, err
	}
	if s.Bindings, err = e.SB.ReadBindings(ctx, q.PortsByVPC); err != nil {
		return nil, err
	}
	if s.Configs, err = e.SB.ReadChassisConfigs(ctx, q.ListConfigChassis(s.Bindings)); err != nil {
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

// ReadOptionalHealth is ReadHealth for callers that can do without the southbound database. If that is
// not available, it logs the error and returns the zero Snapshot.
func (e *Engine) ReadOptionalHealth(ctx context.Context, q *health.Query) *health.Snapshot {
	if e.SB == nil {
		return &health.Snapshot{}
	}
	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	s, err := e.ReadHealth(ctx, q)
	if err != nil {
		e.logSouthboundError(err)
		return &health.Snapshot{}
	}
	return s
}

// mappingChecker returns a plan.Request.FindUnmapped. After an error it stops reading, so that an
// unreachable southbound database delays an operation only once.
func (e *Engine) mappingChecker(ctx context.Context) func(string, []string) []string {
	if e.SB == nil || e.HideHosts {
		return nil
	}
	hasFailed := false
	return func(physicalNetwork string, chassis []string) (unmapped []string) {
		if hasFailed {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
		defer cancel()
		configs, err := e.SB.ReadChassisConfigs(ctx, chassis)
		e.logSouthboundError(err)
		hasFailed = err != nil
		for _, name := range chassis {
			if config, isRegistered := configs[name]; isRegistered && !health.HasBridgeMapping(config, physicalNetwork) {
				unmapped = append(unmapped, name)
			}
		}
		return unmapped
	}
}
