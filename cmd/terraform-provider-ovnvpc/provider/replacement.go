package provider

import (
	"context"
	"fmt"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// A replacement is a deletion and a creation, which the server sees as unrelated requests. This
// file has the checks that need to know about both, and that must fail before anything is deleted.

const suspendedKey = "suspended"

// checkReplaceable adds an error if the replacement of a resource would end a suspension, or fail halfway.
func (r *kindResource) checkReplaceable(ctx context.Context, prior, config values, out *tfdiag.Diagnostics) {
	id := identify(r.root.kind, prior)
	if prior[suspendedKey] == true {
		checkStaysSuspended(id, config, out)
	}
	if id.Kind == model.KindVPC {
		r.checkVPCDeletable(ctx, prior, out)
	}
}

// checkTainted checks a creation that may replace a tainted resource. Only Read has seen that resource.
func (r *kindResource) checkTainted(config values, out *tfdiag.Diagnostics) {
	id := identify(r.root.kind, config)
	if _, isSuspended := r.session.suspended.Load(id); isSuspended {
		checkStaysSuspended(id, config, out)
	}
}

// checkStaysSuspended adds an error unless the configuration that replaces a suspended attachment decides on the suspension.
func checkStaysSuspended(id model.ID, config values, out *tfdiag.Diagnostics) {
	if config[suspendedKey] == nil {
		out.AddError("Replacing "+id.String()+" would end its suspension",
			"An operator has suspended the attachment. With the role operator, set suspended = true, so that the new attachment "+
				"is suspended too. Otherwise, ask an operator to lift the suspension first.")
	}
}

// checkVPCDeletable adds an error if the server would refuse to delete a VPC. OpenTofu would find that out
// only after it has deleted its own guests and floating IPs in the VPC.
func (r *kindResource) checkVPCDeletable(ctx context.Context, prior values, out *tfdiag.Diagnostics) {
	id := identify(r.root.kind, prior)
	manager, _ := prior[managerKey].(string)
	var stored *model.Graph
	err := r.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) (err error) {
		stored, err = r.readOwned(ctx, c, id, manager)
		return err
	})
	if isGone(err) {
		return
	}
	if err != nil {
		r.reportError(out, prior, "Cannot plan "+id.String(), err)
		return
	}

	var reasons []string
	if stored.Get(id).Spec.(*model.VPCSpec).DeletionProtection {
		reasons = append(reasons, "it has deletion_protection")
	}
	for _, other := range stored.All() {
		isSeparate := other.ID() != id && findMember(prior, other.ID()) == nil
		if isSeparate && !strings.HasPrefix(other.Manager, managerPrefix) {
			reasons = append(reasons, describeForeign(other.ID(), other.Manager))
		}
	}

	if len(reasons) > 0 {
		out.AddError("The apply would delete resources of "+id.String()+", and then fail", fmt.Sprintf(
			"OpenTofu replaces the VPC, but could not delete it: %s.\n\n"+
				"Keep the VPC and its name, or remove these obstacles first.", diag.Abbreviate(reasons)))
	}
}

func describeForeign(id model.ID, manager string) string {
	return fmt.Sprintf("%s was created by %q instead of OpenTofu", id, manager)
}
