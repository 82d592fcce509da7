package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/function"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// unknownLabel is the result of labelFunction for an unknown name. No member can have this name.
const unknownLabel = "(known after apply)"

// unknownLabelFix is for an unknownLabel that reaches the provider, because the label is unknown although for_each is known.
const unknownLabelFix = "Make for_each a map from the names to the settings, and use its key as the label."

// labelFunction is provider::ovnvpc::label, which lets the labels of a dynamic block come from a variable.
//
//	dynamic "tier" {
//	  for_each = var.tiers
//	  labels   = [provider::ovnvpc::label(tier.key)]
//	  ...
//	}
//
// If for_each is not known, OpenTofu evaluates labels once with an unknown iterator, and fails unless the result is known.
// It then discards the label, and makes the whole map of blocks unknown. Every variable is unknown in the validation
// that precedes a plan, and no built-in function turns an unknown value into a known one.
type labelFunction struct{}

// Metadata implements function.Function.
func (labelFunction) Metadata(_ context.Context, _ function.MetadataRequest, resp *function.MetadataResponse) {
	resp.Name = "label"
}

// Definition implements function.Function.
func (labelFunction) Definition(_ context.Context, _ function.DefinitionRequest, resp *function.DefinitionResponse) {
	resp.Definition = function.Definition{
		Summary: "Returns a name as the label of a dynamic block.",
		Description: "Use it in the `labels` of a `dynamic` block whose `for_each` depends on a variable or on another resource. " +
			"Without it, OpenTofu fails with \"Invalid dynamic block label\". It returns the name unchanged, " +
			"or a placeholder while the name is not known.",
		Parameters: []function.Parameter{
			function.StringParameter{Name: "name", Description: "Name of the member, such as `tier.key`.", AllowUnknownValues: true},
		},
		Return: function.StringReturn{},
	}
}

// Run implements function.Function.
func (labelFunction) Run(ctx context.Context, req function.RunRequest, resp *function.RunResponse) {
	var name types.String
	if resp.Error = req.Arguments.Get(ctx, &name); resp.Error != nil {
		return
	}
	if name.IsUnknown() {
		name = types.StringValue(unknownLabel)
	}
	resp.Error = resp.Result.Set(ctx, name)
}
