package pipeline_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The oracle does not predict the router's reply to a forged source.
func TestRouterDoesNotReplyIntoAnotherTier(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t, oracle.NewDocument("Attachment", "v", "rogue",
		oracle.Document{"tier": "b", "addresses": []string{"10.0.2.9", "fd00:0:0:2::9"}, "portSecurity": false}))

	victim, gateway, host := parseAddrs("10.0.3.5", "fd00:0:0:3::5"), parseAddrs("10.0.3.1", "fd00:0:0:3::1"), parseAddrs("10.0.1.5", "fd00:0:0:1::5")
	for name, p := range map[string]probe{
		"IPv4 ping":           {Src: victim[0], Dst: gateway[0], TTL: 64, Proto: 1, Type: 8},
		"IPv6 ping":           {Src: victim[1], Dst: gateway[1], TTL: 64, Proto: 58, Type: 128},
		"closed UDP port":     {Src: victim[0], Dst: gateway[0], TTL: 64, Proto: 17, SrcPort: 1, DstPort: 2},
		"closed TCP port":     {Src: victim[0], Dst: gateway[0], TTL: 64, Proto: 6, SrcPort: 1, DstPort: 2},
		"IPv4 TTL expiry":     {Src: victim[0], Dst: host[0], TTL: 1, Proto: 17, SrcPort: 1, DstPort: 2},
		"IPv6 TTL expiry":     {Src: victim[1], Dst: host[1], TTL: 1, Proto: 17, SrcPort: 1, DstPort: 2},
		"forged IPv6 gateway": {Src: gateway[1], Dst: victim[1], TTL: 64, Proto: 58, Type: 1},
	} {
		t.Run(name, func(t *testing.T) {
			p.From, p.Frame = "rogue", toRouter
			if p.Src.Is6() && p.TTL == 1 {
				// Depending on its version, OVN drops this error or returns it to the sender's MAC.
				output := env.traceOnce(t, match.Microflow(ports.buildPacket(p)), "new", "new")
				assert.Contains(t, output, `dp="v"`)
				assert.NotContains(t, output, `dp="v/c"`)
				return
			}
			got, output := env.evaluateProbe(t, ports, p)
			want := api.OutcomeDropped
			if p.Src.Is4() && p.TTL == 1 {
				want = api.OutcomeAnswered // to the sender's MAC
			}
			assert.Equal(t, want, got.outcome, output)
			assert.NotContains(t, output, `dp="v/c"`)
		})
	}
}
