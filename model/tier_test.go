package model_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// TestValidateFindsAllTierOverlaps compares the validator with a check of every pair of tiers.
func TestValidateFindsAllTierOverlaps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var set []*model.Resource
		var prefixes []netip.Prefix
		for i := range rapid.IntRange(1, 6).Draw(t, "tiers") {
			addr := netip.AddrFrom4([4]byte{10, 0, 0, byte(rapid.IntRange(0, 255).Draw(t, "addr"))})
			p := netip.PrefixFrom(addr, rapid.IntRange(24, 30).Draw(t, "bits")).Masked()
			prefixes = append(prefixes, p)
			set = append(set, &model.Resource{
				Kind: model.KindTier, Metadata: model.Metadata{Name: fmt.Sprint("t", i), VPC: "v"}, Source: &model.Source{File: "x"},
				Spec: &model.TierSpec{CIDRs: []netip.Prefix{p}, ACL: model.ACLDefaultDeny},
			})
		}
		set = append(set, &model.Resource{Kind: model.KindVPC, Metadata: model.Metadata{Name: "v"},
			Spec: &model.VPCSpec{CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}})
		overlapping := map[string]bool{}
		for i, p := range prefixes {
			for j, q := range prefixes[:i] {
				if p.Overlaps(q) {
					overlapping[set[i].ID().String()], overlapping[set[j].ID().String()] = true, true
				}
			}
		}
		named := map[string]bool{}
		for _, d := range model.Validate(set, func(model.ID) *model.Resource { return nil }, func(string) bool { return true }) {
			named[d.Resource] = true
			for _, r := range set {
				if bytes.Contains([]byte(d.Problem), []byte(r.ID().String()+" ")) {
					named[r.ID().String()] = true
				}
			}
		}
		require.Equal(t, overlapping, named)
	})
}
