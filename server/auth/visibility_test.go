package auth

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestNetworkShowsOnlyPatternsThatMatchTheCaller(t *testing.T) {
	for _, c := range []struct{ own, admitted, visible string }{
		{"*", "red blue", "red blue"},
		{"red", "blue red-*", ""},
		{"team1", "team[12] t* blue", "team1"},
		{"red-*", "blue red red-1 r* blue-* *-prod", "*-prod r* red-1"},
		{"team[12]-?", "team[23]-* team[^12]-* team1-ab team1-", "team[23]-*"},
		{"*a*a*a*a*a*a*a*a*a*a*a*a*b", "*a*a*a*a*a*a*a*a*a*a*a*a*c", ""},
	} {
		p, spec := Principal{Role: Viewer, VPCs: []string{c.own}}, &model.ExternalNetworkSpec{VPCs: strings.Fields(c.admitted)}
		r := model.Placeholder(model.NetworkID("n"))
		require.Equal(t, c.own == AllVPCs, p.CanViewResource(r), "a corrupt record: %v", c)
		r.Spec = spec
		require.Equal(t, c.visible != "", p.CanViewResource(r), c)
		require.Equal(t, strings.Fields(c.visible), p.Redact(&api.Object{Resource: r}).Spec.(*model.ExternalNetworkSpec).VPCs, c)
		require.Equal(t, strings.Fields(c.admitted), spec.VPCs, "the stored resource must not change")
	}
}
