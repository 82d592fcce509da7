package provider

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestNullLabelsAreOmitted(t *testing.T) {
	tiers := newObjectType(model.KindTier)
	config := values{
		"cidrs":  []any{"10.0.1.0/24"},
		"labels": values{"env": "prod", "team": nil},
	}

	tier, problems := tiers.load(model.ID{Kind: model.KindTier, VPC: "shop", Name: "web"}, config)
	require.Empty(t, problems)
	require.Equal(t, map[string]string{"env": "prod"}, tier.Metadata.Labels)

	// OpenTofu would otherwise plan an update each time.
	state := tiers.refresh(config, tier)
	require.Equal(t, values{"env": "prod", "team": nil}, state["labels"])
}
