package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// Only the server knows whether a VPC grows. An error here would also prevent its import and its deletion.
func TestConfigurationMayBeAboveALimitThatStoredVPCsMayExceed(t *testing.T) {
	const (
		tiers    = 100
		document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n"
	)
	var text strings.Builder
	fmt.Fprintf(&text, document, "VPC", "name: v", "cidrs: [10.0.0.0/16]")
	for i := range tiers {
		fmt.Fprintf(&text, document, "Tier", fmt.Sprint("vpc: v, name: t", i), fmt.Sprintf("cidrs: [10.0.%d.0/24]", i))
	}
	rules := strings.Repeat("{protocol: tcp}, ", model.MaxIngressRulesTimesTiers/tiers+1)
	fmt.Fprintf(&text, document, "SecurityGroup", "vpc: v, name: g", "rules: ["+rules+"]")

	set, problems := manifest.Load(manifest.Input{Name: "specs", Data: []byte(text.String())})
	require.Empty(t, problems.Errors())
	require.Empty(t, validateMembers(set).Errors())
}
