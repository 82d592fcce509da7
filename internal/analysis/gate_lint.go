package analysis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// LintChange returns the warnings of package lint that are new after the change. Warnings block nothing, so its
// reads add no preconditions, and cannot cause a conflict with other writers.
// It skips a change of only attachments or floating IPs, which must stay cheap.
func LintChange(ctx context.Context, c Change) diag.Diagnostics {
	changesStructure := func(id model.ID) bool {
		if id.Kind == model.KindExternalNetwork {
			return c.changesUplink(id) || c.changesUpstreamDNSServers()
		}
		return id.Kind.Lifecycle() == model.Versioned && !c.isInPeer(id) && c.changesSpec(id)
	}
	if ctx.Err() != nil || !slices.ContainsFunc(c.Changed, changesStructure) {
		return nil
	}

	ctx, cancel := c.limitWork(ctx)
	defer cancel()
	warnings, err := c.lint(ctx, c.After)
	var known diag.Diagnostics
	if err == nil && len(warnings) > 0 {
		known, _ = c.lint(ctx, c.Before)
	}

	switch {
	case ctx.Err() != nil && !c.IsShared():
		vpc := model.Placeholder(model.VPCID(c.VPC))
		return diag.Diagnostics{vpc.FieldWarning("", "the search for rules without effect takes too long", "run ovn-vpc validate")}
	case ctx.Err() != nil || err != nil: // the comparison of the traffic reports why a policy cannot be analyzed
		return nil
	}

	// Drop the warnings that the VPC already had.
	isKnown := map[string]bool{}
	for _, warning := range known {
		isKnown[identify(c.Before, warning)] = true
	}
	// An ACL must exist before a tier can use it, so that is no mistake if the change only creates the ACL.
	onlyCreatesACL := len(c.Changed) == 1 && c.Changed[0].Kind == model.KindACL && c.Before.Get(c.Changed[0]) == nil
	return slices.DeleteFunc(warnings, func(warning diag.Diagnostic) bool {
		isExpected := onlyCreatesACL && warning.Problem == lint.UnusedACL
		return isExpected || isKnown[identify(c.After, warning)]
	})
}

func (c Change) lint(ctx context.Context, v model.View) (diag.Diagnostics, error) {
	v = model.WithoutPreconditions(v)

	// The change of an external network may concern thousands of VPCs, and can cause only warnings about DNS servers.
	if c.IsShared() {
		return lint.CheckDNSServers(ctx, v, c.VPC)
	}
	if v.Get(model.VPCID(c.VPC)) == nil {
		return nil, nil
	}

	resources := readPolicyInputs(v, c.VPC, listFirstMembers(v, c.VPC))
	for _, r := range resources {
		if _, isMissing := r.MissingRef(v); isMissing && r.Scope() == c.VPC {
			return nil, nil // a record is corrupt
		}
	}
	return lint.Check(ctx, c.VPC, resources, nil)
}

// listFirstMembers returns, for each list of security groups, the first attachment by name that has it.
// A warning about a combination of groups names that attachment, so the others would only cost time.
func listFirstMembers(v model.View, vpc string) []*model.Resource {
	first := map[string]*model.Resource{}
	for _, r := range listMembers(v, vpc) {
		groups := strings.Join(attachmentSpec(r).SecurityGroups, " ")
		if other := first[groups]; other == nil || r.Metadata.Name < other.Metadata.Name {
			first[groups] = r
		}
	}
	return slices.Collect(maps.Values(first))
}

// identify returns a text that is equal for the same warning before and after a change.
// It names a rule of an ACL by its number, because an inserted rule shifts the indexes.
func identify(v model.View, warning diag.Diagnostic) string {
	field := warning.Field
	id, _ := model.ParseID(warning.Resource)
	var index int
	if _, err := fmt.Sscanf(field, "spec.rules[%d]", &index); err == nil && id.Kind == model.KindACL {
		acl := model.WithoutPreconditions(v).Get(id)
		rule := acl.Spec.(*model.ACLSpec).Rules[acl.NormalizedIndex("spec.rules", index)]
		field = fmt.Sprint("rule ", rule.Number)
	}
	return fmt.Sprintln(id, field, warning.Problem)
}
