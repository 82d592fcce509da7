package provider

import (
	"github.com/hashicorp/terraform-plugin-framework/attr"
	datasource "github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	resource "github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// This file converts the provider's attributes (attribute.go) to the schema types of the plugin framework.

// frameworkType returns the type of an attribute that contains no object.
func (a attribute) frameworkType() attr.Type {
	switch a.shape {
	case shapeNumber:
		return types.NumberType
	case shapeBool:
		return types.BoolType
	case shapeList:
		return types.ListType{ElemType: a.item.frameworkType()}
	case shapeMap:
		return types.MapType{ElemType: a.item.frameworkType()}
	}
	return types.StringType
}

func (a attribute) isOptional() bool { return !a.Required && !a.ReadOnly }

func (a attribute) hasObjectItems() bool { return a.item != nil && a.item.shape == shapeObject }

// The framework has equal but distinct types for resources and data sources, so each needs its own conversion.

func toResourceSchema(attributes []attribute) map[string]resource.Attribute {
	converted := map[string]resource.Attribute{}
	for _, a := range attributes {
		converted[a.hclName()] = toResourceAttribute(a)
	}
	return converted
}

// toResourceAttribute returns a nested attribute for a block. See blocks.go.
func toResourceAttribute(a attribute) resource.Attribute {
	doc := a.describe()
	required := a.Required
	optional := a.isOptional()
	computed := a.isComputed
	switch {
	case a.isBlock() && a.shape == shapeMap:
		return resource.MapNestedAttribute{Optional: true,
			NestedObject: resource.NestedAttributeObject{Attributes: toResourceSchema(a.body().children)}}
	case a.isBlock():
		return resource.ListNestedAttribute{Optional: true,
			NestedObject: resource.NestedAttributeObject{Attributes: toResourceSchema(a.body().children)}}
	case a.shape == shapeList:
		return resource.ListAttribute{Description: doc, Required: required, Optional: optional, Computed: computed,
			ElementType: a.item.frameworkType()}
	case a.shape == shapeMap:
		return resource.MapAttribute{Description: doc, Required: required, Optional: optional, Computed: computed,
			ElementType: a.item.frameworkType()}
	case a.shape == shapeNumber:
		return resource.NumberAttribute{Description: doc, Required: required, Optional: optional, Computed: computed}
	case a.shape == shapeBool:
		return resource.BoolAttribute{Description: doc, Required: required, Optional: optional, Computed: computed}
	}
	return resource.StringAttribute{Description: doc, Required: required, Optional: optional, Computed: computed}
}

func toDataSourceSchema(attributes []attribute) map[string]datasource.Attribute {
	converted := map[string]datasource.Attribute{}
	for _, a := range attributes {
		converted[a.hclName()] = toDataSourceAttribute(a)
	}
	return converted
}

// toDataSourceAttribute relies on all inputs of data sources being strings.
func toDataSourceAttribute(a attribute) datasource.Attribute {
	doc := a.describe()
	switch {
	case a.shape == shapeObject:
		return datasource.SingleNestedAttribute{Description: doc, Computed: true, Attributes: toDataSourceSchema(a.children)}
	case a.shape == shapeList && a.hasObjectItems():
		return datasource.ListNestedAttribute{Description: doc, Computed: true,
			NestedObject: datasource.NestedAttributeObject{Attributes: toDataSourceSchema(a.item.children)}}
	case a.shape == shapeMap && a.hasObjectItems():
		return datasource.MapNestedAttribute{Description: doc, Computed: true,
			NestedObject: datasource.NestedAttributeObject{Attributes: toDataSourceSchema(a.item.children)}}
	case a.shape == shapeList:
		return datasource.ListAttribute{Description: doc, Computed: true, ElementType: a.item.frameworkType()}
	case a.shape == shapeMap:
		return datasource.MapAttribute{Description: doc, Computed: true, ElementType: a.item.frameworkType()}
	case a.shape == shapeNumber:
		return datasource.NumberAttribute{Description: doc, Computed: true}
	case a.shape == shapeBool:
		return datasource.BoolAttribute{Description: doc, Computed: true}
	}
	return datasource.StringAttribute{Description: doc, Required: a.Required, Optional: a.isOptional(), Computed: a.isComputed}
}
