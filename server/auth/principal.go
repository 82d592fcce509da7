// Package auth authenticates callers of the REST API and decides what they may do.
//
// A token file lists grants. Each [Grant] maps a bearer token or a client certificate to a
// [Principal], which has one [Role] in a set of VPCs. Provisioning tools can use this package to
// generate and check token files. See docs/reference/security.md for the rules.
package auth

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Role is a level of access to a VPC.
type Role string

// Each role includes the roles listed before it.
const (
	Viewer   Role = "viewer"   // read, watch, plan
	Editor   Role = "editor"   // change VPCs and their contents, except for restricted fields
	Operator Role = "operator" // set fields that affect a hypervisor or a shared namespace; set limits
	Admin    Role = "admin"    // repair drift; with AllVPCs: offerings, external networks, internal plugs
)

// Roles returns all roles, from the least to the most privileged.
func Roles() []Role { return []Role{Viewer, Editor, Operator, Admin} }

// Includes reports whether r has all permissions of other. It returns false for unknown roles.
func (r Role) Includes(other Role) bool {
	return slices.Contains(Roles(), other) && slices.Index(Roles(), r) >= slices.Index(Roles(), other)
}

// AllVPCs is the pattern that grants a role in every VPC.
const AllVPCs = "*"

// Principal is an identity and its permissions. The zero value has no permissions.
type Principal struct {
	Name string
	Role Role
	// VPCs lists the VPCs in which Role applies, as path.Match patterns.
	VPCs []string
	// Offering, if set, is assigned to every VPC that the principal creates.
	Offering string
}

// HasRole reports whether the principal has at least the given role in a VPC. The VPC may be
// model.SharedScope: any principal may view the shared resources, subject to CanViewResource, but
// only an admin of all VPCs may change them.
func (p Principal) HasRole(role Role, vpc string) bool {
	if !p.Role.Includes(role) {
		return false
	}
	if vpc == model.SharedScope {
		return role == Viewer || p.HasGlobalRole(Admin)
	}
	return slices.ContainsFunc(p.VPCs, func(pattern string) bool {
		return matchesPattern(pattern, vpc) || pattern == AllVPCs // in path.Match, * does not match a slash
	})
}

// HasGlobalRole reports whether the principal has at least the given role in all current and
// future VPCs. Only the literal pattern AllVPCs qualifies.
func (p Principal) HasGlobalRole(role Role) bool {
	return p.Role.Includes(role) && slices.Contains(p.VPCs, AllVPCs)
}

// CanView reports whether the principal has at least the Viewer role in a VPC.
func (p Principal) CanView(vpc string) bool { return p.HasRole(Viewer, vpc) }
