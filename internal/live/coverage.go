package live

import (
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A connection that is not in the list was either never made, or not recorded. A user who writes rules from the list
// must know which, so Reader.Connections adds an api.Coverage. For example:
//
//	 9:00  spec.logConnections is switched on       Since
//	10:00  the agent on hv1 is back after a stop    end of the gap "interrupted"
//	11:00  web-1 migrates to hv2                    end of the gap "moved", and CompleteSince
//
// The list has connections from 9:00 on, but only from 11:00 on does it have all of them. Other gaps are
// ongoing, such as a stateless tier. Those are listed too, but do not affect CompleteSince.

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
	coverage := api.Coverage{
		LogConnections: true,
		Answered:       countFullAnswers(answers, unanswered),
		Unanswered:     unanswered,
		Gaps:           p.listOngoingGaps(),
	}
	if len(recordedSince) == 0 {
		return coverage // no guest is recorded, so there are no times to report
	}

	coverage.Since = p.findCoverageStart(answers, now)
	pastGaps := p.listPastGaps(coverage.Since, answers, recordedSince)
	coverage.Gaps = append(coverage.Gaps, pastGaps...)

	// While the connections of a chassis are missing, the list is not complete for any time.
	if len(unanswered) == 0 {
		coverage.CompleteSince = findCompleteSince(coverage.Since, recordedSince, pastGaps)
	}
	return coverage
}

// countFullAnswers leaves out a chassis whose answer is incomplete. Such a chassis is in both arguments.
func countFullAnswers(answers map[string]api.AgentConnections, unanswered []api.Unanswered) int {
	count := len(answers)
	for _, u := range unanswered {
		if _, isCounted := answers[u.Chassis]; isCounted {
			count--
		}
	}
	return count
}

// findCoverageStart returns when the recording of the VPC began, or the oldest time that the agents still keep.
func (p *placement) findCoverageStart(answers map[string]api.AgentConnections, now time.Time) time.Time {
	firstRecord := p.findFirstRecord(answers)
	switchedOn := p.graph.Get(model.VPCID(p.vpc)).State.RecordingSince
	oldestKept := now.Add(-api.ConnectionRetention)

	// Suppose that the recording began on hv1 at 9:00, and that all guests moved to hv2 at 11:00. Only hv2 is
	// asked, so the first record is from 11:00. Starting there would hide that two hours are missing.
	if firstRecord.Sub(switchedOn) > switchOnTolerance {
		return later(switchedOn, oldestKept)
	}
	return later(firstRecord, oldestKept)
}

// findCompleteSince returns the time from which every running guest has been recorded without a gap.
func findCompleteSince(start time.Time, recordedSince map[string]time.Time, pastGaps []api.Gap) time.Time {
	latest := start
	for _, since := range recordedSince {
		latest = later(latest, since)
	}
	for _, gap := range pastGaps {
		latest = later(latest, gap.Until)
	}
	return latest
}

// listPastGaps returns the gaps that have ended after start. There is at most one for each reason, which
// lasts until the last of its tiers, attachments or chassis was recorded again.
func (p *placement) listPastGaps(
	start time.Time, answers map[string]api.AgentConnections, recordedSince map[string]time.Time,
) (gaps []api.Gap) {
	add := func(reason api.GapReason, endsByName map[string]time.Time) {
		if len(endsByName) > 0 {
			until := slices.MaxFunc(slices.Collect(maps.Values(endsByName)), time.Time.Compare)
			gaps = append(gaps, api.NewGap(reason, slices.Sorted(maps.Keys(endsByName)), until))
		}
	}

	add(api.GapUntracked, p.findTrackingStarts(start))

	// A guest that has arrived late may have left its earlier connections on another chassis.
	arrivals := map[string]time.Time{}
	for attachment, since := range recordedSince {
		if since.Sub(start) > startTolerance {
			arrivals[attachment] = since
		}
	}
	add(api.GapMoved, arrivals)

	// The agents report the other gaps themselves.
	for _, reason := range []api.GapReason{api.GapInterrupted, api.GapUnansweredDropped, api.GapFull} {
		ends := map[string]time.Time{}
		for chassis, answer := range answers {
			if until := answer.Gaps[reason]; until.After(start) {
				ends[chassis] = until
			}
		}
		add(reason, ends)
	}
	return gaps
}

// findTrackingStarts returns the times at which tiers began to track more connections, if that was after start and their creation.
func (p *placement) findTrackingStarts(start time.Time) map[string]time.Time {
	// The oldest of these resources has turned on the tracking inside tiers. If it has replaced another, the time is too late.
	var created []time.Time
	for _, kind := range []model.Kind{model.KindSecurityGroup, model.KindLoadBalancer, model.KindPortForward} {
		for _, r := range model.List(p.graph, p.vpc, kind) {
			created = append(created, r.CreationTime)
		}
	}
	var inTierSince time.Time
	if len(created) > 0 {
		inTierSince = slices.MinFunc(created, time.Time.Compare)
	}

	starts := map[string]time.Time{}
	for _, tier := range model.List(p.graph, p.vpc, model.KindTier) {
		since := later(inTierSince, tier.State.StatefulSince)
		if acl := p.graph.Get(model.ID{Kind: model.KindACL, VPC: p.vpc, Name: tier.Spec.(*model.TierSpec).ACL}); acl != nil {
			since = later(since, acl.State.StatefulSince)
		}
		if since.After(later(start, tier.CreationTime)) && !model.ACLOf(p.graph, tier).Stateless {
			starts[tier.Metadata.Name] = since
		}
	}
	return starts
}

// listOngoingGaps returns the gaps in which connections are still missing.
func (p *placement) listOngoingGaps() (gaps []api.Gap) {
	var noEnd time.Time
	add := func(reason api.GapReason, names []string) {
		if len(names) > 0 {
			sorted := slices.Compact(slices.Sorted(slices.Values(names)))
			gaps = append(gaps, api.NewGap(reason, sorted, noEnd))
		}
	}

	stateless, onlyRouted := ListUntrackedTiers(p.graph, p.vpc)
	add(api.GapStateless, stateless)
	add(api.GapInTier, onlyRouted)
	add(api.GapStopped, p.stopped)
	return gaps
}

// ListUntrackedTiers returns the tiers of a VPC that track nothing, and those that track only routed traffic.
func ListUntrackedTiers(v model.View, vpc string) (stateless, onlyRouted []string) {
	tracksInTier := model.HasServices(v, vpc) || model.HasSecurityGroups(v, vpc)
	for _, tier := range model.List(v, vpc, model.KindTier) {
		if model.ACLOf(v, tier).Stateless {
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
		if t.IsZero() { // the agent does not know this time
			return
		}
		if first.IsZero() || t.Before(first) {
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
