package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// TestFirewallExample in test/wire shows that this advice works.
func TestFixForASplitBrainDisablesTheHolder(t *testing.T) {
	hop := health.NextHopSurvey{ID: model.ID{Kind: model.KindVirtualIP, VPC: "shop", Name: "firewall"}, IsCutOff: true}
	require.Regexp(t, "remove the holder .* patch attachment shop/HOLDER --set enabled=false", suggestVirtualIPFix(hop))
}
