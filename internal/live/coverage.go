package live

import (
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// startTolerance is the time within which the agents learn that a VPC is to be recorded. A guest whose
// recording begins later than that has come from somewhere else, or was not running.
const startTolerance = 3 * time.Second

// switchOnTolerance is the time that spec.logConnections may take to reach the first agent. It also covers clocks that differ.
const switchOnTolerance = 10 * time.Second

// findRecordingStarts returns since when each attachment has been recorded on its present chassis.
// It omits the attachments for which that is not known.
func (p *placement) findRecordingStarts(answers map[string]api.AgentConnections) map[string]time.Time {
	starts := map[string]time.Time{}
	for chassis, answer := range answers {
		for _, port := range answer.Ports {
			_, isCurrent := p.tiers[port.Datapath]
			if isCurrent && p.chassisOf[port.Attachment] == chassis && !port.Since.IsZero() {
				starts[port.Attachment] = port.Since
			}
		}
	}
	return starts
}

// describeCoverage says what the answers of the agents can contain. recordedSince is the result of findRecordingStarts.
func describeCoverage(
	p *placement, answers map[string]api.AgentConnections, recordedSince map[string]time.Time, unanswered []api.Unanswered, now time.Time,
) api.Coverage {
	coverage := api.Coverage{LogConnections: true, Answered: len(answers), Unanswered: unanswered}
	for _, u := range unanswered {
		if _, isCounted := answers[u.Chassis]; isCounted {
			coverage.Answered--
		}
	}
	addGap := func(reason api.GapReason, ends map[string]time.Time) {
		if len(ends) > 0 {
			until := slices.MaxFunc(slices.Collect(maps.Values(ends)), time.Time.Compare)
			coverage.Gaps = append(coverage.Gaps, api.NewGap(reason, slices.Sorted(maps.Keys(ends)), until))
			coverage.CompleteSince = later(coverage.CompleteSince, until)
		}
	}

	stateless, untracked := p.listUntrackedTiers()
	addGap(api.GapStateless, markUnending(stateless))
	addGap(api.GapInTier, markUnending(untracked))
	addGap(api.GapStopped, markUnending(p.stopped))
	if len(recordedSince) == 0 {
		return coverage
	}

	coverage.Since = p.findFirstRecord(answers)
	// If all guests have left the chassis with the first records, only the VPC knows that there were earlier ones.
	if switchedOn := p.graph.Get(model.VPCID(p.vpc)).State.RecordingSince; coverage.Since.Sub(switchedOn) > switchOnTolerance {
		coverage.Since = switchedOn
	}
	coverage.Since = later(coverage.Since, now.Add(-api.ConnectionRetention))
	coverage.CompleteSince = coverage.Since
	arrivals := map[string]time.Time{}
	for attachment, since := range recordedSince {
		coverage.CompleteSince = later(coverage.CompleteSince, since)
		if since.Sub(coverage.Since) > startTolerance {
			arrivals[attachment] = since
		}
	}
	addGap(api.GapMoved, arrivals)
	for _, reason := range []api.GapReason{api.GapInterrupted, api.GapUnansweredDropped, api.GapFull} {
		ends := map[string]time.Time{}
		for chassis, answer := range answers {
			if until := answer.Gaps[reason]; until.After(coverage.Since) {
				ends[chassis] = until
			}
		}
		addGap(reason, ends)
	}
	if len(unanswered) > 0 {
		coverage.CompleteSince = time.Time{}
	}
	return coverage
}

// markUnending gives each name the zero time, which api.Gap.Until has while connections are missing.
func markUnending(names []string) map[string]time.Time {
	ends := map[string]time.Time{}
	for _, name := range names {
		ends[name] = time.Time{}
	}
	return ends
}

// listUntrackedTiers returns the tiers that track nothing, and those that track only routed traffic.
func (p *placement) listUntrackedTiers() (stateless, onlyRouted []string) {
	tracksInTier := model.HasServices(p.graph, p.vpc) || model.HasSecurityGroups(p.graph, p.vpc)
	for _, tier := range model.List(p.graph, p.vpc, model.KindTier) {
		if model.ACLOf(p.graph, tier).Stateless {
			stateless = append(stateless, tier.Metadata.Name)
		} else if !tracksInTier {
			onlyRouted = append(onlyRouted, tier.Metadata.Name)
		}
	}
	return stateless, onlyRouted
}

// findFirstRecord returns the earliest time at which an agent is known to have recorded the VPC.
func (p *placement) findFirstRecord(answers map[string]api.AgentConnections) (first time.Time) {
	consider := func(t time.Time) {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	for _, answer := range answers {
		for _, port := range answer.Ports {
			if _, isCurrent := p.tiers[port.Datapath]; !isCurrent {
				continue
			}
			consider(port.Since)
			for _, item := range port.Items {
				consider(item.FirstSeen)
			}
		}
	}
	return first
}
