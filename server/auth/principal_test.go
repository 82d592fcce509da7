package auth

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// permissionChecks returns the checks that the routes perform, by action.
func permissionChecks() map[string]func(Principal) bool {
	in := func(role Role, vpc string) func(Principal) bool {
		return func(p Principal) bool { return p.HasRole(role, vpc) }
	}
	all := func(role Role) func(Principal) bool {
		return func(p Principal) bool { return p.HasGlobalRole(role) }
	}
	return map[string]func(Principal) bool{
		"read shop": in(Viewer, "shop"), "change shop": in(Editor, "shop"), "repair shop": in(Admin, "shop"),
		"read shop-2": in(Viewer, "shop-2"), "change shop-2": in(Editor, "shop-2"), "repair shop-2": in(Admin, "shop-2"),
		"read offerings": in(Viewer, ""), "change offerings": in(Editor, ""), "administer offerings": in(Admin, ""),
		"export all": all(Viewer),
		"nonsense":   in("nonsense", "shop"),
	}
}

func TestPermissionsDependOnRoleAndPatterns(t *testing.T) {
	const baseline = "read offerings"
	for _, c := range []struct {
		role Role
		vpcs string
		want []string
	}{
		{"", "*", nil},
		{"nonsense", "*", nil},
		{Viewer, "other", []string{baseline}},
		{Editor, "other", []string{baseline}},
		{Admin, "other", []string{baseline}},
		{Viewer, "shop", []string{baseline, "read shop"}},
		{Editor, "shop", []string{baseline, "read shop", "change shop"}},
		{Admin, "shop", []string{baseline, "read shop", "change shop", "repair shop"}},
		{Viewer, "shop-*", []string{baseline, "read shop-2"}},
		{Editor, "other,shop-?", []string{baseline, "read shop-2", "change shop-2"}},
		{Admin, "shop*", []string{baseline, "read shop", "change shop", "repair shop", "read shop-2", "change shop-2", "repair shop-2"}},
		{Admin, "?*", []string{baseline, "read shop", "change shop", "repair shop", "read shop-2", "change shop-2", "repair shop-2"}},
		{Viewer, "*", []string{baseline, "read shop", "read shop-2", "export all"}},
		{Editor, "*", []string{baseline, "read shop", "change shop", "read shop-2", "change shop-2", "export all"}},
		{Admin, "other,*", []string{baseline, "read shop", "change shop", "repair shop", "read shop-2", "change shop-2", "repair shop-2",
			"change offerings", "administer offerings", "export all"}},
	} {
		p := Principal{Name: "x", Role: c.role, VPCs: strings.Split(c.vpcs, ",")}
		var got []string
		for action, allowed := range permissionChecks() {
			if allowed(p) {
				got = append(got, action)
			}
		}
		require.ElementsMatch(t, c.want, got, "%s of %s", c.role, c.vpcs)
	}
	for action, allowed := range permissionChecks() {
		require.False(t, allowed(Principal{}), "%s without a caller", action)
	}
}
