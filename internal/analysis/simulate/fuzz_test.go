package simulate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// routedSummary is the output of ovn-trace for a packet between two tiers, with short UUIDs for the datapaths.
const routedSummary = `ingress(dp="0a", inport="a1") {
    next;
    ct_next(ct_state=new|trk) {
        next;
        outport = "v/a/rtr";
        output;
        egress(dp="0a", inport="a1", outport="v/a/rtr") {
            output;
            /* output to "v/a/rtr", type "patch" */;
            ingress(dp="01", inport="v/a/gw") {
                icmp4 {
                    icmp4.type = 0;
                    next;
                };
                egress(dp="0b", inport="v/b/rtr", outport="b1") {
                    output;
                    /* output to "b1", type "" */;
                };
            };
        };
    };
};
`

// FuzzParseSummary checks that any input yields a known outcome, and that only delivered packets
// have output ports.
func FuzzParseSummary(f *testing.F) {
	f.Add(routedSummary, "v", "a1")
	f.Add("ingress(dp=v, inport=a1) {\n  reject {\n  };\n};\n", "v", "a1")
	f.Add("ingress(dp=\"01\") {\narp {\n", "v", "")
	network, err := simulate.NewNetwork(nbdb.NewState(&nbdb.LogicalRouter{UUID: "01", Name: "v"}))
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, summary, router, sender string) {
		ovn := &simulate.OVN{Network: network, Router: router}
		v := ovn.ParseSummary(summary, sender)
		require.Contains(t, []api.Outcome{api.OutcomeDelivered, api.OutcomeDropped, api.OutcomeRejected,
			api.OutcomeForwarded, api.OutcomeAnswered, api.OutcomeNoHost}, v.Outcome)
		require.Equal(t, v.Outcome == api.OutcomeDelivered, len(v.Ports) > 0)
		require.True(t, v.Agrees(v))
	})
}
