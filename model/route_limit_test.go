package model_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestRouteMatchesCannotGrowAboveTheirLimit(t *testing.T) {
	const tiers = 200
	const fitting = model.MaxRouteMatches / tiers
	newResource := func(kind model.Kind, name string, spec model.Spec) *model.Resource {
		return model.Placeholder(model.ID{Kind: kind, VPC: "v", Name: name}).WithSpec(spec)
	}

	// The first route has two next hops, and contains all others.
	newRoute := func(i int) *model.Resource {
		spec := &model.RouteSpec{
			Destination: netip.MustParsePrefix(fmt.Sprintf("172.16.%d.0/24", i)),
			NextHops:    []model.NextHop{{Attachment: "a"}},
		}
		if i == 0 {
			spec.Destination = netip.MustParsePrefix("172.16.0.0/16")
			spec.NextHops = append(spec.NextHops, model.NextHop{Attachment: "b"})
		}
		return newResource(model.KindRoute, fmt.Sprint("r", i), spec)
	}

	for _, c := range []struct {
		stored, input int // the number of stored routes, and the index of the route in the input
		isRejected    bool
	}{{fitting - 1, fitting - 1, false}, {fitting, fitting, true}, {fitting + 5, 1, false}, {fitting + 5, fitting + 5, true}} {
		vpc := &model.VPCSpec{CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}}
		resources := []*model.Resource{model.Placeholder(model.VPCID("v")).WithSpec(vpc)}
		for i := range tiers {
			cidrs := []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/24", i))}
			resources = append(resources, newResource(model.KindTier, fmt.Sprint("t", i), &model.TierSpec{CIDRs: cidrs}))
		}
		for i := range c.stored {
			resources = append(resources, newRoute(i))
		}

		stored := model.NewGraph(resources...)
		input := newRoute(c.input).AsInput()
		desired := stored.Clone()
		desired.Put(input)
		v := model.NewValidator([]*model.Resource{input}, stored.Get)
		v.Stored = stored
		found, err := v.Validate(t.Context(), desired, resources[:1])
		require.NoError(t, err)
		require.Equal(t, c.isRejected, strings.Contains(found.String(), "matches for routes"), "%+v: %s", c, found)
	}
}
