package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The schemas of the last OVN without ct-zone-limit, and of the first with it.
const (
	schemaOf2403 = "7.3.0"
	schemaOf2409 = "7.6.0"
)

// requireConnectionLimit checks the option of the router and of both switches of the VPC "shop". "" means no limit.
func (f *fixture) requireConnectionLimit(want string) {
	f.t.Helper()
	out := f.nbctl("--if-exists", "get", "Logical_Router", "shop", "options:ct-zone-limit",
		"--", "--if-exists", "get", "Logical_Switch", "shop/app", "other_config:ct-zone-limit",
		"--", "--if-exists", "get", "Logical_Switch", "shop/db", "other_config:ct-zone-limit")
	require.Equal(f.t, strings.Fields(strings.Repeat(want+" ", 3)), strings.Fields(strings.ReplaceAll(out, `"`, "")))
}

func TestConnectionLimitRequiresNewerOVN(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.db.schemaVersion = schemaOf2403
	f.requireRejected(shopWith("connectionLimit: 100"), "spec.connectionLimit", "24.09", schemaOf2403)
	rejected := f.requireRejected(offering("o", "connectionLimit: 100")+shopWith("offering: o"), "spec.limits.connectionLimit", "24.09")
	require.Len(t, rejected.Diagnostics, 1, "the VPC does not state the limit")
}

func TestOfferingBoundsConnectionLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.db.schemaVersion = schemaOf2409
	f.apply(offering("o", "") + shopWith("offering: o"))
	requireCode(t, f.tryApply(offering("o", "connectionLimit: 100")), diag.CodeInUse, "VPC shop has no connection limit")

	t.Log("a VPC that states no limit gets the offering's")
	f.apply(offering("o", "connectionLimit: 100") + shopWith("offering: o"))
	f.requireConnectionLimit("100")
	require.False(t, f.apply(shopWith("offering: o")).Changed())
	f.apply(shopWith("offering: o, connectionLimit: 50"))
	f.requireConnectionLimit("50")
	f.apply(shopWith("offering: o"))
	f.requireConnectionLimit("100")

	t.Log("no value lifts the limit")
	requireCode(t, f.tryApply(shopWith("offering: o, connectionLimit: 101")), diag.CodeLimit, "spec.connectionLimit", "permits 100")
	requireCode(t, f.tryApply(offering("o", "connectionLimit: 99")), diag.CodeInUse, "spec.limits.connectionLimit", "VPC shop")

	t.Log("a change of the offering rewrites no VPC")
	f.apply(offering("o", "connectionLimit: 200"))
	f.apply(offering("o", ""))
	f.requireConnectionLimit("100")
	f.requireConsistent()

	f.apply(shopWith("offering: o"))
	f.requireConnectionLimit("")
}

func TestRollbackKeepsConnectionLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.db.schemaVersion = schemaOf2409
	f.apply(offering("o", "") + shopWith("offering: o"))
	f.apply(offering("o", "connectionLimit: 100") + shopWith("offering: o, connectionLimit: 50"))
	require.NoError(t, errorOf(f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)))
	f.requireConnectionLimit("100")
}

func TestDriftRepairsConnectionLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app"))
	f.db.schemaVersion = schemaOf2409
	f.apply(shopWith("connectionLimit: 100"))
	f.nbctl("remove", "Logical_Router", "shop", "options", "ct-zone-limit",
		"--", "set", "Logical_Switch", "shop/app", "other_config:ct-zone-limit=0",
		"--", "set", "Logical_Switch_Port", "shop/a", "options:ct-zone-limit=0") // overrides the switch's
	report, err := f.Drift(f.ctx, "shop", true, api.WaitNone)
	require.NoError(t, err)
	require.Len(t, report.Findings, 3)
	f.requireConnectionLimit("100")
	f.requireConsistent()
}

func TestRacesKeepConnectionLimit(t *testing.T) {
	t.Parallel()
	start := offering("o", "connectionLimit: 100") + shopWith("offering: o, connectionLimit: 10")
	changes := []string{offering("o", "connectionLimit: 50"), shopWith("offering: o, connectionLimit: 100")}
	for first, change := range changes {
		f := newFixture(t, shop)
		other := f.newPeer()
		f.db.schemaVersion = schemaOf2409
		other.db.schemaVersion = schemaOf2409
		f.apply(start)
		f.intercept(func(commit func() error) error {
			other.apply(change)
			return commit()
		})
		f.requireRejected(changes[1-first], "permits 50")
	}
}
