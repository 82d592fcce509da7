package analysis

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// The change of an external network passes the gates of every VPC on that network. Two rules keep the tenants
// from making it slow: a VPC is analyzed only if the change can affect it, and then only with a limited amount of work.

// maxVPCSteps limits each analysis of one VPC for such a change, in the steps of package worklimit. It is about 0.2 seconds.
const maxVPCSteps = 10_000_000

// IsShared reports whether only Shared resources change, so that the VPC's owner has not asked for the change.
func (c Change) IsShared() bool {
	return !slices.ContainsFunc(c.Changed, func(id model.ID) bool { return id.Scope() != model.SharedScope })
}

// limitWork returns the context for one analysis of the VPC. It has a limit only if the change IsShared.
func (c Change) limitWork(ctx context.Context) (context.Context, context.CancelFunc) {
	if !c.IsShared() {
		return context.WithCancel(ctx)
	}
	return worklimit.WithLimit(ctx, maxVPCSteps)
}

// describeSkip returns the reason why an analysis has no result.
func describeSkip(err error) string {
	switch {
	case errors.Is(err, worklimit.ErrExceeded):
		return "the VPC is too large to analyze during a change of an external network"
	case errors.Is(err, context.DeadlineExceeded):
		return "the analysis takes too long"
	}
	problem, _ := describeError(err)
	return problem
}

// runWithinLimit runs an analysis with limitWork. It may return worklimit.ErrExceeded.
func (c Change) runWithinLimit(ctx context.Context, analyze func(context.Context) error) error {
	ctx, cancel := c.limitWork(ctx)
	defer cancel()
	err := analyze(ctx)
	if worklimit.IsExceeded(ctx) {
		return worklimit.ErrExceeded
	}
	return err
}

// warnAboutUnchecked returns the warning that the VPC's expectations could not be verified.
func (c Change) warnAboutUnchecked(cause error) diag.Diagnostic {
	var names []string
	for _, r := range model.List(c.After, c.VPC, model.KindExpectation) {
		names = append(names, r.Metadata.Name)
	}
	problem := fmt.Sprintf("its expectations were not checked (%s): %s", diag.Abbreviate(names), describeSkip(cause))
	return model.Placeholder(model.VPCID(c.VPC)).FieldWarning("", problem, "check them with ovn-vpc verify --vpc "+c.VPC)
}

// getNetworkSpecs returns both versions of an updated external network. It returns false for other changes.
func (c Change) getNetworkSpecs(id model.ID) (before, after *model.ExternalNetworkSpec, ok bool) {
	if id.Kind != model.KindExternalNetwork || c.Before.Get(id) == nil || c.After.Get(id) == nil {
		return nil, nil, false
	}
	return c.Before.Get(id).Spec.(*model.ExternalNetworkSpec), c.After.Get(id).Spec.(*model.ExternalNetworkSpec), true
}

// changesUplink reports whether the update of an external network can change the traffic through the VPC's
// gateway. For the creation or deletion of a network, the gateway changes too.
func (c Change) changesUplink(id model.ID) bool {
	before, after, ok := c.getNetworkSpecs(id)
	if !ok {
		return false
	}

	for _, uplink := range model.Uplinks(c.After, c.VPC) {
		if uplink.Spec.Network == id.Name {
			return !reflect.DeepEqual(reduceNetwork(*before, *uplink), reduceNetwork(*after, *uplink))
		}
	}
	return false
}

// reduceNetwork returns a version of a network without the parts that cannot affect the traffic through one gateway.
// It removes fields instead of selecting them, so that a new field counts as affecting traffic.
func reduceNetwork(network model.ExternalNetworkSpec, uplink model.Uplink) model.ExternalNetworkSpec {
	uplink.Network = &network
	reduced := network

	// The VPC has routes only to the subnets of its gateway and to the shadowed ones. It uses only the routable
	// prefixes of its own tiers.
	// A blocked prefix matters only as far as the gateway has a route to it.
	reduced.CIDRs = slices.DeleteFunc(slices.Clone(network.CIDRs), func(subnet netip.Prefix) bool {
		return !slices.ContainsFunc(uplink.Spec.Addresses, subnet.Contains)
	})
	reduced.CIDRs = append(reduced.CIDRs, uplink.ShadowedSubnets()...)
	reduced.RoutablePrefixes = uplink.RoutedPrefixes()
	reduced.BlockedPrefixes = iputil.Intersect(iputil.SetOf(network.BlockedPrefixes), iputil.SetOf(uplink.Destinations())).Prefixes()

	// These fields decide how and where packets travel, but not which ones.
	reduced.PhysicalNetwork = ""
	reduced.VLAN = 0
	reduced.MTU = 0
	reduced.GatewayAddresses = nil
	reduced.Chassis = nil

	// These fields only restrict the resources of VPCs.
	reduced.Pools = nil
	reduced.DistributedFloatingIPs = false
	reduced.VPCs = nil

	reduced.DNSServers = nil // see changesResolver
	return reduced
}

// changesExpectedSubnet reports whether an external network gains or loses an address that an expectation names.
// That changes no traffic, but an expectation from outside to an address is valid only for the addresses of the network.
// Likewise, allowed traffic to a private address needs a network that may lead there.
func (c Change) changesExpectedSubnet(id model.ID) bool {
	before, after, ok := c.getNetworkSpecs(id)
	if !ok {
		return false
	}
	keepsPrefixes := slices.Equal(before.CIDRs, after.CIDRs) && slices.Equal(before.RoutablePrefixes, after.RoutablePrefixes)
	if keepsPrefixes && slices.Equal(before.DNSServers, after.DNSServers) {
		return false
	}

	for _, r := range model.List(c.After, c.VPC, model.KindExpectation) {
		for _, addr := range model.ListExpectedAddresses(r) {
			changesSubnet := iputil.ContainsAddr(before.CIDRs, addr) != iputil.ContainsAddr(after.CIDRs, addr)
			if changesSubnet || before.MayLeadTo(addr) != after.MayLeadTo(addr) {
				return true
			}
		}
	}
	return false
}
