package server

import (
	"net/http"

	"github.com/urfave/negroni/v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// isPublicPath reports whether a path is served without authentication.
func isPublicPath(path string) bool {
	switch path {
	case "/healthz", "/readyz", "/version", "/openapi.json":
		return true
	}
	return false
}

// requireAuthentication returns middleware that records the caller or responds with 401.
func requireAuthentication(a *auth.Authenticator) negroni.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		if isPublicPath(r.URL.Path) {
			next(w, r)
			return
		}

		caller, ok := a.Authenticate(r)
		if !ok {
			w.Header().Set("WWW-Authenticate", "Bearer")
			problem.Write(w, problem.New(problem.Unauthenticated, "a valid bearer token or client certificate is required"))
			return
		}

		r, info := withRequestInfo(r)
		info.caller = caller
		next(w, r)
	}
}

// callerOf returns the authenticated caller. On public paths, the caller has no permissions.
func callerOf(r *http.Request) auth.Caller {
	_, info := withRequestInfo(r)
	return info.caller
}

// roleRequired returns the problem for a caller that lacks a role in a VPC, or in model.AllVPCs.
// It does not reveal whether the VPC exists.
func roleRequired(role auth.Role, vpc string) *api.Problem {
	if vpc == model.AllVPCs {
		return problem.New(problem.Forbidden, "the role %s is required in all VPCs (pattern %s)", role, auth.AllVPCs)
	}
	return problem.New(problem.Forbidden, "the role %s is required in VPC %q", role, vpc)
}

// requireRole returns an error unless the caller has the role in a VPC, or in model.AllVPCs.
func (c *requestContext) requireRole(role auth.Role, vpc string) error {
	allowed := c.principal.HasRole(role, vpc)
	if vpc == model.AllVPCs {
		allowed = c.principal.HasGlobalRole(role)
	}
	if !allowed {
		return roleRequired(role, vpc)
	}
	return nil
}

// requireRoleInAnyVPC checks the caller's role regardless of VPCs. Even a request without resources
// needs it, because waiting for propagation writes nb_cfg.
func (c *requestContext) requireRoleInAnyVPC(role auth.Role) error {
	if !c.principal.Role.Includes(role) {
		return problem.New(problem.Forbidden, "the role %s is required", role)
	}
	return nil
}
