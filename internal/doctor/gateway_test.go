package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestTooManyGatewaysOnOneNetworkAreAWarning(t *testing.T) {
	checkLoad := func(gateways int) check.Result {
		const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n"
		var text strings.Builder
		fmt.Fprintf(&text, document, "ExternalNetwork", "name: net", "physicalNetwork: p, cidrs: [192.0.2.0/24], chassis: [a, b]")
		for i := range gateways {
			fmt.Fprintf(&text, document, "VPC", fmt.Sprint("name: v", i), "cidrs: [10.0.0.0/16]")
			fmt.Fprintf(&text, document, "Gateway", fmt.Sprint("name: g, vpc: v", i), "network: net")
		}
		set, diags := manifest.Load(manifest.Input{Name: "specs", Data: []byte(text.String())})
		require.Empty(t, diags)
		var c check.Result
		(&doctor{specs: extractSpecs(model.NewGraph(set.Resources...), "")}).checkGatewayLoad(&c)
		return c
	}
	require.Empty(t, checkLoad(150).Findings)

	c := checkLoad(151)
	require.Equal(t, api.CheckWarning, c.Status)
	require.Len(t, c.Findings, 1)
	require.Contains(t, c.Findings[0].Problem, `ExternalNetwork net has 151 gateways`)
}
