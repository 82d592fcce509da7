package trace

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// traceCheck is the api.CrossChecker for a trace report. Trace attaches it to the report, so that the CLI
// can send the same packets through ovn-trace(8) and see whether OVN agrees with the simulator.
type traceCheck struct {
	*tracer
	report *api.TraceReport
	walks  []*walk // parallel to report.Paths
}

// AskOVN adds OVN's verdict to each path, and a note for each part that ovn-trace cannot confirm.
func (c *traceCheck) AskOVN(run func(microflow string) (string, error)) error {
	ovns := map[*tracer]*simulate.OVN{c.tracer: c.newOVN(run)}
	if c.peer != nil {
		ovns[c.peer] = c.peer.newOVN(run)
	}
	if c.hasVisibleNeighbor() {
		ovns[c.neighbor.tracer] = c.neighbor.tracer.newOVN(run)
	}

	for i, w := range c.walks {
		// A path between two VPCs has two parts. The first part that OVN does not confirm decides.
		for _, part := range w.listParts() {
			verdict, err := c.compareWalk(ovns[part.tracer], part)
			if err != nil {
				return err
			}

			c.report.Paths[i].OVN = verdict
			if verdict == nil || !verdict.Agrees {
				break
			}
		}
	}
	return nil
}

// compareWalk returns OVN's verdict on a path inside one VPC, or nil if there is none.
func (c *traceCheck) compareWalk(ovn *simulate.OVN, w *walk) (*api.OVNVerdict, error) {
	if ovn == nil { // the part has no tracer: it was not sent, or is in a peer that the caller may not view
		c.noteSkipped("the path in " + w.Hops[0].Location)
		return nil, nil
	}

	got, err := ovn.Compare(w.packet, w.verdict)
	if err != nil {
		return nil, err
	}
	if got.Skipped != "" {
		c.noteSkipped(got.Skipped)
		return nil, nil
	}

	if got.AssumedSNAT && w.Outcome == api.OutcomeForwarded {
		c.noteSkipped("the source translation: OVN has not learned the next hop's MAC")
	}
	if got.Agrees && w.IsForwardedToNextHop() {
		got.Verdict.Outcome = w.Outcome // ovn-trace does not tell a next hop from a destination
	}

	return &api.OVNVerdict{Outcome: got.Verdict.Outcome, Routed: got.Verdict.Routed, Agrees: got.Agrees}, nil
}

func (c *traceCheck) noteSkipped(reason string) {
	if note := "skipped the OVN cross-check for " + reason; !slices.Contains(c.report.Notes, note) {
		c.report.Notes = append(c.report.Notes, note)
	}
}

func (t *tracer) newOVN(run func(microflow string) (string, error)) *simulate.OVN {
	return &simulate.OVN{Network: t.network, Router: translate.RouterName(t.vpc), Run: run}
}
