package live

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Connections returns the recorded connections that match a query. For a VPC without
// spec.logConnections, it asks no agent and returns an empty list.
func (r *Reader) Connections(ctx context.Context, q api.TrafficFilter) (*api.ConnectionList, error) {
	p, err := r.readPlacement(ctx, q.VPC)
	if err != nil {
		return nil, err
	}
	if err := p.checkNames(q.Tier, q.Attachment); err != nil {
		return nil, err
	}

	vpc := p.graph.Get(model.VPCID(q.VPC))
	if !vpc.Spec.(*model.VPCSpec).LogConnections {
		return &api.ConnectionList{Items: []api.Connection{}}, nil
	}

	answers := r.Agents.ReadConnections(ctx, p.agents, q.VPC)
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	for chassis, answer := range answers.Values {
		if !answer.RecordingSince.Equal(vpc.State.RecordingSince) { // the agent still has an earlier VPC with this name
			answers.Values[chassis] = api.AgentConnections{}
		}
	}

	// A chassis also counts as unanswered if its answer lacks a guest, or if it could not be asked at all.
	recordedSince := p.findRecordingStarts(answers.Values)
	gaps := map[string]string{}
	for attachment, chassis := range p.chassisOf {
		if _, hasAnswered := answers.Values[chassis]; hasAnswered && recordedSince[attachment].IsZero() {
			gaps[chassis] = "the agent has not begun to record all guests yet"
		}
	}
	for _, name := range p.stopped {
		// ovn-controller removes its chassis when it exits, but the guests keep running.
		spec := p.graph.Get(model.ID{Kind: model.KindAttachment, VPC: q.VPC, Name: name}).Spec.(*model.AttachmentSpec)
		if spec.IsEnabled() && spec.Chassis != "" && p.guestTiers[spec.Chassis] == nil {
			gaps[spec.Chassis] = "the chassis is not registered in the southbound database"
		}
	}

	connections, outdated := mergeConnections(p, answers.Values, recordedSince)
	coverage := describeCoverage(p, answers.Values, recordedSince, r.listUnanswered(p, answers.Failures, gaps), r.Now())
	coverage.Gaps = append(coverage.Gaps, outdated...)
	return &api.ConnectionList{Items: selectConnections(q, r.Now(), connections), Coverage: coverage}, nil
}

// selectConnections returns the connections that a query selects, in the order of api.ConnectionList.
func selectConnections(q api.TrafficFilter, now time.Time, connections []api.Connection) []api.Connection {
	selected := []api.Connection{}
	for _, c := range connections {
		isRecent := q.Since == 0 || now.Sub(c.LastSeen) <= q.Since
		if isRecent && matchesEndpoints(q, c) && matchesHeader(q, c) {
			selected = append(selected, c)
		}
	}

	// A limit keeps the connections that were seen last.
	if 0 < q.Limit && q.Limit < len(selected) {
		slices.SortFunc(selected, func(a, b api.Connection) int { return cmp.Or(b.LastSeen.Compare(a.LastSeen), compareConnections(a, b)) })
		selected = selected[:q.Limit]
	}
	slices.SortFunc(selected, compareConnections)
	return selected
}

// matchesEndpoints applies the filters for the attachment, the tier and the direction. Ingress looks at the
// server, and egress at the client. A next hop both receives and sends, so it counts for both.
func matchesEndpoints(q api.TrafficFilter, c api.Connection) bool {
	endpoints := []api.ConnectionEndpoint{c.NextHop}
	if q.Direction != model.Ingress {
		endpoints = append(endpoints, c.Client)
	}
	if q.Direction != model.Egress {
		endpoints = append(endpoints, c.Server)
	}

	hasAttachment := func(e api.ConnectionEndpoint) bool { return q.Attachment == "" || e.Attachment == q.Attachment }
	hasTier := func(e api.ConnectionEndpoint) bool {
		if q.Tier == "" {
			return q.Direction == "" || e.Tier != "" // a direction alone selects the ends in any tier
		}
		return e.Tier == q.Tier
	}
	return slices.ContainsFunc(endpoints, hasAttachment) && slices.ContainsFunc(endpoints, hasTier)
}

func matchesHeader(q api.TrafficFilter, c api.Connection) bool {
	addresses := []netip.Addr{c.Client.Address, c.Server.Address, c.Via.Addr()}
	hasAddress := !q.Address.IsValid() || slices.ContainsFunc(addresses, q.Address.Contains)
	hasProtocol := q.Protocol == "" || q.Protocol == model.ProtoAll || q.Protocol == c.Protocol
	hasPort := q.Port == 0 || q.Port == c.Port || q.Port == c.Via.Port()
	return hasAddress && hasProtocol && hasPort
}

func compareConnections(a, b api.Connection) int {
	return cmp.Or(
		compareEndpoints(a.Client, b.Client),
		compareEndpoints(a.Server, b.Server),
		cmp.Compare(a.Protocol, b.Protocol),
		cmp.Compare(a.Port, b.Port),
		cmp.Compare(a.ICMPType, b.ICMPType),
		cmp.Compare(a.ICMPCode, b.ICMPCode),
		a.Client.Address.Compare(b.Client.Address),
		a.Server.Address.Compare(b.Server.Address),
		a.Via.Compare(b.Via),
	)
}

// compareEndpoints puts the endpoints without an attachment first, in the order of their addresses.
func compareEndpoints(a, b api.ConnectionEndpoint) int {
	if a.Attachment == "" && b.Attachment == "" {
		return a.Address.Compare(b.Address)
	}
	return cmp.Compare(a.Attachment, b.Attachment)
}
