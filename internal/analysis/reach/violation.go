package reach

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file lets a gate find out whether a change makes a failing expectation fail for more packets. A verdict cannot
// tell: it is text for people, has at most one problem, and omits forged traffic after the first violation.
//
// The packets are described as the expectation names them, whatever their way. Suppose that a load balancer at
// 203.0.113.5 forwards port 80 to port 8080 of 10.0.1.10 in the tier "web":
//
//	expectation to   packets
//	203.0.113.5      to 203.0.113.5, tcp 80
//	web              to 10.0.1.10, tcp 8080

// maxBlocks limits the memory of a Violation, and of a comparison.
const maxBlocks = 1 << 18

// ErrViolationTooLarge means that the packets which contradict an expectation are too irregular to be compared.
var ErrViolationTooLarge = errors.New("an expectation fails in too many ways to compare them")

// Violation is the exact set of the packets that contradict an expectation.
type Violation struct {
	// Holds and Problem are as in api.Verdict. An expectation can fail without any packets, for example if its
	// endpoints have no address family in common.
	Holds   bool
	Problem string

	policy *Policy
	blocks []api.PacketSet // they may overlap; From and To are never nil
}

// FindViolation returns the packets that contradict an expectation of the VPC. It may return ErrViolationTooLarge.
func (p *Policy) FindViolation(ctx context.Context, expectation *model.Resource) (*Violation, error) {
	v := p.newVerdict(expectation, newEvaluator(false, worklimit.MeterOf(ctx)))
	v.exact = &Violation{policy: p}
	if err := p.verifyExpectation(ctx, v); err != nil {
		return nil, err
	}

	v.exact.Holds = v.Problem == "" && len(v.exact.blocks) == 0
	v.exact.Problem = v.Problem
	return v.exact, nil
}

// add adds some packets, with one block for each IP family that has any.
func (v *Violation) add(packets api.PacketSet) {
	sources := splitByFamily(packets.From)
	destinations := splitByFamily(packets.To)
	for _, f := range traffic.Families() {
		headers := packets.Traffic.Only(f)
		if !headers.Empty() && len(sources[f]) > 0 && len(destinations[f]) > 0 {
			block := api.PacketSet{Traffic: headers, From: iputil.SetOfRanges(sources[f]), To: iputil.SetOfRanges(destinations[f])}
			v.blocks = append(v.blocks, block)
		}
	}
}

// Exceeds reports whether the expectation held in an earlier version of the policy and now fails, or whether
// it fails for a packet for which it did not. It may return ErrViolationTooLarge.
func (v *Violation) Exceeds(ctx context.Context, earlier *Violation) (bool, error) {
	if v.Holds || earlier.Holds {
		return !v.Holds, nil
	}

	// Most blocks have an earlier version that begins at the same addresses. Trying that first avoids quadratic work.
	byCorner := map[[2]netip.Addr][]api.PacketSet{}
	for _, block := range earlier.blocks {
		corner := findCorner(block)
		byCorner[corner] = append(byCorner[corner], block)
	}

	for _, block := range v.blocks {
		rest, err := subtractBlocks(ctx, []api.PacketSet{block}, byCorner[findCorner(block)])
		if err != nil {
			return false, err
		}
		rest, err = subtractBlocks(ctx, rest, earlier.blocks)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(rest, v.leavesGuest) {
			return true, nil
		}
	}
	return false, nil
}

// leavesGuest reports whether a block has other packets than those from a guest to itself. The blocks of a class
// include such packets only if the class has several members, so they would seem new when the second member joins.
func (v *Violation) leavesGuest(block api.PacketSet) bool {
	both := iputil.Union(block.From, block.To).Prefixes()
	isOneAddress := len(both) == 1 && both[0].IsSingleIP()
	return !isOneAddress && !v.policy.staysInGuest(api.ReachChange{Packets: block})
}

// findCorner returns the lowest source and the lowest destination of a block.
func findCorner(block api.PacketSet) [2]netip.Addr {
	lowest := func(addrs *netipx.IPSet) netip.Addr { return addrs.Ranges()[0].From() }
	return [2]netip.Addr{lowest(block.From), lowest(block.To)}
}

// subtractBlocks returns the packets of some blocks that are in none of the removed ones.
func subtractBlocks(ctx context.Context, blocks, removed []api.PacketSet) ([]api.PacketSet, error) {
	meter := worklimit.MeterOf(ctx)
	for _, other := range removed {
		if len(blocks) == 0 {
			break
		}

		meter.Spend(len(blocks) * rectangleSteps)
		var rest []api.PacketSet
		for _, block := range blocks {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			rest = append(rest, subtractBlock(block, other)...)
		}
		if len(rest) > maxBlocks {
			return nil, ErrViolationTooLarge
		}
		blocks = rest
	}
	return blocks, nil
}

// subtractBlock returns the packets of a that are not in b, as at most three disjoint blocks.
func subtractBlock(a, b api.PacketSet) []api.PacketSet {
	if !a.From.Overlaps(b.From) || !a.To.Overlaps(b.To) {
		return []api.PacketSet{a}
	}
	headers := a.Traffic.Intersect(b.Traffic)
	if headers.Empty() {
		return []api.PacketSet{a}
	}

	rest := []api.PacketSet{
		{Traffic: a.Traffic.Minus(b.Traffic), From: a.From, To: a.To},
		{Traffic: headers, From: iputil.Subtract(a.From, b.From), To: a.To},
		{Traffic: headers, From: iputil.Intersect(a.From, b.From), To: iputil.Subtract(a.To, b.To)},
	}
	return slices.DeleteFunc(rest, func(s api.PacketSet) bool {
		return s.Traffic.Empty() || iputil.IsEmpty(s.From) || iputil.IsEmpty(s.To)
	})
}
