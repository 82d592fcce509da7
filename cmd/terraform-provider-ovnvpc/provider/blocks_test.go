package provider

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// forEachBlock visits the provider, each resource and data source, and all blocks inside them.
func forEachBlock(t *testing.T, visit func(path string, block *tfprotov6.SchemaBlock)) {
	resp, err := NewServer("test").GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	require.NoError(t, err)
	require.Empty(t, resp.Diagnostics)
	var walk func(path string, block *tfprotov6.SchemaBlock)
	walk = func(path string, block *tfprotov6.SchemaBlock) {
		visit(path, block)
		for _, nested := range block.BlockTypes {
			walk(path+"."+nested.TypeName, nested.Block)
		}
	}
	walk("provider", resp.Provider.Block)
	for name, schema := range resp.ResourceSchemas {
		walk(name, schema.Block)
	}
	for name, schema := range resp.DataSourceSchemas {
		walk("data."+name, schema.Block)
	}
}

// isPlain reports whether a type is a string, a number or a bool, or a list or a map of those.
func isPlain(t tftypes.Type) bool {
	switch t := t.(type) {
	case tftypes.List:
		return isPlain(t.ElementType)
	case tftypes.Map:
		return isPlain(t.ElementType)
	}
	return t.Equal(tftypes.String) || t.Equal(tftypes.Number) || t.Equal(tftypes.Bool)
}

func TestNoArgumentContainsAnObject(t *testing.T) {
	forEachBlock(t, func(path string, block *tfprotov6.SchemaBlock) {
		for _, a := range block.Attributes {
			if a.Required || a.Optional {
				assert.True(t, isPlain(a.ValueType()), "OpenTofu would ignore a misspelled name in %s.%s", path, a.Name)
			}
		}
	})
}

// hclName only removes an "s", so a person must check the name of each new block.
func TestBlocksHaveSingularNames(t *testing.T) {
	names := map[string]bool{}
	forEachBlock(t, func(_ string, block *tfprotov6.SchemaBlock) {
		for _, nested := range block.BlockTypes {
			if nested.MaxItems != 1 {
				names[nested.TypeName] = true
			}
		}
	})
	want := "acl address_group expectation gateway listener next_hop peering record route rule security_group source tier"
	require.Equal(t, strings.Fields(want), slices.Sorted(maps.Keys(names)))
}

func TestNamesDoNotClash(t *testing.T) {
	var check func(path string, object attribute, taken ...string)
	check = func(path string, object attribute, taken ...string) {
		for _, a := range object.children {
			assert.NotContains(t, taken, a.hclName(), path)
			taken = append(taken, a.hclName())
			if a.isBlock() {
				assert.False(t, a.isComputed, "%s.%s: a provider cannot add a block to a plan", path, a.hclName())
				check(path+"."+a.hclName(), a.body(), "dynamic")
			}
		}
	}
	for _, r := range NewServer("test").(blockServer).resources {
		check(typeNameOf(r.root.kind), r.schema,
			"connection", "count", "depends_on", "dynamic", "for_each", "lifecycle", "locals", "provider", "provisioner")
	}
}
