package analysis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBlockedListenersShareOneWarning(t *testing.T) {
	admit := func(ports string) string {
		return document("SecurityGroup", "v", "ssh", "rules: [{protocol: tcp, ports: ["+ports+"]}]")
	}
	f := newFixture(t)
	f.apply(publicTierSpec("") + document("LoadBalancer", "v", "l",
		"scheme: public, backends: [db-2], listeners: [{port: 22}, {port: 23}, {port: 24}, {port: 25}, {port: 26}]"))

	require.Empty(t, f.apply(admit("22, 80")).Diagnostics, "the same ports were blocked before")

	warnings := f.apply(admit("80")).Diagnostics
	require.Len(t, warnings, 1)
	require.Equal(t, "no external client can connect: tcp 22-26 is blocked by security group ssh", warnings[0].Problem)
}

func TestBackendsWithoutDefaultRouteShareOneWarning(t *testing.T) {
	f := newFixture(t)
	f.apply(publicTierSpec("") + tierWith("v", "side", "cidrs: [10.0.17.0/24], acl: default-allow, dhcp: {defaultRoute: false}") +
		attachment("v", "side-1", "side") + attachment("v", "side-2", "side"))

	result := f.apply(document("LoadBalancer", "v", "l", "scheme: public, backends: [side-1, side-2], listeners: [{port: 80}]"))
	require.Equal(t, 1, strings.Count(result.Diagnostics.String(), "announces no default route"))
}
