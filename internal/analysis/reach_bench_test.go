package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// BenchmarkPlanOfManyTiers plans changes in a VPC with 200 tiers of 25 rules each. An ACL change
// requires a reachability diff; an attachment change does not.
func BenchmarkPlanOfManyTiers(b *testing.B) {
	const tiers, rules = 200, 25
	buildACL := func(i, first int) string {
		var all []string
		for k := range rules {
			all = append(all, fmt.Sprintf("{number: %d, protocol: tcp, ports: [%d], cidrs: [10.%d.0.0/24]}", k+1, first+k, (i*7+k)%tiers))
		}
		return document("ACL", "big", fmt.Sprintf("l%d", i), "rules: ["+strings.Join(all, ", ")+"]")
	}
	var text strings.Builder
	text.WriteString(vpc("big", "10.0.0.0/8"))
	for i := range tiers {
		text.WriteString(buildACL(i, 1000*(i%20)+1) + tierWith("big", fmt.Sprintf("t%d", i), fmt.Sprintf("cidrs: [10.%d.0.0/24], acl: l%d", i, i)))
	}
	c, err := nbdb.Dial(b.Context(), nbdb.Options{Remotes: labtest.NewTestSandbox(b, sandbox.Options{NoNorthd: true}).NB()})
	require.NoError(b, err)
	defer c.Close()
	e := engine.New(c, "default", "cli")
	read := func(text string) *model.Set {
		set, ds := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(text)})
		require.False(b, ds.HasErrors(), ds.String())
		return set
	}
	_, err = e.Apply(b.Context(), read(text.String()), false, api.WaitNone)
	require.NoError(b, err)
	for name, text := range map[string]string{"acl": buildACL(7, 30000), "attachment": attachment("big", "a", "t7")} {
		b.Run(name, func(b *testing.B) {
			set := read(text)
			for b.Loop() {
				p, err := e.Plan(b.Context(), set, false)
				require.NoError(b, err)
				require.Equal(b, name == "acl", p.VPCs[0].Reach != nil)
			}
		})
	}
}
