package docs_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Without pools, VPCs can get any address of the subnet. A user who copies such an example could
// give away the address of an existing machine.
func TestExampleNetworksSetPools(t *testing.T) {
	const provider = "cmd/terraform-provider-ovnvpc/"
	files := readPages(t, "*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md", "examples/*/*.md", "examples/*/*.yaml*",
		"examples/*/*.tf", "packaging/ansible/inventories/*.yml", provider+"docs/*.md", provider+"docs/*/*.md")

	// Each pattern matches one external network.
	formats := map[string]*regexp.Regexp{
		"YAML":      regexp.MustCompile("(?s)kind: ExternalNetwork\n.*?(\n---|```|$)"),
		"inventory": regexp.MustCompile("(?s)ovn_vpc_external_network:.*?(\n\n|```|$)"),
		"HCL":       regexp.MustCompile(`(?s)resource "ovnvpc_external_network".*?\n}`),
		"REST":      regexp.MustCompile(`.*"physicalNetwork":.*`),
	}
	setsCIDRs := regexp.MustCompile(`cidrs"? *[:=]`)

	for format, pattern := range formats {
		checked := 0
		for path, text := range files {
			for _, network := range pattern.FindAllString(text, -1) {
				// An excerpt without cidrs only adds a field to an existing network.
				if setsCIDRs.MatchString(network) {
					assert.Regexp(t, `pools"? *[:=]`, network, path)
					checked++
				}
			}
		}
		assert.NotZero(t, checked, "found no %s example", format)
	}
}
