package dns

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Conditions says for each VPC that forwards whether any of its upstream servers answers this hypervisor.
// The result is sorted by VPC. Conditions does not block, and may be called while Run runs.
func (s *Service) Conditions() []api.Condition {
	forwarders := *s.forwarders.Load()
	var conditions []api.Condition
	for _, vpc := range slices.Sorted(maps.Keys(forwarders)) {
		state, reason := s.upstreams.State(forwarders[vpc])
		conditions = append(conditions, api.Condition{Type: api.ConditionDNSUpstream, Subject: vpc, State: state, Message: reason})
	}
	return conditions
}

// publishForwarders makes the upstream servers of the VPCs known outside the goroutine of Run.
func (s *Service) publishForwarders() {
	forwarders := map[string][]netip.Addr{}
	for name, v := range s.vpcs {
		if len(v.forwarders) > 0 {
			forwarders[name] = v.forwarders
		}
	}
	s.forwarders.Store(&forwarders)
}

// probeUpstreams tests the upstream servers of all VPCs, for Conditions. It takes several seconds if a server is
// silent.
func (s *Service) probeUpstreams(ctx context.Context) {
	byVPC := *s.forwarders.Load()
	servers := slices.Concat(slices.Collect(maps.Values(byVPC))...)
	_ = s.runWithRecovery(func() error { return s.upstreams.Probe(ctx, servers) }) // The only error is a panic, which is logged.
}
