package live

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Drops returns the latest denied packets that match a filter. after is the Cursor of an earlier list, or "".
func (r *Reader) Drops(ctx context.Context, q api.TrafficFilter, after string) (*api.DropList, error) {
	positions, err := parseCursor(after)
	if err != nil {
		return nil, err
	}
	p, err := r.readPlacement(ctx, q.VPC)
	if err != nil {
		return nil, err
	}
	// A client that is following keeps its filter when the resource is deleted.
	if err := p.checkNames(q.Tier, q.Attachment); err != nil && after == "" {
		return nil, err
	}
	if err := r.addPeerChassis(ctx, p); err != nil {
		return nil, err
	}
	if err := r.addOtherAgents(ctx, p); err != nil {
		return nil, err
	}

	// A client that is following asks often, and needs only those other agents that have known the VPC.
	getPosition := func(chassis string) uint64 { return positions[hashChassis(chassis)] }
	if after != "" {
		maps.DeleteFunc(p.otherAgents, func(chassis, _ string) bool { return getPosition(chassis) == 0 })
	}

	answers := r.Agents.ReadDrops(ctx, p.listAllAgents(), q.VPC, getPosition)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	maps.DeleteFunc(answers.Values, func(chassis string, answer api.AgentDrops) bool {
		return p.isOther(chassis) && len(answer.Items) == 0
	})

	vpc := p.graph.Get(model.VPCID(q.VPC))
	list := &api.DropList{
		Answered:   p.countCurrent(maps.Keys(answers.Values)),
		Unanswered: r.listUnanswered(p, answers.Failures, nil),
		LogDenied:  vpc.Spec.(*model.VPCSpec).LogDenied,
	}
	for chassis, answer := range answers.Values {
		positions[hashChassis(chassis)] = answer.Position
		if !p.isOther(chassis) {
			list.Since = later(list.Since, answer.Since)
		}
	}
	if !list.Since.IsZero() {
		list.Since = later(list.Since, later(p.createdAt, vpc.State.LoggingSince))
	}
	list.Cursor = positions.String()

	list.Items, list.Lost = selectDrops(q, after != "", r.Now(), p, answers.Values)
	r.hidePeerChassis(p, list)
	if len(list.Items) == 0 {
		return list, nil
	}

	causes, err := newCauseFinder(r.Owner, q.VPC, p.graph)
	if err != nil {
		return nil, err
	}
	for i := range list.Items {
		causes.explain(&list.Items[i])
		list.Items[i].Traceable = causes.isTraceable(list.Items[i])
	}
	return list, nil
}

// hidePeerChassis removes the names of chassis that the caller may not see from the packets and losses of a list.
func (r *Reader) hidePeerChassis(p *placement, list *api.DropList) {
	for i, drop := range list.Items {
		list.Items[i].Chassis = r.displayChassis(p, drop.Chassis)
	}
	for i, loss := range list.Lost {
		list.Lost[i].Chassis = r.displayChassis(p, loss.Chassis)
	}
}

// selectDrops merges the answers of the agents. It returns the packets that a query selects, and the losses during their time.
// isFollowing says that the client has sent a cursor, and so expects every packet since its last call.
func selectDrops(
	q api.TrafficFilter, isFollowing bool, now time.Time, p *placement, answers map[string]api.AgentDrops,
) ([]api.Drop, []api.DropLoss) {
	start := p.createdAt // an earlier VPC has had the same datapaths if ovn-northd has missed its deletion
	if q.Since > 0 {
		start = later(start, now.Add(-q.Since))
	}

	drops := []api.Drop{}
	chassisNames := slices.Sorted(maps.Keys(answers))
	for _, chassis := range chassisNames {
		for _, item := range answers[chassis].Items {
			tier, isCurrent := p.tiers[item.Datapath]
			drop := api.Drop{
				Time: item.Time, Chassis: chassis, Tier: tier, Attachment: item.Attachment, Direction: item.Direction,
				PacketHeader: item.PacketHeader, Action: item.Action, Row: item.Row,
			}
			if drop.Direction == model.Egress && translate.IsIngressRuleName(drop.Row) {
				// The sender's chassis has applied the receiver's rule, before OVN has chosen the receiver's port.
				drop.Direction = model.Ingress
				drop.Attachment = p.holders[drop.Destination]
			}
			drop.RemoteAttachment = p.holders[drop.RemoteAddress()]
			if isCurrent && !drop.Time.Before(start) && matches(q, drop) {
				drops = append(drops, drop)
			}
		}
	}
	slices.SortStableFunc(drops, func(a, b api.Drop) int { return a.Time.Compare(b.Time) })

	// Keep the latest packets. For a client that is following, the others count as lost.
	limit := cmp.Or(q.Limit, api.DefaultDropLimit)
	if isFollowing {
		limit = cmp.Or(q.Limit, api.MaxDropLimit)
	}
	overflow := map[string]uint64{}
	if excess := len(drops) - limit; excess > 0 && isFollowing {
		for _, drop := range drops[:excess] {
			overflow[drop.Chassis]++
		}
		drops = drops[excess:]
	} else if excess > 0 { // the client has asked only for the latest packets
		drops = drops[excess:]
		start = drops[0].Time
	}

	var lost []api.DropLoss
	for _, chassis := range chassisNames {
		losses := answers[chassis].Lost
		isInterrupted := slices.ContainsFunc(losses, func(l api.AgentLoss) bool { return l.Reason == api.LossInterrupted })
		if q.Since > 0 && !isInterrupted { // an agent knows nothing from before its start
			losses = append(slices.Clone(losses), api.AgentLoss{Reason: api.LossInterrupted, Until: answers[chassis].Since})
		}
		for _, loss := range losses {
			switch {
			case loss.Until.Before(start): // it ended before the time that the list covers
			case loss.Reason == api.LossOverflow:
				overflow[chassis] += loss.Count
			default:
				lost = append(lost, api.DropLoss{Chassis: chassis, Reason: loss.Reason})
			}
		}
		if overflow[chassis] > 0 {
			lost = append(lost, api.DropLoss{Chassis: chassis, Reason: api.LossOverflow, Count: overflow[chassis]})
		}
	}
	return drops, lost
}

// matches reports whether a packet passes the filters of a query, other than those for its time.
func matches(q api.TrafficFilter, d api.Drop) bool {
	isPort := func(port *uint16) bool { return port != nil && *port == q.Port }

	// Each case is a filter that rejects the packet.
	switch {
	case q.Attachment != "" && d.Attachment != q.Attachment && d.RemoteAttachment != q.Attachment:
	case q.Tier != "" && d.Tier != q.Tier:
	case q.Direction != "" && d.Direction != q.Direction:
	case q.Address.IsValid() && !q.Address.Contains(d.Source) && !q.Address.Contains(d.Destination):
	case q.Protocol != "" && q.Protocol != model.ProtoAll && d.Protocol != q.Protocol:
	case q.Port != 0 && !isPort(d.SourcePort) && !isPort(d.DestinationPort):
	default:
		return true
	}
	return false
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
