package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

const releasedAddress = "203.0.113.80"

// newRivals returns a server with the network public, whose pool starts with releasedAddress. The tenants red and blue have
// their own offerings, pink has the same one as blue, and gray and white have none.
func newRivals(t *testing.T, lastAddress string) tenancy {
	editor := func(name, pattern, offering string) auth.Principal {
		return auth.Principal{Name: name, Role: auth.Editor, VPCs: []string{pattern}, Offering: offering}
	}
	base, tokens := newFixtureWithTokens(t,
		editor("red", "red-*", "red"), editor("blue", "blue-*", "blue"), editor("pink", "pink-*", "blue"),
		editor("gray", "gray-*", ""), editor("white", "white-*", ""),
		auth.Principal{Name: "portal", Role: auth.Operator, VPCs: []string{"*"}},
		auth.Principal{Name: "root", Role: auth.Admin, VPCs: []string{"*"}})
	f := tenancy{base, tokens}
	f.waitReady()

	for _, name := range []string{"red", "blue", "large"} {
		f.requestAs("root", "PUT", "/v1/offerings/"+name, `{"spec": {}}`).requireStatus(201)
	}
	f.requestAs("root", "PUT", publicPath, `{"spec": {"physicalNetwork": "p", "cidrs": ["203.0.113.0/24"], "chassis": ["hv1"],
		"pools": ["`+releasedAddress+"-"+lastAddress+`"]}}`).requireStatus(201)
	return f
}

func documentIn(vpc, kind, name, spec string) string {
	return fmt.Sprintf(`{"apiVersion": "ovn-vpc/v1", "kind": %q, "metadata": {"name": %q, "vpc": %q}, "spec": {%s}}`, kind, name, vpc, spec)
}

func listOf(documents ...string) string { return `{"items": [` + strings.Join(documents, ",") + `]}` }

// siteAt returns a VPC whose gateway has an address.
func siteAt(vpc, address, vpcFields string) string {
	return vpcDocument(vpc, vpcFields) + "," + documentIn(vpc, "Gateway", "g", `"network": "public", "addresses": ["`+address+`"]`)
}

// takeAndRelease creates a VPC with releasedAddress, and deletes the VPC.
func (f tenancy) takeAndRelease(caller, vpc string) {
	f.t.Helper()
	f.requestAs(caller, "POST", "/v1/apply", listOf(siteAt(vpc, releasedAddress, ""))).requireStatus(200)
	f.requestAs(caller, "DELETE", "/v1/vpcs/"+vpc+"?cascade=true", "").requireStatus(200)
}

func (f tenancy) requireQuarantined(caller, vpc, vpcFields string) {
	f.t.Helper()
	f.requestAs(caller, "POST", "/v1/apply", listOf(siteAt(vpc, releasedAddress, vpcFields))).requireRoleError(`spec.addresses\[0]`, auth.Admin)
}

// applyDirectly applies documents with a principal's permissions, as if some time had passed.
func (f tenancy) applyDirectly(p auth.Principal, later time.Duration, documents ...string) error {
	set, problems, err := manifest.LoadRequest(f.t.Context(), manifest.Input{Data: []byte(listOf(documents...))})
	require.NoError(f.t, err)
	require.Empty(f.t, problems)

	e := f.engine.With(engine.Options{Manager: "test", Authorizer: p})
	e.Now = func() time.Time { return time.Now().Add(later) }
	_, err = e.Apply(f.t.Context(), set, false, api.WaitNone)
	return err
}

func TestNoKindCanNameTheAddressThatAnotherTenantHasReleased(t *testing.T) {
	f := newRivals(t, "203.0.113.99")
	f.takeAndRelease("blue", "blue-shop")
	f.requestAs("red", "POST", "/v1/apply", listOf(siteAt("red-1", "203.0.113.90", ""),
		documentIn("red-1", "Tier", "a", `"cidrs": ["10.0.1.0/24"]`), documentIn("red-1", "Attachment", "vm", `"tier": "a"`))).requireStatus(200)

	const address = `"address": "` + releasedAddress + `"`
	for _, c := range []struct {
		kind        model.Kind
		field, spec string
	}{
		{model.KindGateway, `spec.addresses\[0]`, `"network": "public", "addresses": ["` + releasedAddress + `"]`},
		{model.KindFloatingIP, "spec.address", address},
		{model.KindPortForward, "spec.address", address + `, "ports": [22], "attachment": "vm"`},
		{model.KindLoadBalancer, "spec.address", address + `, "scheme": "public", "listeners": [{"port": 80}], "backends": ["vm"]`},
	} {
		path := "/v1/vpcs/red-1/" + c.kind.Plural() + "/g"
		document := documentIn("red-1", string(c.kind), "g", c.spec)
		f.requireForbidden("red", path, document, c.field, auth.Admin)
		require.NotContains(t, f.requestAs("red", "PUT", path, document).text, "blue")
	}

	// An admin hands the address over. It is then taken as any other address, and its new holder can edit and share it.
	floatingIP := documentIn("red-1", "FloatingIP", "f", address)
	f.requestAs("root", "POST", "/v1/apply", floatingIP).requireStatus(200)
	f.requestAs("red", "PATCH", "/v1/vpcs/red-1/floatingips/f", `{"spec": {"attachment": "vm"}}`).requireStatus(200)
	f.requestAs("blue", "POST", "/v1/apply", listOf(siteAt("blue-shop", releasedAddress, ""))).requireProblem(409, "taken")
}

func TestQuarantineTellsTenantsApart(t *testing.T) {
	f := newRivals(t, "203.0.113.99")
	f.takeAndRelease("blue", "blue-a")
	f.requireQuarantined("red", "red-1", "")
	f.requireQuarantined("pink", "pink-1", "")
	f.requireQuarantined("gray", "gray-1", "")
	f.requireQuarantined("portal", "red-1", `, "offering": "red"`)

	// The name of the deleted VPC goes to another tenant.
	heir := auth.Principal{Role: auth.Editor, VPCs: []string{"blue-a"}, Offering: "red"}
	require.ErrorContains(t, f.applyDirectly(heir, 0, siteAt("blue-a", releasedAddress, "")), "another tenant has released")

	f.takeAndRelease("root", "gray-1")
	f.requireQuarantined("white", "white-1", "")
	f.takeAndRelease("gray", "gray-2")
}

func TestTenantTakesItsOwnAddressBack(t *testing.T) {
	f := newRivals(t, "203.0.113.99")
	f.takeAndRelease("root", "blue-a") // the VPC has no offering
	f.takeAndRelease("blue", "blue-a")
	f.takeAndRelease("blue", "blue-b")

	// A portal acts for the tenant, and the tenant undoes a change.
	f.requestAs("portal", "POST", "/v1/apply", listOf(siteAt("blue-c", releasedAddress, `, "offering": "blue"`))).requireStatus(200)
	f.requestAs("blue", "POST", "/v1/apply", listOf(siteAt("blue-c", "203.0.113.81", ""))).requireStatus(200)
	f.requestAs("blue", "POST", "/v1/vpcs/blue-c/rollback", "").requireStatus(200)

	// The address moves from a VPC with a larger offering.
	f.requestAs("root", "PATCH", "/v1/vpcs/blue-c", `{"spec": {"offering": "large"}}`).requireStatus(200)
	f.requestAs("blue", "DELETE", "/v1/vpcs/blue-c/gateways/g", "").requireStatus(200)
	f.takeAndRelease("blue", "blue-d")
}

func TestQuarantineCoversRollbacksAndMovesInOneApply(t *testing.T) {
	f := newRivals(t, "203.0.113.99")
	f.requestAs("red", "POST", "/v1/apply", listOf(siteAt("red-1", releasedAddress, ""))).requireStatus(200)
	move := listOf(siteAt("red-1", "203.0.113.81", ""), siteAt("blue-a", releasedAddress, `, "offering": "blue"`))
	f.requestAs("portal", "POST", "/v1/apply", move).requireRoleError(`spec.addresses\[0]`, auth.Admin)
	f.requestAs("root", "POST", "/v1/apply", move).requireStatus(200)

	f.requestAs("blue", "DELETE", "/v1/vpcs/blue-a/gateways/g", "").requireStatus(200)
	f.requestAs("red", "POST", "/v1/vpcs/red-1/rollback", "").requireRoleError(`spec.addresses\[0]`, auth.Admin)
}

func TestQuarantineEndsAfterSevenDays(t *testing.T) {
	f := newRivals(t, "203.0.113.99")
	f.takeAndRelease("blue", "blue-a")

	const week = 7 * 24 * time.Hour
	red := auth.Principal{Role: auth.Editor, VPCs: []string{"red-*"}, Offering: "red"}
	require.ErrorContains(t, f.applyDirectly(red, week-time.Hour, siteAt("red-1", releasedAddress, "")), "another tenant has released")
	require.NoError(t, f.applyDirectly(red, week, siteAt("red-1", releasedAddress, "")))
}

func TestAllocationTakesAnAddressInQuarantineLastOfAll(t *testing.T) {
	f := newRivals(t, "203.0.113.82")
	const path = "/v1/vpcs/red-1/floatingips/"
	allocate := func(name string) any {
		f.requestAs("red", "PUT", path+name, `{"spec": {}}`).requireStatus(201)
		return f.requestAs("red", "GET", path+name, "").document().Spec["address"]
	}

	// The floating IP "old" has had the address before blue.
	f.requestAs("red", "POST", "/v1/apply", listOf(siteAt("red-1", "203.0.113.82", ""),
		documentIn("red-1", "FloatingIP", "old", `"address": "`+releasedAddress+`"`))).requireStatus(200)
	f.requestAs("red", "DELETE", path+"old", "").requireStatus(200)
	f.takeAndRelease("root", "blue-a")

	// In the second round, all free addresses are released ones, and that of blue is the oldest.
	for _, name := range []string{"old", "new"} {
		require.Equal(t, "203.0.113.81", allocate(name))
		f.requestAs("red", "DELETE", path+name, "").requireStatus(200)
	}

	// A quarantine does not leave a tenant without any address.
	require.Equal(t, "203.0.113.81", allocate("first"))
	require.Equal(t, releasedAddress, allocate("last"))
}

func TestOtherReleasesDoNotEndAQuarantine(t *testing.T) {
	f := newRivals(t, "203.0.113.250")
	f.takeAndRelease("blue", "blue-a")

	// A network otherwise forgets a release after 128 newer ones.
	red := auth.Principal{Role: auth.Editor, VPCs: []string{"red-*"}, Offering: "red"}
	documents := []string{siteAt("red-1", "203.0.113.81", "")}
	for i := range 140 {
		documents = append(documents, documentIn("red-1", "FloatingIP", fmt.Sprint("f", i), ""))
	}
	require.NoError(t, f.applyDirectly(red, 0, documents...))

	later := f.engine.With(engine.Options{Authorizer: red})
	later.Now = func() time.Time { return time.Now().Add(time.Hour) }
	_, err := later.Delete(t.Context(), []model.ID{model.VPCID("red-1")}, true, api.WaitNone)
	require.NoError(t, err)
	f.requireQuarantined("red", "red-1", "")
}
