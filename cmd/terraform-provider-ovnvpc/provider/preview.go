package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// maxTrafficLines limits the changes in traffic that one warning lists.
const maxTrafficLines = 100

// notChecked ends the warnings about a preview that is missing.
const notChecked = "So this plan does not show which traffic opens and closes. The apply still checks the expectations."

// preview asks the server about the planned change of one resource, so that "tofu plan" can show which traffic
// opens and closes. ModifyPlan (plan.go) calls report or reportDeletion, which add their results to diagnostics.
type preview struct {
	resource *kindResource
	// planned has the values that Create or Update will write. It is nil for a deletion, and prior is nil for a creation.
	planned, prior values
	// predecessor is the resource that a creation replaces, or the zero ID.
	predecessor model.ID
	diagnostics *tfdiag.Diagnostics
	// traffic has the changes that the warnings describe. Unlike the warnings, it is not abbreviated.
	traffic []api.Impact
}

func (p *preview) id() model.ID { return identify(p.resource.root.kind, p.planned) }

// findsUpdate reports whether writing the planned values would change the stored resource. The
// configuration must be known. If the server rejects the values, the resource is left alone.
func (p *preview) findsUpdate(ctx context.Context) bool {
	set, _ := p.resource.loadSet(p.planned) // ValidateConfig has reported the problems
	plan, err := p.send(ctx, set, api.ChangeOptions{})
	if err != nil {
		if isTransient(err) {
			p.resource.reportError(p.diagnostics, p.planned, "Cannot plan "+p.id().String(), err)
		}
		return false
	}
	return slices.ContainsFunc(plan.VPCs, func(part api.VPCPlan) bool {
		return slices.ContainsFunc(part.Changes, func(c api.ResourceChange) bool { return c.ID() == p.id() && c.Action == api.ActionUpdate })
	})
}

func (p *preview) send(ctx context.Context, set *model.Set, options api.ChangeOptions) (plan *api.Plan, err error) {
	err = p.resource.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) error {
		plan, err = c.With(options).Plan(ctx, set, false)
		return err
	})
	return plan, err
}

// report adds the traffic that the change opens and closes as a warning, and each violated expectation as an error.
//
// A violation is only a warning if the preview is a guess: see isIncomplete and assumesDeletions.
// A change that the server rejects is only a warning, because the same run may first remove the cause.
func (p *preview) report(ctx context.Context, config values) {
	session := p.resource.session
	isVPC := len(p.resource.members) > 0
	if hasUnknown(config) {
		session.recordChange(p.id(), nil)
		p.warnOfUnknownValues()
		return
	}

	set, problems := p.resource.loadUpdate(p.planned, p.prior)
	if problems.HasErrors() {
		p.resource.report(p.diagnostics, p.planned, problems.Errors())
		return
	}

	// Suppose that one run adds a tier, and an attachment in it. The server does not have the tier yet, so it
	// rejects the preview of the attachment, although the apply will work. Such a preview is incomplete.
	// A VPC does not have this problem: it is sent together with the changes that it depends on.
	isIncomplete := !isVPC && session.followsChange(set.Resources[0])
	session.recordChange(p.id(), set.Resources[0])

	replaced := p.resource.listReplacedMembers(p.planned, p.prior)
	var options api.ChangeOptions
	if isVPC && !p.prepareVPC(ctx, replaced, &options) {
		return
	}
	if isInSameVPC(p.predecessor, p.id()) {
		options.Delete = []model.ID{p.predecessor}
		replaced = options.Delete
	}

	// The apply deletes a separate resource in a step of its own, which no expectation can reject. And before it
	// deletes a predecessor, it may point a floating IP to the replacement. The preview has neither order.
	assumesDeletions := slices.ContainsFunc(options.Delete, func(id model.ID) bool { return findMember(p.prior, id) == nil })

	previewed := session.addPlannedShared(withTemporaryNames(set, replaced))
	plan, err := p.send(ctx, previewed, options)
	isRejected := errors.As(err, new(*api.InvalidError)) || client.IsNotFound(err)
	switch {
	case err == nil:
		p.reportPlan(plan, isIncomplete || assumesDeletions)
		p.reportDeniedResets(ctx, set, replaced)
	case !isRejected:
		p.resource.reportError(p.diagnostics, p.planned, "Cannot plan "+p.id().String(), err)
	case !isIncomplete:
		rejections := p.resource.restoreNames(p.planned, findProblems(err))
		reason := cmp.Or(describeProblems(rejections), err.Error())
		p.diagnostics.AddWarning("No preview of "+p.id().String(), fmt.Sprintf(
			"The server rejects the change as things are now:\n\n%s\n\n%s", reason, notChecked))
	}
}

// reportDeniedResets warns if the token may not make the writes of resetMembers, which the VPC's own preview lacks.
func (p *preview) reportDeniedResets(ctx context.Context, set *model.Set, replaced []model.ID) {
	ids := slices.DeleteFunc(p.resource.listResetMembers(p.planned, p.prior), func(id model.ID) bool { return slices.Contains(replaced, id) })
	if len(ids) == 0 {
		return
	}

	err := p.resource.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) error {
		return resetMembers(ctx, c.With(api.ChangeOptions{DryRun: true}), set, ids)
	})
	p.warnOfRestrictedFields("update "+p.id().String(), err)
}

// warnOfRestrictedFields warns if a dry run has failed because of a restricted field. The apply may have another token.
func (p *preview) warnOfRestrictedFields(action string, err error) {
	denials := slices.DeleteFunc(findProblems(err).FilterByCode(diag.CodeForbidden), func(d diag.Diagnostic) bool { return d.Field == "" })
	if len(denials) > 0 {
		p.diagnostics.AddWarning("This token may not "+action, describeProblems(denials))
	}
}

func isInSameVPC(a, b model.ID) bool { return a.VPC != "" && a.VPC == b.VPC }

// warnOfUnknownValues warns about each VPC, and once about each other kind.
func (p *preview) warnOfUnknownValues() {
	const detail = "Some attributes are known only after the apply. " + notChecked
	if len(p.resource.members) > 0 {
		p.diagnostics.AddWarning("No preview of "+p.id().String(), detail)
		return
	}
	kind := p.id().Kind
	if _, hasWarned := p.resource.session.unpreviewed.LoadOrStore(kind, true); !hasWarned {
		p.diagnostics.AddWarning("No preview of some "+kind.Noun()+"s", detail)
	}
}

// reportDeletion reports the warnings, the traffic and the violated expectations for the deletion of a resource and its members.
// It ignores other failures, such as users that the same run deletes first.
func (p *preview) reportDeletion(ctx context.Context) {
	id := identify(p.resource.root.kind, p.prior)
	p.resource.session.recordChange(id, nil)

	var ids []model.ID
	for _, o := range p.resource.listObjects(p.prior) {
		ids = append(ids, o.id)
	}

	var result *api.Result
	err := p.resource.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) (err error) {
		result, err = c.With(api.ChangeOptions{DryRun: true}).Delete(ctx, ids, false, api.WaitNone)
		return err
	})

	if violations := findProblems(err).FilterByCode(diag.CodeExpectation); len(violations) > 0 {
		p.diagnostics.AddWarning("Deleting "+id.String()+" violates an expectation",
			describeError(api.Invalid(violations))+"\n\nUnless this run deletes the expectation first, the apply fails.")
	}
	p.warnOfRestrictedFields("delete "+id.String(), err)
	if err == nil {
		p.resource.report(p.diagnostics, p.prior, result.Diagnostics)
		p.traffic = append(p.traffic, reportImpacts(p.diagnostics, "Deleting "+id.String(), result.Impacts())...)
	}
}

// prepareVPC sets the resources that the preview of a VPC deletes. It returns false after a warning if there can be no preview.
func (p *preview) prepareVPC(ctx context.Context, replaced []model.ID, options *api.ChangeOptions) bool {
	r := p.resource
	if len(replaced) > 0 {
		p.diagnostics.AddWarning("Members of "+p.id().String()+" are replaced", fmt.Sprintf(
			"An immutable attribute changes in: %s. The apply first replaces each with a new one under a temporary name, "+
				"and then renames that in a second transaction.", joinIDs(replaced)))
	}

	removed := append(r.listMissing(p.prior, p.planned), replaced...)
	if p.prior != nil && len(removed) == 0 {
		return true
	}

	// Read the stored VPC to see whether the name of a new VPC is taken, or who uses the removed members.
	stored, err := p.readVPC(ctx)
	switch {
	case client.IsNotFound(err):
		return true
	case err != nil:
		r.reportError(p.diagnostics, p.planned, "Cannot plan "+p.id().String(), err)
		return false
	case p.prior == nil:
		p.diagnostics.AddWarning(p.id().String()+" already exists", fmt.Sprintf(
			"It was created by %q. Unless this run deletes it first, the apply fails. To manage it here, import it.",
			stored.Get(p.id()).Manager))
		return false
	}

	users := p.listSeparateUsers(stored, removed)
	if len(users) > 0 {
		p.diagnostics.AddWarning("Removed members of "+p.id().String()+" are in use", fmt.Sprintf(
			"The preview assumes that this run also deletes or replaces: %s. Otherwise the apply fails. %s", joinIDs(users), removeMemberFix))
	}
	options.Delete = append(removed, users...)
	return true
}

func (p *preview) readVPC(ctx context.Context) (stored *model.Graph, err error) {
	err = p.resource.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) error {
		stored, err = p.resource.readStored(ctx, c, p.id())
		return err
	})
	return stored, err
}

// listSeparateUsers returns the resources outside the VPC's state that must go before some members can, directly or indirectly.
func (p *preview) listSeparateUsers(stored *model.Graph, removed []model.ID) (users []model.ID) {
	isListed := map[model.ID]bool{}
	for queue := slices.Clone(removed); len(queue) > 0; queue = queue[1:] {
		for _, user := range model.Users(stored, queue[0]) {
			id := user.ID()
			isMember := findMember(p.prior, id) != nil || findMember(p.planned, id) != nil
			if !isMember && !isListed[id] && !user.RefersWeakly(queue[0]) {
				isListed[id] = true
				users = append(users, id)
				queue = append(queue, id)
			}
		}
	}
	return users
}

// reportPlan reports a successful preview. If it is a guess, a violation may be gone by the time of the apply.
func (p *preview) reportPlan(plan *api.Plan, isGuess bool) {
	for _, d := range plan.Diagnostics {
		if d.Code == diag.CodeProtected {
			continue // the preview is that of an apply, but Update names its one resource, and so needs no approval
		}
		if d.Code == diag.CodeExpectation && !isGuess {
			d.Severity = diag.LevelError
		}
		p.resource.report(p.diagnostics, p.planned, diag.Diagnostics{d})
	}
	for _, part := range plan.VPCs {
		p.traffic = append(p.traffic, reportImpacts(p.diagnostics, p.describeChange(), part.Impacts())...)
	}
}

// reportImpacts adds a warning for each impact that changes traffic, and returns those impacts.
func reportImpacts(out *tfdiag.Diagnostics, change string, impacts []api.Impact) (reported []api.Impact) {
	for _, impact := range impacts {
		if text := describeImpact(impact); text != "" {
			// OpenTofu shows only the first of several warnings with the same summary.
			out.AddWarning(change+" changes the traffic of VPC "+impact.VPC, text)
			reported = append(reported, impact)
		}
	}
	return reported
}

func (p *preview) describeChange() string {
	if p.prior == nil {
		return "Creating " + p.id().String()
	}
	return "Updating " + p.id().String()
}

// describeImpact returns "" if no traffic changes.
func describeImpact(impact api.Impact) string {
	if impact.ReachSkipped != "" {
		return "The changes were not computed: " + impact.ReachSkipped + "."
	}
	if impact.Reach == nil {
		return ""
	}

	var sections []string
	addSection := func(title, text string) {
		lines, rest := api.CutChanges(text, maxTrafficLines)
		if rest != "" {
			lines = append(lines, rest+"\n")
		}
		if len(lines) > 0 { // OpenTofu does not wrap lines that are indented
			sections = append(sections, title+" (+ opened, - closed):\n  "+strings.Join(lines, "  "))
		}
	}

	addSection("Exposure to external networks", impact.Reach.Exposure.String())
	addSection("Reachability", impact.Reach.String())
	return strings.TrimSpace(strings.Join(sections, "\n"))
}

func joinIDs(ids []model.ID) string {
	var names []string
	for _, id := range ids {
		names = append(names, id.String())
	}
	return diag.Abbreviate(names)
}
