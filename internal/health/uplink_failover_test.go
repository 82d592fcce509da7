package health_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestChooseFailedUplinks(t *testing.T) {
	report := func(result sbdb.UplinkResult) sbdb.ChassisConfig {
		return sbdb.ChassisConfig{"ovn-bridge-mappings": "physnet:br-ex", sbdb.CMSOptions: sbdb.UplinkReport{"public": result}.MergeInto("")}
	}
	configs := map[string]sbdb.ChassisConfig{
		"up":         report(sbdb.UplinkUp),
		"unchecked":  report(sbdb.UplinkUnchecked),
		"no-answer":  report(sbdb.UplinkNoAnswer),
		"no-carrier": report(sbdb.UplinkNoCarrier),
		"no-mapping": {},
	}
	for name, test := range map[string]struct {
		uplinks       string // of the chassis a, b and c
		unresponsive  string
		present, want string
	}{
		"all work":                         {uplinks: "up unchecked up"},
		"each kind of failure":             {uplinks: "no-mapping no-answer up", want: "a b"},
		"no agent on the remaining one":    {uplinks: "no-carrier unchecked", want: "a"},
		"recovery":                         {uplinks: "up no-carrier up", present: "a b", want: "b"},
		"the router ignores probes":        {uplinks: "no-answer no-carrier no-answer", want: "b"},
		"the router has failed":            {uplinks: "no-answer no-answer"},
		"the second uplink fails too":      {uplinks: "no-carrier no-mapping", present: "a", want: "a"},
		"the second uplink fails worse":    {uplinks: "no-answer no-carrier", present: "a", want: "b"},
		"the only chassis":                 {uplinks: "no-carrier"},
		"a missing row stays drained":      {uplinks: "missing up", present: "a", want: "a"},
		"a missing row stays undrained":    {uplinks: "missing up no-answer", want: "c"},
		"a missing row is no alternative":  {uplinks: "missing no-answer"},
		"all rows are missing":             {uplinks: "missing missing", present: "b", want: "b"},
		"a dead chassis is no alternative": {uplinks: "up no-answer", unresponsive: "a"},
		"a dead chassis stays drained":     {uplinks: "no-carrier up", unresponsive: "a", present: "a", want: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			spec := &model.ExternalNetworkSpec{PhysicalNetwork: "physnet"}
			s := &health.Snapshot{
				Configs:  map[string]sbdb.ChassisConfig{},
				Liveness: &health.Liveness{Global: &nbdb.NBGlobal{SbCfg: 1}, DueCfg: 1, Progress: map[string]sbdb.Progress{}},
			}
			for i, uplink := range strings.Fields(test.uplinks) {
				chassis := string(rune('a' + i))
				spec.Chassis = append(spec.Chassis, chassis)
				if uplink != "missing" {
					s.Configs[chassis] = configs[uplink]
					s.Liveness.Progress[chassis] = sbdb.Progress{NBCfg: 1}
				}
			}
			if test.unresponsive != "" {
				s.Liveness.Progress[test.unresponsive] = sbdb.Progress{NBCfg: 0}
			}
			network := &model.Resource{Kind: model.KindExternalNetwork, Metadata: model.Metadata{Name: "public"}, Spec: spec}

			failed := s.ChooseFailedUplinks(network, strings.Fields(test.present))
			assert.Equal(t, test.want, strings.Join(failed, " "))
			assert.Equal(t, test.want, strings.Join(s.ChooseFailedUplinks(network, failed), " "), "the decision is stable")
		})
	}
}
