package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestSearchFindsWhatPeopleType(t *testing.T) {
	const documents = `
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.1.0/24], gatewayAddresses: [10.0.1.254]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web-1, vpc: shop},
  spec: {tier: web, addresses: [10.0.1.11, "fd00::b"], mac: "02:00:00:00:00:0b"}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web-2, vpc: bank}, spec: {tier: web, addresses: [10.0.2.11]}}
`
	set, diags := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(documents)})
	require.Empty(t, diags)

	for text, want := range map[string][]string{
		"":                    {"web", "web-1", "web-2"},
		" WEB- ":              {"web-1", "web-2"},
		"shop/web-1":          {"web-1"},
		"Tier/web":            {"web"},
		"bank/attachment/web": {"web-2"},
		"10.0.1.11:443":       {"web-1"},
		"[fd00::b]:443":       {"web-1"},
		"bank/":               {"web-2"},
		"10.0.1.254":          {"web"},
		".11":                 {"web-1", "web-2"},
		"10.0.1.0/24":         {"web", "web-1"},
		"10.0.1.9/28":         {"web", "web-1"},
		"bank/10.0.0.0/8":     {"web-2"},
		"FD00:0::000B":        {"web-1"},
		"02-00-00-00-00-0B":   {"web-1"},
		"nosuch":              nil,
	} {
		var found []string
		for _, r := range set.Resources {
			if api.ParseSearch(text).Matches(r) {
				found = append(found, r.Metadata.Name)
			}
		}
		require.ElementsMatch(t, want, found, text)
	}
}
