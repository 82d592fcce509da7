package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDenialNamesTheExceptionsForGuestsThatBothSend(t *testing.T) {
	const denyEgress = "rules: [{direction: egress, action: deny, protocol: udp}]"
	const usual = "connections that an earlier rule allowed, crafted TCP or ICMP packets, addresses other than the guests' own, " +
		"or any packet before OVN 24.03"
	for _, c := range []struct {
		name, vpc, red, blue, traffic string
		want                          string // the exceptions, or "" for no note
	}{
		{name: "UDP", traffic: "udp 500", want: usual},
		{name: "TCP", traffic: "tcp 22", want: usual},
		{name: "centralized", vpc: ", distributedRouting: false, chassis: hv1", traffic: "udp 500", want: "the routed packets of a centralized VPC"},
		{name: "stateless sender", red: "stateless: true, defaults: {egress: allow}", traffic: "udp 500", want: "a sender in a stateless tier"},
		{name: "stateless receiver", blue: "stateless: true, defaults: {egress: allow}", traffic: "udp 500"},
		{name: "ICMP", traffic: "icmp"},
		{name: "the sender denies egress", red: denyEgress, traffic: "udp 500"},
		{name: "the receiver denies egress", blue: denyEgress, traffic: "udp 500"},
	} {
		t.Run(c.name, func(t *testing.T) {
			specs := "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]" + c.vpc + "}}\n" +
				document("ACL", "shop", "red", c.red) + tierWith("shop", "red", "cidrs: [10.0.1.0/24], acl: red") +
				document("ACL", "shop", "blue", c.blue) + tierWith("shop", "blue", "cidrs: [10.0.2.0/24], acl: blue") +
				expectation("shop", "apart", "from: red, to: blue, expect: deny, traffic: "+c.traffic)
			report, err := offlineAnalyzer().Verify(t.Context(), loadSpec(t, specs), "")
			require.NoError(t, err)
			require.True(t, report.Holds())

			want := ""
			if c.want != "" {
				want = "if both guests send, ingress rules do not stop " + c.want + "; to close that, deny egress from red to blue"
			}
			require.Equal(t, want, report.Expectations[0].Note)
		})
	}
}

func TestDenialOfAPublicAddressNamesTheException(t *testing.T) {
	for egress, want := range map[string]string{
		"allow": "if both guests send, ingress rules do not stop calls to public addresses; to close that, deny egress from red to 203.0.113.20",
		"deny":  "",
	} {
		specs := "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}\n" + publicGateway("") +
			document("ACL", "shop", "red", "defaults: {egress: "+egress+"}") + tierWith("shop", "red", "cidrs: [10.0.1.0/24], acl: red") +
			document("ACL", "shop", "blue", "") + tierWith("shop", "blue", "cidrs: [10.0.2.0/24], acl: blue") +
			document("Attachment", "shop", "vm0", "tier: blue, addresses: [10.0.2.10]") + floatingIPOf(0, 0) +
			expectation("shop", "apart", "from: red, to: 203.0.113.20, expect: deny, traffic: udp 500")
		report, err := offlineAnalyzer().Verify(t.Context(), loadSpec(t, specs), "")
		require.NoError(t, err)
		require.True(t, report.Holds())
		require.Equal(t, want, report.Expectations[0].Note)
	}
}
