package model_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// observedView calls a function for each lookup of a claim, which only the checks of relations make.
type observedView struct {
	*model.Graph
	onHolders func()
}

func (v observedView) Holders(c model.Claim) []model.ID {
	v.onHolders()
	return v.Graph.Holders(c)
}

// validateAttachments validates a VPC with a quota of 200 attachments.
func validateAttachments(ctx context.Context, t *testing.T, count int, onHolders func()) (diag.Diagnostics, error) {
	const document = "--- {apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n"
	var text strings.Builder
	fmt.Fprintf(&text, document, "VPCOffering", "o", "limits: {attachments: 200}")
	fmt.Fprintf(&text, document, "VPC", "v", "cidrs: [10.0.0.0/16], offering: o")
	fmt.Fprintf(&text, document, "Tier", "t, vpc: v", "cidrs: [10.0.0.0/16]")
	for i := range count {
		fmt.Fprintf(&text, document, "Attachment", fmt.Sprintf("a%d, vpc: v", i), "tier: t")
	}
	set, diags := manifest.Load(manifest.Input{Data: []byte(text.String())})
	require.Empty(t, diags)
	return model.ValidateSet(ctx, set, model.NewGraph(), func(desired *model.Graph) model.View { return observedView{desired, onHolders} })
}

func TestValidationStopsWhenContextEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	lookups := 0
	_, err := validateAttachments(ctx, t, 200, func() {
		lookups++
		cancel()
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, 1, lookups)
}

func TestValidationSkipsRelationsFarOverQuota(t *testing.T) {
	for count, skips := range map[int]bool{200 + model.ToleratedExcess: false, 201 + model.ToleratedExcess: true} {
		lookups := 0
		found, err := validateAttachments(t.Context(), t, count, func() { lookups++ })
		require.NoError(t, err)
		require.Len(t, found, 1)
		require.Equal(t, diag.CodeLimit, found[0].Code)
		require.Equal(t, skips, slices.ContainsFunc(found, func(d diag.Diagnostic) bool { return d.Fatal }))
		require.Equal(t, skips, lookups == 0)
	}
}
