package observe

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// pollInterval is the time between two reads of all counters. The packets since the last read are
	// lost when ovn-controller replaces a flow.
	pollInterval = 15 * time.Second
	// maxCounterAge is how long a read of the counters serves requests. It limits the load on ovs-vswitchd.
	maxCounterAge = time.Second
	// maxSwitchDumps is the number of switches whose dumps together cost ovs-vswitchd as much as a dump of all flows.
	maxSwitchDumps = 8
)

// ReadHits returns the current counters of a VPC.
func (s *Service) ReadHits(ctx context.Context, vpc string) (api.AgentHits, error) {
	unlock, err := s.lockCounters(ctx)
	if err != nil {
		return api.AgentHits{}, err
	}
	defer unlock()
	switches, sb := s.listSwitches()
	if sb == nil {
		return api.AgentHits{}, errNoSouthbound
	}
	switches = slices.DeleteFunc(switches, func(sw localSwitch) bool { return sw.vpc != vpc })
	outdated := slices.DeleteFunc(slices.Clone(switches), func(sw localSwitch) bool {
		return s.opts.Now().Sub(sw.counters.readAt) < maxCounterAge
	})
	var keys []uint64
	for _, sw := range outdated {
		keys = append(keys, sw.key)
	}
	if len(keys) > maxSwitchDumps {
		keys = []uint64{openflow.AnyMetadata}
	}
	changed, err := s.countKnownFlows(ctx, outdated, keys)
	if err != nil {
		return api.AgentHits{}, err
	}
	flows, err := readLogicalFlows(ctx, sb, changed)
	if err != nil {
		return api.AgentHits{}, err
	}
	for datapath, counters := range changed {
		counters.replaceRows(flows[datapath], counters.pending)
	}

	hits := api.AgentHits{Switches: []api.AgentSwitchHits{}}
	for _, sw := range switches {
		hits.Switches = append(hits.Switches,
			api.AgentSwitchHits{Datapath: sw.datapath, LastArrival: sw.lastArrival.UTC(), Rows: sw.counters.listRows()})
	}
	return hits, nil
}

// pollCounters updates the counters of all switches.
func (s *Service) pollCounters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	unlock, err := s.lockCounters(ctx)
	if err != nil {
		return err
	}
	startedAt := s.opts.Now()
	switches, sb := s.listSwitches()
	// Open vSwitch visits all its flows for each request, so one request is cheaper than one for each switch.
	changed, err := s.countKnownFlows(ctx, switches, []uint64{openflow.AnyMetadata})
	unlock()
	if err != nil {
		return err
	}

	// After the agent's start, this reads the rules of all VPCs. That can take longer than a request may wait.
	flows, err := readLogicalFlows(ctx, sb, changed)
	if err != nil {
		return err
	}

	unlock, err = s.lockCounters(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	for datapath, counters := range changed {
		hasNewerRows := counters.pending == nil || counters.readAt.After(startedAt) // from a request in the meantime
		if !hasNewerRows {
			counters.replaceRows(flows[datapath], counters.pending)
		}
	}
	return nil
}

func (s *Service) lockCounters(ctx context.Context) (unlock func(), err error) {
	select {
	case s.countersLock <- struct{}{}:
		return func() { <-s.countersLock }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// listSwitches returns copies of the switches, and the southbound database or nil.
func (s *Service) listSwitches() (switches []localSwitch, sb *ovs.Southbound) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sw := range s.switches {
		switches = append(switches, *sw)
	}
	return switches, s.sb
}

// countKnownFlows adds the packets since the last read to the counters of some switches. keys must select
// their flows. It returns the counters that need replaceRows, by datapath.
func (s *Service) countKnownFlows(ctx context.Context, switches []localSwitch, keys []uint64) (map[string]*switchCounters, error) {
	if len(switches) == 0 {
		return nil, nil
	}
	dumps, err := s.dumpFlows(ctx, switches, keys)
	if err != nil {
		return nil, err
	}
	changed := map[string]*switchCounters{}
	for _, sw := range switches {
		if isComplete := sw.counters.addDump(dumps[sw.key]); !isComplete {
			changed[sw.datapath] = sw.counters
		}
	}
	return changed, nil
}

// readLogicalFlows returns the logical flows that may belong to the ACL rows of some switches, by datapath.
func readLogicalFlows(ctx context.Context, sb *ovs.Southbound, changed map[string]*switchCounters) (map[string][]ovs.LogicalFlow, error) {
	if len(changed) == 0 {
		return nil, nil
	}
	if sb == nil {
		return nil, errNoSouthbound
	}
	flows, err := sb.ReadLogicalFlows(ctx, slices.Sorted(maps.Keys(changed)), isACLPriority)
	if err != nil {
		return nil, fmt.Errorf("reading logical flows: %w", err)
	}
	return flows, nil
}

// dumpFlows returns the flows that may belong to ACL rows, by the tunnel key of each switch.
func (s *Service) dumpFlows(ctx context.Context, switches []localSwitch, keys []uint64) (map[uint64]*flowDump, error) {
	socket, err := s.findSocket()
	if err != nil {
		return nil, err
	}
	dumps := map[uint64]*flowDump{}
	for _, sw := range switches {
		dumps[sw.key] = &flowDump{startedAt: s.opts.Now()}
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		err := openflow.DumpFlows(ctx, socket, key, func(flow openflow.Flow) {
			if dump := dumps[flow.Metadata]; dump != nil && isACLPriority(int(flow.Priority)) {
				dump.add(flow)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	for _, dump := range dumps {
		dump.endedAt = s.opts.Now()
	}
	return dumps, nil
}
