package provider

import (
	"context"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// fate is what the plan for one object of OpenTofu does with a stored resource.
//
// OpenTofu identifies an object by its address, and the server identifies a resource by its name. Suppose that a user
// renames ovnvpc_attachment.a to ovnvpc_attachment.b, and keeps the name. OpenTofu would delete a and create b in
// no particular order, and so could delete the attachment of a running guest. Such a plan must fail.
type fate int

const (
	fateUnplanned fate = iota
	fateKept           // created, updated, unchanged, or replaced under the same name
	fateDeleted
)

// keptResourceFix lists the causes of a plan that both keeps and deletes a resource, because a provider cannot tell them apart.
const keptResourceFix = "If you have changed the address of the resource, add a moved block.\n\n" +
	"If you have added or removed an element in a list for count, change to for_each. " +
	"For each element that stays, add a moved block from its old index to its key.\n\n" +
	"If a replacement with create_before_destroy has failed, a deposed object still has the old name. Choose a third name.\n\n" +
	"If you have imported the resource to a second address, run tofu state rm for the address that the configuration lacks.\n\n" +
	"Otherwise, to give this name to another resource, use two applies. Free the name in the first."

// recordConfigured records the fates for an object that the configuration has. prior is nil for a creation.
func (r *kindResource) recordConfigured(ctx context.Context, config, prior values, out *tfdiag.Diagnostics) {
	id := identify(r.root.kind, config)
	isIDKnown := !hasUnknown(config[nameKey]) && !hasUnknown(config[vpcKey])
	if isIDKnown {
		r.checkFate(id, fateKept, out)
	}
	if prior != nil && id != identify(r.root.kind, prior) {
		r.recordDeletion(ctx, prior, out)
	}
}

// recordDeletion records the fate for an object that a plan deletes. It reports whether that deletes a stored resource.
func (r *kindResource) recordDeletion(ctx context.Context, prior values, out *tfdiag.Diagnostics) bool {
	id := identify(r.root.kind, prior)
	manager, _ := prior[managerKey].(string)
	err := r.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) error {
		_, err := r.readOwned(ctx, c, id, manager)
		return err
	})
	if isGone(err) {
		return false
	}
	if err != nil {
		r.reportError(out, prior, "Cannot plan "+id.String(), err)
		return false
	}

	r.checkFate(id, fateDeleted, out)
	return true
}

// checkFate records the fate of a resource, and adds an error if it conflicts with the plan for another object.
func (r *kindResource) checkFate(id model.ID, f fate, out *tfdiag.Diagnostics) {
	switch other := r.session.recordFate(id, f); {
	case other == fateKept && f == fateKept:
		out.AddError("The configuration has "+id.String()+" twice", "Give each resource its own name.")
	case other != fateUnplanned && other != f:
		out.AddError("The plan would delete "+id.String()+", which the configuration still has", keptResourceFix)
	}

	// OpenTofu would delete the other resources of the VPC, and then fail on the VPC itself.
	isVPCOrKept := id.Kind == model.KindVPC || f == fateKept
	if stranded, ok := r.session.findStranded(id.Scope()); ok && isVPCOrKept {
		out.AddError("The plan would delete VPC "+stranded.VPC+", in which the configuration still has "+stranded.String(),
			"Set the vpc of that resource to the name attribute of an ovnvpc_vpc, or remove the resource.")
	}
}
