package simulate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// routedSummary is the output of ovn-trace --summary for a packet between two tiers.
const routedSummary = `ingress(dp="v/a", inport="a1") {
    next;
    ct_next(ct_state=new|trk) {
        next;
        outport = "v/a/rtr";
        output;
        egress(dp="v/a", inport="a1", outport="v/a/rtr") {
            output;
            /* output to "v/a/rtr", type "patch" */;
            ingress(dp="v", inport="v/a/gw") {
                icmp4 {
                    icmp4.type = 0;
                    next;
                };
                egress(dp="v/b", inport="v/b/rtr", outport="b1") {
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
	f.Add("ingress(dp=\"v\") {\narp {\n", "v", "")
	f.Fuzz(func(t *testing.T, summary, router, sender string) {
		v := simulate.ParseSummary(summary, router, sender)
		require.Contains(t, []api.Outcome{api.OutcomeDelivered, api.OutcomeDropped, api.OutcomeRejected,
			api.OutcomeForwarded, api.OutcomeAnswered, api.OutcomeNoHost}, v.Outcome)
		require.Equal(t, v.Outcome == api.OutcomeDelivered, len(v.Ports) > 0)
		require.True(t, v.Agrees(v))
	})
}
