package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A tier's router gets another MAC, and so another link-local address, when the
// tier gains IPv4.
func TestLinkLocalExclusionTracksTheRouterMAC(t *testing.T) {
	f := newFixture(t, false)
	f.apply(vpc("shop", "10.0.0.0/16, 2001:db8::/48") + tier("shop", "web", "2001:db8::/64") +
		document("Attachment", "shop", "a", `tier: web, addresses: ["2001:db8::5"], allowedAddresses: ["fe80::/64"]`))
	f.apply(tier("shop", "web", "2001:db8::/64, 10.0.0.0/24"))
	// The router is now fe80::c58:aff:fe00:1.
	require.Contains(t, f.nbctl("lsp-get-port-security", "shop/a"), " fe80::c58:aff:fe00:0 fe80::c58:aff:fe00:2/127 ")
}
