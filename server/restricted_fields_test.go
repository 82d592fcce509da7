package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	redPath   = "/v1/vpcs/red"
	vmPath    = redPath + "/attachments/vm"
	redCIDRs  = `"cidrs": ["10.0.0.0/16"]`
	plugPatch = `{"spec": {"chassis": "hv1", "plug": {"type": "internal"}}}`
)

// tenancy is a server with the offerings small and large, the VPC red (small) with the
// tier a, and a caller of each class.
type tenancy struct {
	*fixture
	tokens map[string]string
}

func newTenancy(t *testing.T) tenancy {
	red := []string{"red*"}
	base, tokens := newFixtureWithTokens(t,
		auth.Principal{Name: "viewer", Role: auth.Viewer, VPCs: red},
		auth.Principal{Name: "editor", Role: auth.Editor, VPCs: red},
		auth.Principal{Name: "tenant", Role: auth.Editor, VPCs: red, Offering: "small"},
		auth.Principal{Name: "operator", Role: auth.Operator, VPCs: red},
		auth.Principal{Name: "limited-operator", Role: auth.Operator, VPCs: red, Offering: "small"},
		auth.Principal{Name: "global-operator", Role: auth.Operator, VPCs: []string{"*"}},
		auth.Principal{Name: "admin", Role: auth.Admin, VPCs: red},
		auth.Principal{Name: "root", Role: auth.Admin, VPCs: []string{"*"}})
	f := tenancy{base, tokens}
	f.waitReady()
	f.requestAs("root", "PUT", "/v1/offerings/small", `{"spec": {"capabilities": {"distributedRouting": true}, "limits": {"tiers": 1}}}`).requireStatus(201)
	f.requestAs("root", "PUT", "/v1/offerings/large", `{"spec": {"capabilities": {"distributedRouting": true}}}`).requireStatus(201)
	f.requestAs("root", "PUT", redPath, vpcDocument("red", `, "offering": "small"`)).requireStatus(201)
	f.requestAs("root", "PUT", redPath+"/tiers/a", `{"spec": {"cidrs": ["10.0.1.0/24"]}}`).requireStatus(201)
	return f
}

func (f tenancy) requestAs(caller, method, path, body string) reply {
	f.t.Helper()
	return f.request(method, path, body, "Authorization", "Bearer "+f.tokens[caller])
}

// requireRoleError requires a 403 that names the field and the role.
func (r reply) requireRoleError(field string, role auth.Role) {
	r.t.Helper()
	require.Regexp(r.t, field+": .* needs the role "+string(role), r.requireProblem(403, "forbidden").Detail)
}

// requireForbidden submits a document by every route that can replace a resource.
func (f tenancy) requireForbidden(caller, path, document, field string, role auth.Role) {
	f.t.Helper()
	commits := f.nb.commits.Load()
	f.requestAs(caller, "PUT", path, document).requireRoleError(field, role)
	f.requestAs(caller, "PUT", path+"?overwriteCorrupt=true", document).requireRoleError(field, role)
	for _, route := range []string{"/v1/plan", "/v1/apply", "/v1/apply?confirmWithin=1h"} {
		f.requestAs(caller, "POST", route, document).requireRoleError(field, role)
	}
	require.Equal(f.t, commits, f.nb.commits.Load())
}

// requireKept submits a document that omits a restricted field. A replacement would remove the field, and an apply keeps it.
func (f tenancy) requireKept(caller, path, document, field string, role auth.Role) {
	f.t.Helper()
	stored := f.requestAs(caller, "GET", path, "").requireStatus(200).document().Spec
	f.requestAs(caller, "PUT", path, document).requireRoleError(field, role)
	f.requestAs(caller, "PUT", path+"?overwriteCorrupt=true", document).requireRoleError(field, role)
	for _, planner := range []string{caller, "viewer", "root"} {
		require.NotContains(f.t, f.requestAs(planner, "POST", "/v1/plan", document).requireStatus(200).text, `"field"`)
	}

	f.requestAs(caller, "POST", "/v1/apply", document).requireStatus(200)
	require.Equal(f.t, stored, f.requestAs(caller, "GET", path, "").requireStatus(200).document().Spec)
}

func vpcDocument(name, fields string) string {
	return fmt.Sprintf(`{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": %q}, "spec": {%s%s}}`, name, redCIDRs, fields)
}

func vmDocument(fields string) string {
	return `{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "vm", "vpc": "red"}, "spec": {"tier": "a"` + fields + `}}`
}

func TestRestrictedAttachmentFields(t *testing.T) {
	f := newTenancy(t)
	for _, c := range []struct {
		field, fields, denied, allowed string
		role                           auth.Role
	}{
		{"spec.chassis", `, "chassis": "hv1"`, "tenant", "operator", auth.Operator},
		{"spec.migratingTo", `, "chassis": "hv1", "migratingTo": "hv2"`, "tenant", "operator", auth.Operator},
		{"spec.interfaceID", `, "interfaceID": "red/other"`, "tenant", "operator", auth.Operator},
		{"spec.interfaceID", `, "interfaceID": "blue/vm"`, "tenant", "global-operator", auth.Operator},
		{"spec.plug", `, "plug": {"type": "tap", "postCreateExec": []}`, "tenant", "operator", auth.Operator},
		{"spec.plug.type", `, "plug": {"type": "internal"}`, "admin", "root", auth.Admin},
		{"spec.plug.type", `, "plug": {"type": "internal"}`, "global-operator", "root", auth.Admin},
	} {
		document := vmDocument(c.fields)
		f.requireForbidden(c.denied, vmPath, document, c.field, c.role)
		f.requestAs(c.denied, "POST", redPath+"/attachments", document).requireRoleError(c.field, c.role)
		f.requestAs(c.denied, "PUT", vmPath, vmDocument(`, "interfaceID": "red/vm", "plug": {"type": "none"}`)).requireStatus(201)
		f.requestAs(c.denied, "PATCH", vmPath, document).requireRoleError(c.field, c.role)
		f.requestAs(c.allowed, "PUT", vmPath, document).requireStatus(200)

		// Unchanged values need no role.
		f.requestAs(c.denied, "PUT", vmPath, document).requireStatus(200)
		f.requestAs(c.denied, "POST", "/v1/apply", document).requireStatus(200)
		if c.role == auth.Operator {
			f.requestAs(c.denied, "PUT", vmPath, vmDocument(c.fields+`, "hostname": "vm"`)).requireStatus(200)
		}

		// Removing the field needs the role. Deleting the attachment needs it only for an internal
		// plug.
		f.requestAs(c.allowed, "PUT", vmPath, document).requireStatus(200)
		f.requireKept(c.denied, vmPath, vmDocument(""), c.field, c.role)
		reset := vmDocument(`, "chassis": "", "migratingTo": "", "interfaceID": "red/vm", "plug": null`)
		f.requireForbidden(c.denied, vmPath, reset, c.field, c.role)
		if c.role == auth.Operator {
			f.requestAs(c.denied, "DELETE", vmPath, "").requireStatus(200)
			continue
		}
		for _, path := range []string{vmPath, redPath + "/tiers/a?cascade=true", redPath + "?cascade=true"} {
			f.requestAs(c.denied, "DELETE", path, "").requireRoleError(c.field, c.role)
		}
		f.requestAs(c.denied, "POST", "/v1/delete", `{"items": [{"kind": "Attachment", "vpc": "red", "name": "vm"}]}`).requireRoleError(c.field, c.role)
		// The prune of a manager deletes the attachment only after that manager has listed it.
		f.requestAs(c.denied, "POST", "/v1/apply?prune=true", document).requireRoleError(c.field, c.role)
		f.requestAs(c.allowed, "POST", "/v1/apply?prune=true", document).requireStatus(200)
		f.requestAs(c.denied, "POST", "/v1/apply?prune=true", vpcDocument("red", `, "offering": "small"`)).requireRoleError(c.field, c.role)
		f.requestAs(c.denied, "POST", redPath+"/rollback?cascade=true", "").requireRoleError(c.field, c.role)
		f.requestAs(c.allowed, "DELETE", vmPath, "").requireStatus(200)
	}
}

func TestDefaultNamesOfOtherVPCsAreReserved(t *testing.T) {
	f := newTenancy(t)
	f.requireForbidden("operator", vmPath, vmDocument(`, "plug": {"type": "netns", "name": "blue.vm"}`), "spec.plug.name", auth.Operator)
	for _, route := range []string{"/v1/plan", "/v1/reach", "/v1/verify"} {
		f.requestAs("viewer", "POST", route, vmDocument(`, "interfaceID": "blue/vm"`)).requireRoleError("spec.interfaceID", auth.Viewer)
		f.requestAs("viewer", "POST", route, vmDocument(`, "chassis": "hv1"`)).requireStatus(200)
	}
	f.requestAs("operator", "PUT", vmPath, vmDocument(`, "plug": {"type": "netns", "name": "red-2.vm"}`)).requireStatus(201)
}

func TestInternalPlugCannotBeReconfiguredIndirectly(t *testing.T) {
	f := newTenancy(t)
	host := vmDocument(`, "chassis": "hv1", "plug": {"type": "internal"}`)
	f.requestAs("root", "PUT", vmPath, host).requireStatus(201)
	for _, c := range [][2]string{
		{vmPath, `"addresses": ["10.0.1.77", "10.0.1.78"]`},
		{redPath, `"cidrs": ["10.0.0.0/16", "192.168.0.0/16"]`},
		{redPath, `"mtu": 1300`},
		{redPath + "/tiers/a", `"cidrs": ["10.0.1.0/24", "10.0.2.0/24"], "gatewayAddresses": ["10.0.1.1", "10.0.2.1"]`},
	} {
		f.requestAs("operator", "PATCH", c[0], `{"spec": {`+c[1]+`}}`).requireRoleError("spec.plug.type", auth.Admin)
	}
	both := `{"items": [` + host + `,` + vpcDocument("red", `, "offering": "small", "mtu": 1300`) + `]}`
	f.requestAs("editor", "POST", "/v1/apply", both).requireRoleError("spec.plug.type", auth.Admin)
	f.requestAs("editor", "PATCH", redPath+"/tiers/a", `{"spec": {"acl": "default-allow"}}`).requireStatus(200)

	// A namespace belongs to the guest, so it follows the editor's changes.
	f.requestAs("root", "PATCH", vmPath, `{"spec": {"plug": {"type": "netns"}}}`).requireStatus(200)
	f.requestAs("editor", "PATCH", redPath, `{"spec": {"mtu": 1300}}`).requireStatus(200)
}

func TestRestrictedVPCFields(t *testing.T) {
	f := newTenancy(t)
	for _, caller := range []string{"editor", "global-operator", "admin"} {
		f.requireKept(caller, redPath, vpcDocument("red", ""), "spec.offering", auth.Admin)
		f.requireForbidden(caller, redPath, vpcDocument("red", `, "offering": "large"`), "spec.offering", auth.Admin)
	}
	require.Equal(t, "small", f.requestAs("tenant", "PUT", redPath, vpcDocument("red", "")).requireStatus(200).document().Spec["offering"])
	f.requestAs("tenant", "PATCH", redPath, `{"spec": {"offering": "large"}}`).requireRoleError("spec.offering", auth.Admin)

	central := vpcDocument("red", `, "offering": "small", "distributedRouting": false, "chassis": "hv1"`)
	f.requireForbidden("editor", redPath, central, "spec.chassis", auth.Operator)
	f.requestAs("operator", "PUT", redPath, central).requireStatus(200)
	f.requestAs("editor", "POST", redPath+"/rollback", "").requireRoleError("spec.chassis", auth.Operator)

	f.requestAs("root", "PUT", redPath, vpcDocument("red", `, "distributedRouting": false, "chassis": "hv1"`)).requireStatus(200)
	f.requestAs("root", "PATCH", redPath, `{"spec": {"offering": "small"}}`).requireStatus(200)
	for _, method := range []string{"GET", "POST"} {
		f.requestAs("tenant", method, redPath+"/rollback", "").requireRoleError("spec.offering", auth.Admin)
	}
}

func TestTokenOfferingAppliesToNewVPCs(t *testing.T) {
	f := newTenancy(t)
	const path = "/v1/vpcs/red-2"
	plain, large := vpcDocument("red-2", ""), vpcDocument("red-2", `, "offering": "large"`)
	for _, route := range [][2]string{{"PUT", path}, {"POST", "/v1/vpcs"}, {"POST", "/v1/apply"}} {
		f.requestAs("tenant", route[0], route[1], large).requireRoleError("spec.offering", auth.Admin)
		f.requestAs("limited-operator", route[0], route[1], large).requireRoleError("spec.offering", auth.Admin)
		f.requestAs("tenant", route[0], route[1], plain)
		require.Equal(t, "small", f.requestAs("tenant", "GET", path, "").requireStatus(200).document().Spec["offering"])
		require.JSONEq(t, `{"vpcs": []}`, f.requestAs("tenant", "POST", "/v1/apply", plain).requireStatus(200).text)
		f.requestAs("editor", "DELETE", path, "").requireRoleError("spec.offering", auth.Operator)
		f.requestAs("tenant", "DELETE", path, "").requireStatus(200)
	}
	f.requestAs("operator", "PUT", path, large).requireStatus(201)
	f.requireKept("tenant", path, plain, "spec.offering", auth.Admin)
	f.requestAs("tenant", "DELETE", path, "").requireRoleError("spec.offering", auth.Admin)
	f.requestAs("operator", "DELETE", path, "").requireStatus(200)

	f.requestAs("editor", "PUT", path, plain).requireStatus(201)
	require.JSONEq(t, `{"vpcs": []}`, f.requestAs("tenant", "POST", "/v1/apply", plain).requireStatus(200).text)
}

// An editor without an offering could otherwise use up the limit on another tenant's VPCs.
func TestChoosingAnOfferingNeedsAnOperator(t *testing.T) {
	f := newTenancy(t)
	const path = "/v1/vpcs/red-2"
	large := vpcDocument("red-2", `, "offering": "large"`)
	f.requireForbidden("editor", path, large, "spec.offering", auth.Operator)
	f.requestAs("editor", "POST", "/v1/vpcs", large).requireRoleError("spec.offering", auth.Operator)

	// The editor's file can repeat the offering that an operator has chosen.
	f.requestAs("operator", "POST", "/v1/apply", large).requireStatus(200)
	f.requestAs("editor", "POST", "/v1/apply", vpcDocument("red-2", `, "offering": "large", "mtu": 1300`)).requireStatus(200)

	// A rollback cannot create the VPC either.
	f.requestAs("operator", "DELETE", path, "").requireStatus(200)
	require.GreaterOrEqual(t, f.requestAs("editor", "POST", path+"/rollback", "").status, 400)
}

func TestBandwidthLimitNeedsAnOperator(t *testing.T) {
	f := newTenancy(t)
	limited := vmDocument(`, "bandwidth": {"egress": "10Mbps"}`)
	f.requireForbidden("tenant", vmPath, limited, "spec.bandwidth", auth.Operator)
	f.requestAs("tenant", "POST", "/v1/apply?prune=true", vmDocument("")).requireStatus(200)

	f.requestAs("operator", "PUT", vmPath, limited).requireStatus(200)
	f.requireKept("tenant", vmPath, vmDocument(""), "spec.bandwidth", auth.Operator)
	f.requireForbidden("tenant", vmPath, vmDocument(`, "bandwidth": {"egress": "1Gbps"}`), "spec.bandwidth", auth.Operator)
	f.requireForbidden("tenant", vmPath, vmDocument(`, "bandwidth": {"ingress": "10Mbps"}`), "spec.bandwidth", auth.Operator)
	f.requestAs("tenant", "PATCH", vmPath, `{"spec": {"hostname": "vm"}}`).requireStatus(200)

	export := f.requestAs("tenant", "GET", "/v1/export?vpc=red", "").requireStatus(200).text
	f.requestAs("tenant", "POST", "/v1/apply", export).requireStatus(200)
}

func TestApplyKeepsALimitThatTheSameManagerHasSet(t *testing.T) {
	f := newTenancy(t)
	f.requestAs("operator", "POST", "/v1/apply", vmDocument(`, "bandwidth": {"egress": "10Mbps"}`)).requireStatus(200)
	for _, route := range []string{"/v1/apply", "/v1/apply?prune=true"} {
		require.NotContains(t, f.requestAs("tenant", "POST", route, vmDocument("")).requireStatus(200).text, `"field": "spec`)
		require.Contains(t, f.requestAs("tenant", "GET", vmPath, "").document().Spec, "bandwidth")
	}

	f.requestAs("operator", "POST", "/v1/apply", vmDocument("")).requireStatus(200)
	require.NotContains(t, f.requestAs("tenant", "GET", vmPath, "").document().Spec, "bandwidth")
}

func TestEditorCannotLiftALimitByRecreatingTheAttachment(t *testing.T) {
	f := newTenancy(t)
	const limit = `, "bandwidth": {"egress": "10Mbps"}`
	other := strings.Replace(vmDocument(""), `"vm"`, `"other"`, 1)
	f.requestAs("tenant", "POST", "/v1/apply", vmDocument("")).requireStatus(200)

	// The editor could create an attachment that has one of these interface IDs by default.
	for _, fields := range []string{"", `, "chassis": "hv1"`, `, "interfaceID": "red/third"`, `, "interfaceID": "red-2/vm"`} {
		f.requestAs("operator", "PUT", vmPath, vmDocument(limit+fields)).requireStatus(200)
		for _, request := range [][3]string{
			{"DELETE", vmPath},
			{"DELETE", redPath + "/tiers/a?cascade=true"},
			{"DELETE", redPath + "?cascade=true"},
			{"POST", "/v1/apply?prune=true", other},
			{"POST", redPath + "/rollback?cascade=true"},
		} {
			f.requestAs("tenant", request[0], request[1], request[2]).requireRoleError("spec.bandwidth", auth.Operator)
		}
	}
	f.requestAs("operator", "DELETE", vmPath, "").requireStatus(200)

	// Only an operator could connect these guests again.
	for _, fields := range []string{`, "interfaceID": "vm-1"`, `, "plug": {"type": "tap"}`} {
		f.requestAs("operator", "PUT", vmPath, vmDocument(limit+fields)).requireStatus(201)
		f.requestAs("tenant", "DELETE", vmPath, "").requireStatus(200)
	}
}

func TestEditorCannotEndASuspension(t *testing.T) {
	f := newTenancy(t)
	other := strings.Replace(vmDocument(""), `"vm"`, `"other"`, 1)
	f.requireForbidden("tenant", vmPath, vmDocument(`, "suspended": true`), "spec.suspended", auth.Operator)
	f.requestAs("tenant", "POST", "/v1/apply", vmDocument("")).requireStatus(200)
	f.requestAs("operator", "PATCH", vmPath, `{"spec": {"suspended": true, "interfaceID": "red/other"}}`).requireStatus(200)

	f.requestAs("tenant", "POST", "/v1/apply", other).requireStatus(409)
	f.requestAs("operator", "PATCH", vmPath, `{"spec": {"interfaceID": "vm-1"}}`).requireStatus(200)
	enabled := vmDocument(`, "interfaceID": "vm-1", "enabled": true`)
	for _, caller := range []string{"tenant", "root"} {
		require.Contains(t, f.requestAs(caller, "PUT", vmPath, enabled).requireStatus(200).text, "stays disabled")
		require.Contains(t, f.requestAs(caller, "POST", "/v1/apply", enabled).requireStatus(200).text, "stays disabled")
		require.Equal(t, true, f.requestAs(caller, "GET", vmPath, "").document().Spec["suspended"])
	}
	f.requireForbidden("tenant", vmPath, vmDocument(`, "interfaceID": "vm-1", "suspended": false`), "spec.suspended", auth.Operator)
	f.requestAs("operator", "PATCH", vmPath, `{"spec": {"suspended": null}}`).requireStatus(422)

	for _, request := range [][3]string{
		{"PATCH", vmPath, `{"spec": {"suspended": false}}`},
		{"DELETE", vmPath},
		{"DELETE", redPath + "/tiers/a?cascade=true"},
		{"DELETE", redPath + "?cascade=true"},
		{"POST", "/v1/apply?prune=true", other},
		{"POST", redPath + "/rollback?cascade=true"},
	} {
		f.requestAs("tenant", request[0], request[1], request[2]).requireRoleError("spec.suspended", auth.Operator)
	}

	export := f.requestAs("tenant", "GET", "/v1/export?vpc=red", "").requireStatus(200).text
	f.requestAs("tenant", "POST", "/v1/apply", export).requireStatus(200)
	f.requestAs("operator", "PUT", vmPath, vmDocument(`, "suspended": false`)).requireStatus(200)
	require.NotContains(t, f.requestAs("operator", "GET", vmPath, "").document().Spec, "suspended")
	f.requestAs("operator", "PATCH", vmPath, `{"spec": {"suspended": true}}`).requireStatus(200)
	f.requestAs("operator", "DELETE", vmPath, "").requireStatus(200)
}

func TestPlanOfViewerWarnsAboutWhatAnEditorMayNotApply(t *testing.T) {
	f := newTenancy(t)
	const editorFails = ` needs the role operator in VPC \"red\", so an editor's apply will fail`
	plan := func(query, document string) reply { return f.requestAs("viewer", "POST", "/v1/plan"+query, document) }

	require.NotContains(t, plan("", vmDocument("")).requireStatus(200).text, "needs the role")
	require.Contains(t, plan("", vmDocument(`, "chassis": "hv1"`)).requireStatus(200).text, "removing this field"+editorFails)
	plan("", vmDocument(`, "chassis": "hv1", "addresses": ["192.0.2.1"]`)).requireStatus(422)

	f.requestAs("tenant", "POST", "/v1/apply", vmDocument("")).requireStatus(200)
	f.requestAs("operator", "PATCH", vmPath, `{"spec": {"suspended": true}}`).requireStatus(200)
	require.NotContains(t, plan("", vmDocument(`, "hostname": "h"`)).requireStatus(200).text, "needs the role")

	other := strings.Replace(vmDocument(""), `"vm"`, `"other"`, 1)
	require.Contains(t, plan("?prune=true", other).requireStatus(200).text, "deleting a suspended attachment"+editorFails)
}

func TestUnconfirmedChangesKeepRestrictions(t *testing.T) {
	f := newTenancy(t)
	large := vpcDocument("red", `, "offering": "large"`)
	f.requestAs("tenant", "POST", "/v1/apply?confirmWithin=1h", vpcDocument("red", `, "mtu": 1300`)).requireStatus(200)
	f.requestAs("root", "PUT", redPath, large).requireStatus(409)                                       // otherwise the expiry would undo it
	f.requestAs("root", "PUT", vmPath, vmDocument(`, "plug": {"type": "internal"}`)).requireStatus(409) // or reconfigure the host
	f.requestAs("tenant", "POST", redPath+"/confirm", "").requireStatus(200)

	f.requestAs("root", "POST", "/v1/apply?confirmWithin=1h", large).requireStatus(200)
	f.requestAs("tenant", "POST", redPath+"/confirm", "").requireRoleError("spec.offering", auth.Admin)
	revisions, historyErr := f.engine.History(t.Context(), "red")
	require.NoError(t, historyErr)
	f.requestAs("tenant", "POST", fmt.Sprintf("%s/rollback?to=%d", redPath, revisions.Unconfirmed.Number), "").requireRoleError("spec.offering", auth.Admin)

	// The change expires even if an editor's request triggers the expiry.
	later := f.engine.With(engine.Options{Authorizer: auth.Principal{Role: auth.Editor, VPCs: []string{"red"}}})
	later.Now = func() time.Time { return time.Now().Add(2 * time.Hour) }
	_, err := later.Edit(t.Context(), engine.Edit{
		ID: model.ID{Kind: model.KindTier, VPC: "red", Name: "a"},
		Change: func(tier *model.Resource) (*model.Resource, error) {
			return model.WithACL(tier, model.ACLDefaultAllow), nil
		},
	})
	require.NoError(t, err)
	require.Equal(t, "small", f.requestAs("tenant", "GET", redPath, "").document().Spec["offering"])
}

func TestAuthorizationSeesConcurrentWrites(t *testing.T) {
	f := newTenancy(t)
	other := serveInsecure(t, f.sandbox)
	race := func(path, patch string, request [3]string) reply {
		patched := make(chan error, 1)
		hook := func() {
			_, err := other.tryRequest("PATCH", path, patch)
			patched <- err
		}
		f.nb.beforeCommit.Store(&hook)
		r := f.requestAs("tenant", request[0], request[1], request[2])
		require.Len(t, patched, 1, r.text)
		require.NoError(t, <-patched)
		return r
	}
	f.requestAs("root", "PUT", vmPath, vmDocument(`, "addresses": ["10.0.1.10"]`)).requireStatus(201)
	for _, request := range [][3]string{
		{"PUT", vmPath, vmDocument(`, "hostname": "vm"`)},
		{"POST", "/v1/apply", vmDocument(`, "addresses": ["10.0.1.11"]`)},
		{"DELETE", vmPath},
		{"DELETE", redPath + "/tiers/a?cascade=true"},
		{"DELETE", redPath + "?cascade=true"},
	} {
		race(vmPath, plugPatch, request).requireRoleError("spec.plug.type", auth.Admin)
		f.requestAs("root", "PUT", vmPath, vmDocument("")).requireStatus(200)
	}
	for _, request := range [][3]string{
		{"POST", "/v1/apply", vpcDocument("red", `, "offering": "small", "mtu": 1300`)},
		{"DELETE", redPath + "?cascade=true"},
	} {
		race(redPath, `{"spec": {"offering": "large"}}`, request).requireRoleError("spec.offering", auth.Admin)
		f.requestAs("root", "PATCH", redPath, `{"spec": {"offering": "small"}}`).requireStatus(200)
	}
}

func TestBatchAuthorizesEachCallerByItsOwnToken(t *testing.T) {
	f := newTenancy(t)
	const callers = 24
	// The first request's commit waits until the others have arrived.
	committing := make(chan struct{})
	hold := func() {
		close(committing)
		assert.Eventually(t, func() bool {
			r, _ := f.tryRequest("GET", "/metrics", "", "Authorization", "Bearer "+f.tokens["root"])
			return strings.Contains(r.text, fmt.Sprintln("ovn_vpc_http_requests_in_flight", callers+1))
		}, testflag.Scale(20*time.Second), 5*time.Millisecond)
	}
	f.nb.beforeCommit.Store(&hold)
	runParallel(t, callers, func(i int) error {
		if i > 0 {
			<-committing
		}
		caller, want := "operator", 201
		if i%2 == 1 {
			caller, want = "editor", 403
		}
		r, err := f.tryRequest("PUT", fmt.Sprint(vmPath, i), `{"spec": {"tier": "a", "chassis": "hv1"}}`, "Authorization", "Bearer "+f.tokens[caller])
		assert.Equal(t, want, r.status, r.text)
		return err
	})
	require.Len(t, f.requestAs("root", "GET", redPath+"/attachments", "").itemNames(), callers/2)
	samples := f.requestAs("root", "GET", "/metrics", "").text
	require.Contains(t, samples, fmt.Sprintln("ovn_vpc_group_commit_calls_sum", callers))
	require.NotContains(t, samples, fmt.Sprintln("ovn_vpc_group_commit_calls_count", callers), "no requests were batched")
}

func TestRepairKeepsRestrictedFields(t *testing.T) {
	f := newTenancy(t)
	f.requestAs("operator", "PUT", vmPath, vmDocument(`, "chassis": "hv1"`)).requireStatus(201)
	f.nbctl("lsp-del", "red/vm")
	f.requireKept("editor", vmPath, vmDocument(""), "spec.chassis", auth.Operator)
}

// An unreadable record may have had restricted fields.
func TestUnreadableRecordsDoNotLiftRestrictions(t *testing.T) {
	f := newTenancy(t)
	f.requestAs("root", "PUT", vmPath, vmDocument(`, "plug": {"type": "internal"}`)).requireStatus(201)
	for _, c := range []struct{ key, path, document string }{
		{"Attachment/red/vm", vmPath, vmDocument("")},
		{"VPC/red", redPath, vpcDocument("red", "")},
	} {
		for _, breakRecord := range []func(string){f.corruptRecord, f.deleteRecord} {
			breakRecord(c.key)
			f.requestAs("admin", "PUT", c.path+"?overwriteCorrupt=true", c.document).requireRoleError("", auth.Admin)
			f.requestAs("admin", "POST", "/v1/apply?overwriteCorrupt=true", c.document).requireRoleError("", auth.Admin)
			f.requestAs("admin", "DELETE", c.path+"?overwriteCorrupt=true&cascade=true", "").requireRoleError("", auth.Admin)
			f.requestAs("admin", "DELETE", redPath+"?overwriteCorrupt=true&cascade=true", "").requireRoleError("", auth.Admin)
			f.requestAs("root", "PUT", c.path+"?overwriteCorrupt=true", c.document).requireStatus(200)
		}
	}
}

// Without the limit, one tenant could use up all of OVN's datapaths.
func TestTokenOfferingLimitsTheNumberOfVPCs(t *testing.T) {
	f := newTenancy(t)
	f.requestAs("root", "PATCH", "/v1/offerings/small", `{"spec": {"limits": {"vpcs": 4}}}`).requireStatus(200)
	runParallel(t, 16, func(i int) error {
		name := fmt.Sprint("red", i)
		route := [][2]string{{"PUT", "/v1/vpcs/" + name}, {"POST", "/v1/vpcs"}, {"POST", "/v1/apply"}}[i%3]
		r, err := f.tryRequest(route[0], route[1], vpcDocument(name, ""), "Authorization", "Bearer "+f.tokens["tenant"])
		if r.status >= 300 {
			assert.Equal(t, 422, r.status)
			assert.Contains(t, r.text, "5 VPCs would use the offering")
		}
		return err
	})
	require.Len(t, f.requestAs("tenant", "GET", "/v1/vpcs", "").itemNames(), 4)
	f.requestAs("global-operator", "PUT", "/v1/vpcs/blue", vpcDocument("blue", `, "offering": "large"`)).requireStatus(201)

	// A deletion frees one slot, which two VPCs of one request cannot share.
	f.requestAs("tenant", "DELETE", redPath+"?cascade=true", "").requireStatus(200)
	first, second := vpcDocument("red-a", ""), vpcDocument("red-b", "")
	f.requestAs("tenant", "POST", "/v1/apply", `{"items": [`+first+`,`+second+`]}`).requireProblem(422, "invalid")

	// Another request takes that slot between planning and committing.
	takeSlot := func() {
		_, err := f.tryRequest("POST", "/v1/vpcs", second, "Authorization", "Bearer "+f.tokens["tenant"])
		assert.NoError(t, err)
	}
	f.nb.beforeCommit.Store(&takeSlot)
	f.requestAs("tenant", "POST", "/v1/vpcs", first).requireProblem(422, "invalid")
	require.Len(t, f.requestAs("tenant", "GET", "/v1/vpcs", "").itemNames(), 4)
}
