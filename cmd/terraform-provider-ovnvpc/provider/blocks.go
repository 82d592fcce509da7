package provider

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
)

// Every object that a user can write is a block, not an attribute. Suppose that a user writes "cidr" instead of
// "cidrs" in a rule. In a block, OpenTofu rejects the unknown name. In the value of an attribute, it would drop the
// name silently, and the rule would match every address.
//
//	Field              Configuration       Value in OpenTofu
//	map of objects     tier "web" { ... }  a map, which is empty without blocks
//	list of objects    rule { ... }        a list, which is empty without blocks
//	object             dns { ... }         a list of at most one object
//
// An object is a list because only a list can be unknown as a whole. For a dynamic block whose for_each is not
// known yet, OpenTofu would plan one object, and fail if the apply finds none.
//
// The plugin framework has no blocks with labels, but the protocol has. So the framework gets nested attributes,
// whose values have the same types, and blockServer presents them to OpenTofu as blocks.

// isBlock reports whether a configuration writes the attribute as blocks.
func (a attribute) isBlock() bool {
	holdsObjects := a.shape == shapeObject || a.hasObjectItems()
	return !a.ReadOnly && holdsObjects
}

// isSingleBlock reports whether the attribute is an object that OpenTofu has as a list.
func (a attribute) isSingleBlock() bool { return a.isBlock() && a.shape == shapeObject }

// body returns the object that one block holds.
func (a attribute) body() attribute {
	if a.item != nil {
		return *a.item
	}
	return a
}

// blockServer is the framework's server, with blocks in the schemas of resources. Data sources have only strings as inputs.
type blockServer struct {
	tfprotov6.ProviderServer
	resources []*kindResource
}

// GetProviderSchema implements tfprotov6.ProviderServer.
func (s blockServer) GetProviderSchema(ctx context.Context, req *tfprotov6.GetProviderSchemaRequest) (
	*tfprotov6.GetProviderSchemaResponse, error,
) {
	resp, err := s.ProviderServer.GetProviderSchema(ctx, req)
	if err != nil {
		return nil, err
	}

	for _, r := range s.resources {
		if schema := resp.ResourceSchemas[typeNameOf(r.root.kind)]; schema != nil { // otherwise resp has an error
			convertToBlocks(schema.Block, r.schema)
		}
	}
	return resp, nil
}

// convertToBlocks replaces the nested attributes in the schema of an object with blocks, at all depths.
func convertToBlocks(schema *tfprotov6.SchemaBlock, object attribute) {
	for _, a := range object.children {
		if !a.isBlock() {
			continue
		}

		i := slices.IndexFunc(schema.Attributes, func(nested *tfprotov6.SchemaAttribute) bool { return nested.Name == a.hclName() })
		block := &tfprotov6.SchemaNestedBlock{
			TypeName: a.hclName(),
			Nesting:  tfprotov6.SchemaNestedBlockNestingModeList,
			Block:    &tfprotov6.SchemaBlock{Description: a.describe(), Attributes: schema.Attributes[i].NestedType.Attributes},
		}
		if a.shape == shapeMap {
			block.Nesting = tfprotov6.SchemaNestedBlockNestingModeMap
		}
		if a.Required {
			block.MinItems = 1
		}
		if a.isSingleBlock() {
			block.MaxItems = 1
		}

		convertToBlocks(block.Block, a.body())
		schema.Attributes = slices.Delete(schema.Attributes, i, i+1)
		schema.BlockTypes = append(schema.BlockTypes, block)
	}
}

// canKeepSpelling reports whether OpenTofu accepts a plan that has the prior value in place of the configured
// one. It requires the same blocks, with the same arguments set.
func (a attribute) canKeepSpelling(configured, prior any) bool {
	if configured == nil || prior == nil {
		return configured == nil && prior == nil
	}
	if !a.isBlock() {
		return true
	}
	if a.shape == shapeList {
		return slices.EqualFunc(configured.([]any), prior.([]any), a.item.canKeepSpelling)
	}
	for _, child := range a.children {
		if !child.canKeepSpelling(configured.(values)[child.Name], prior.(values)[child.Name]) {
			return false
		}
	}
	return true
}
