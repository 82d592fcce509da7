package observe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A hit is a packet that has matched an ACL row. This file reads the flow counters from the integration bridge,
// periodically and for each request of the API. counters.go assigns them to the rows.
//
// Each tier is a logical switch. Its flows match its tunnel key in the OpenFlow field metadata.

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
	// The update outlives a client that gives up, so that its next request finds the result.
	update := s.requests.DoChan(vpc, func() (any, error) {
		return nil, s.runWithRecovery(func() error { return s.updateVPC(context.WithoutCancel(ctx), vpc) })
	})
	select {
	case <-ctx.Done():
		return api.AgentHits{}, ctx.Err()
	case result := <-update:
		if result.Err != nil {
			return api.AgentHits{}, result.Err
		}
	}

	switches, _ := s.listSwitches()
	hits := api.AgentHits{Switches: []api.AgentSwitchHits{}}
	for _, sw := range switches {
		if sw.vpc == vpc {
			hits.Switches = append(hits.Switches, sw.counters.describe(sw.datapath, sw.lastArrival))
		}
	}
	return hits, nil
}

// updateVPC updates those counters of a VPC that are not recent.
func (s *Service) updateVPC(ctx context.Context, vpc string) error {
	switches, sb := s.listSwitches()
	if sb == nil {
		return errNoSouthbound
	}

	switches = slices.DeleteFunc(switches, func(sw localSwitch) bool {
		return sw.vpc != vpc || sw.counters.isCompleteAt(s.opts.Now().Add(-maxCounterAge))
	})

	var keys []uint64
	for _, sw := range switches {
		keys = append(keys, sw.key)
	}
	if len(keys) > maxSwitchDumps {
		keys = []uint64{openflow.AnyMetadata}
	}
	return s.updateCounters(ctx, sb, switches, keys)
}

// pollCounters updates the counters of all switches.
func (s *Service) pollCounters(ctx context.Context) error {
	switches, sb := s.listSwitches()
	return s.updateCounters(ctx, sb, switches, []uint64{openflow.AnyMetadata})
}

// listSwitches returns copies of the switches, and the southbound database or nil.
func (s *Service) listSwitches() (switches []localSwitch, sb *sbdb.Southbound) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sw := range s.switches {
		switches = append(switches, *sw)
	}
	return switches, s.sb
}

// updateCounters adds the packets since the last update to the counters of some switches. keys must select
// their flows. It holds no lock while it reads, so a large VPC does not delay the requests about others.
func (s *Service) updateCounters(ctx context.Context, sb *sbdb.Southbound, switches []localSwitch, keys []uint64) error {
	if len(switches) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	dumps, err := s.dumpFlows(ctx, switches, keys)
	if err != nil {
		return err
	}

	changed := map[string]localSwitch{}
	for _, sw := range switches {
		if isComplete := sw.counters.addDump(dumps[sw.key]); !isComplete {
			changed[sw.datapath] = sw
		}
	}
	if len(changed) == 0 {
		return nil
	}

	// These switches have flows with unknown cookies. The logical flows show to which rows those belong.
	if sb == nil {
		return errNoSouthbound
	}
	flows, err := sb.ReadLogicalFlows(ctx, slices.Sorted(maps.Keys(changed)), isACLPriority)
	if err != nil {
		return fmt.Errorf("reading logical flows: %w", err)
	}

	for datapath, own := range flows {
		sw := changed[datapath]
		sw.counters.replaceRows(own, dumps[sw.key])
	}
	if len(flows) < len(changed) {
		return errors.New("the rules changed while they were read")
	}
	return nil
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
			// The clauses of a conjunction have no cookie, and count no packets.
			if dump := dumps[flow.Metadata]; dump != nil && flow.Cookie != 0 && isACLPriority(int(flow.Priority)) {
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
