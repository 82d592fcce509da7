package auth

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// requirement is a role that one part of a change needs.
type requirement struct {
	field  string
	action string // subject of the error message, such as "changing this field"
	role   Role
	vpc    string // where the role is needed; if omitted (model.SharedScope), a change needs an admin of all VPCs
	fix    string // an alternative to obtaining the role, if there is one
}

// Authorize returns an error for each part of a change that the principal may not make.
// For a creation, before is nil; for a deletion, after is nil.
// It implements plan.Authorizer and depends on nothing but its receiver and arguments.
// docs/reference/security.md explains the rules.
func (p Principal) Authorize(before, after *model.Resource) diag.Diagnostics {
	r := cmp.Or(after, before)
	needs := []requirement{{action: "changing this resource", role: Editor, vpc: r.Scope()}}
	if r.Kind.Lifecycle() == model.Shared {
		needs[0].role = Admin
	}

	// Without the stored spec, nobody knows whether a VPC had an offering, or an attachment an internal plug.
	// Changing either needs an admin.
	isSpecUnknown := before != nil && before.Spec == nil
	mayNeedAdmin := r.Kind == model.KindVPC || r.Kind == model.KindAttachment
	if isSpecUnknown && mayNeedAdmin {
		return p.checkRequirements(r, []requirement{{action: "replacing or deleting a lost or corrupt record of this kind", role: Admin}})
	}

	switch r.Kind {
	case model.KindVPC:
		needs = append(needs, offeringRequirements(p.Offering, before, after)...)
	case model.KindAttachment:
		needs = append(needs, nameRequirements(Operator, before, after)...)
		if after == nil {
			needs = append(needs, deletionRequirements(before)...)
		}
		if hasInternalPlug(before) || hasInternalPlug(after) {
			needs = append(needs, requirement{field: "spec.plug.type", role: Admin, action: "changing an attachment with an internal plug"})
		}
	}
	return p.checkRequirements(r, append(needs, operatorRequirements(before, after)...))
}

// Default assigns the principal's offering to a VPC that specifies none. It never changes the
// offering of an existing VPC. It implements plan.Authorizer.
func (p Principal) Default(before, after *model.Resource) *model.Resource {
	if after.Kind != model.KindVPC {
		return after
	}

	r := *after
	spec := specOf[model.VPCSpec](after)
	if before == nil || specOf[model.VPCSpec](before).Offering == p.Offering {
		spec.Offering = cmp.Or(spec.Offering, p.Offering)
	}
	r.Spec = &spec
	return &r
}

// AuthorizeRefs rejects a resource that would connect its VPC to a closed external network.
// It implements plan.Authorizer.
func (p Principal) AuthorizeRefs(stored model.View, r *model.Resource) diag.Diagnostics {
	if p.HasGlobalRole(Admin) {
		return nil
	}

	for _, ref := range r.Refs() {
		if model.NeedsAdminToConnect(stored, r.Scope(), ref.To) {
			return p.checkRequirements(r, []requirement{{field: ref.Field, role: Admin, action: "connecting a VPC to " + ref.To.String(),
				fix: "ask an admin to add the VPC to spec.vpcs of the network"}})
		}
	}
	return nil
}

// AuthorizeReuse rejects a public address that another tenant has released. It implements plan.Authorizer.
func (p Principal) AuthorizeReuse(desired model.View, r *model.Resource, c model.Claim, release model.Release) diag.Diagnostics {
	if p.HasGlobalRole(Admin) || p.isOwnRelease(desired, r.Scope(), release) {
		return nil
	}

	fix := fmt.Sprintf("choose another address, omit the field, or wait until %s", release.QuarantineEnd().UTC().Format(time.RFC3339))
	return p.checkRequirements(r, []requirement{{field: c.Field, role: Admin, fix: fix,
		action: fmt.Sprintf("taking %s, which another tenant has released recently,", c.Value)}})
}

// isOwnRelease reports whether an address was released by the tenant for whom the principal writes to a VPC.
//
// No record names a tenant. Offerings alone do not tell tenants apart, because several may have the same one, or none.
// Patterns alone do not either: a portal has the pattern "*", and the name of a deleted VPC can go to another tenant.
func (p Principal) isOwnRelease(v model.View, vpc string, release model.Release) bool {
	switch {
	case !p.HasRole(Editor, release.VPC):
		return false
	case release.Offering == model.OfferingNameOf(v, vpc):
		return true
	case p.HasGlobalRole(Editor):
		return false
	}

	// A tenant's VPCs can have different offerings, for example if an admin has given one of them a larger offering.
	return release.Offering == "" || release.Offering == p.Offering || release.Offering == model.OfferingNameOf(v, release.VPC)
}

// checkRequirements returns an error for each requirement that the principal does not meet.
func (p Principal) checkRequirements(r *model.Resource, needs []requirement) diag.Diagnostics {
	var denied diag.Diagnostics
	for _, n := range needs {
		if p.HasRole(n.role, n.vpc) {
			continue
		}

		scope := "all VPCs"
		if n.vpc != model.SharedScope {
			scope = fmt.Sprintf("VPC %q", n.vpc)
		}
		problem := fmt.Sprintf("%s needs the role %s in %s", n.action, n.role, scope)
		denied = append(denied, r.FieldError(n.field, problem, cmp.Or(n.fix, "use a credential with that role")).WithCode(diag.CodeForbidden))
	}
	return denied
}

// operatorRequirements covers the fields that reach a hypervisor or a shared namespace, bandwidth limits and suspensions.
// Deleting the resource gives a tenant nothing new, so it needs no operator. For the exceptions, see deletionRequirements.
func operatorRequirements(before, after *model.Resource) []requirement {
	if after == nil {
		return nil
	}

	const action = "setting, changing or removing this field"
	var needs []requirement
	restrict := func(field string, changed bool) {
		if changed {
			needs = append(needs, requirement{field: field, action: action, role: Operator, vpc: after.Scope()})
		}
	}

	switch after.Kind {
	case model.KindVPC:
		restrict("spec.chassis", specOf[model.VPCSpec](before).Chassis != specOf[model.VPCSpec](after).Chassis)
	case model.KindGateway:
		restrict("spec.chassis", !slices.Equal(specOf[model.GatewaySpec](before).Chassis, specOf[model.GatewaySpec](after).Chassis))
	case model.KindAttachment:
		old := specOf[model.AttachmentSpec](before)
		next := specOf[model.AttachmentSpec](after)
		defaultID := after.Metadata.VPC + "/" + after.Metadata.Name
		restrict("spec.chassis", old.Chassis != next.Chassis)
		restrict("spec.migratingTo", old.MigratingTo != next.MigratingTo)
		restrict("spec.interfaceID", cmp.Or(old.InterfaceID, defaultID) != cmp.Or(next.InterfaceID, defaultID))
		restrict("spec.bandwidth", old.Bandwidth != next.Bandwidth)
		restrict(model.SuspendedField, old.Suspended != next.Suspended)
		restrict("spec.plug", !reflect.DeepEqual(old.Plug, next.Plug))
	}
	return needs
}

// deletionRequirements covers the fields with which an operator restrains a guest. They end with the attachment.
func deletionRequirements(attachment *model.Resource) (needs []requirement) {
	restrict := func(field, subject, remedy string) {
		needs = append(needs, requirement{field: field, role: Operator, vpc: attachment.Scope(),
			action: "deleting " + subject, fix: "ask an operator to " + remedy + ", or to delete the attachment"})
	}

	if canLoseLimit(attachment) {
		restrict("spec.bandwidth", "an attachment with a bandwidth limit", "remove the limit")
	}
	if model.IsSuspended(attachment) {
		restrict(model.SuspendedField, "a suspended attachment", "lift the suspension")
	}
	return needs
}

// canLoseLimit reports whether an editor could lift the bandwidth limit of an attachment by deleting it.
//
// Suppose that a guest's interface has the ID "red/vm". An editor who creates the attachment "vm" in the VPC "red"
// gets that ID by default, and the running guest binds the new attachment. Only an operator can set an ID
// of another form. The interface of a plug is deleted with its attachment.
func canLoseLimit(attachment *model.Resource) bool {
	spec := specOf[model.AttachmentSpec](attachment)
	vpc, name, _ := strings.Cut(spec.InterfaceID, "/")
	hasDefaultForm := isResourceName(vpc) && isResourceName(name)
	return spec.Bandwidth != (model.Bandwidth{}) && spec.Plug == nil && hasDefaultForm
}

// offeringRequirements covers a VPC's offering. granted is the offering that the caller's
// credential names, if any.
func offeringRequirements(granted string, before, after *model.Resource) []requirement {
	old := specOf[model.VPCSpec](before).Offering
	next := specOf[model.VPCSpec](after).Offering

	n := requirement{field: "spec.offering", role: Admin}
	switch {
	case before != nil && after != nil && old != next:
		n.action = "changing or removing the offering"
		n.fix = fmt.Sprintf("keep it set to %q", old)
		return []requirement{n}
	case before == nil && next != granted: // the VPC would count against the limits of another tenant
		n.action = fmt.Sprintf("choosing the offering %q", next)
		n.fix = "omit the field"
	case after == nil && old != "" && old != granted: // the VPC could be recreated with other limits
		n.action = fmt.Sprintf("deleting a VPC with offering %q", old)
	default:
		return nil
	}

	// Orchestrators have credentials without an offering, and must be able to create and delete VPCs of any offering.
	if granted == "" {
		n.role = Operator
		n.vpc = cmp.Or(after, before).Scope()
	}
	return []requirement{n}
}

// nameRequirements covers the names that attachments of another VPC get by default: the
// interface ID VPC/NAME and the network namespace VPC.NAME. Taking such a name would
// capture or block a guest of that VPC, so it needs the role there.
func nameRequirements(role Role, before, after *model.Resource) []requirement {
	var needs []requirement
	restrict := func(field, separator, old, next string) {
		vpc, _, found := strings.Cut(next, separator)
		if found && next != old && vpc != after.Scope() && isResourceName(vpc) {
			needs = append(needs, requirement{field: field, role: role, vpc: vpc, fix: fmt.Sprintf("choose a name without %q", separator),
				action: fmt.Sprintf("using the reserved name %q", next)})
		}
	}

	old := specOf[model.AttachmentSpec](before)
	next := specOf[model.AttachmentSpec](after)
	restrict("spec.interfaceID", "/", old.InterfaceID, next.InterfaceID)
	restrict("spec.plug.name", ".", namespaceName(old.Plug), namespaceName(next.Plug))
	return needs
}

func namespaceName(plug *model.PlugSpec) string {
	if plug == nil || plug.Type != model.PlugNetns {
		return ""
	}
	return plug.Name
}

func hasInternalPlug(r *model.Resource) bool {
	plug := specOf[model.AttachmentSpec](r).Plug
	return plug != nil && plug.Type == model.PlugInternal
}

// specOf returns a copy of r's spec, or the zero spec if r is nil or of another kind.
func specOf[S any](r *model.Resource) (zero S) {
	if r != nil {
		if spec, ok := any(r.Spec).(*S); ok {
			return *spec
		}
	}
	return zero
}

// PreviewAuthorizer authorizes requests that analyze documents without applying them.
type PreviewAuthorizer struct{ Principal }

// Authorize only prevents probing for the names in use in other VPCs.
func (a PreviewAuthorizer) Authorize(before, after *model.Resource) diag.Diagnostics {
	return a.checkRequirements(after, nameRequirements(Viewer, before, after))
}

// AuthorizeRefs keeps the addresses of a closed network from tenants. A viewer of all VPCs may review an admin's documents.
func (a PreviewAuthorizer) AuthorizeRefs(stored model.View, r *model.Resource) diag.Diagnostics {
	if a.HasGlobalRole(Viewer) {
		return nil
	}
	return a.Principal.AuthorizeRefs(stored, r)
}

// AuthorizeReuse allows every address, because a preview takes none.
func (PreviewAuthorizer) AuthorizeReuse(model.View, *model.Resource, model.Claim, model.Release) diag.Diagnostics {
	return nil
}

// ReviewAuthorizer authorizes the plans of a viewer, which another credential will apply.
type ReviewAuthorizer struct{ PreviewAuthorizer }

// Authorize is like PreviewAuthorizer.Authorize, but also warns about each part of a change that an editor may not make.
// That cannot be an error, because the role of the other credential is unknown.
func (a ReviewAuthorizer) Authorize(before, after *model.Resource) diag.Diagnostics {
	if denied := a.PreviewAuthorizer.Authorize(before, after); denied.HasErrors() {
		return denied
	}

	editor := a.Principal
	editor.Role = Editor
	found := editor.Authorize(before, after)
	for i := range found {
		found[i].Severity = diag.LevelWarning
		found[i].Code = "" // with diag.CodeForbidden, any other error of the plan would become a 403
		found[i].Problem += ", so an editor's apply will fail"
	}
	return found
}
