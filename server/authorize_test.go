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
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/api"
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
	base, tokens := restricted(t,
		server.Principal{Name: "viewer", Role: server.Viewer, VPCs: red},
		server.Principal{Name: "editor", Role: server.Editor, VPCs: red},
		server.Principal{Name: "tenant", Role: server.Editor, VPCs: red, Offering: "small"},
		server.Principal{Name: "operator", Role: server.Operator, VPCs: red},
		server.Principal{Name: "limited-operator", Role: server.Operator, VPCs: red, Offering: "small"},
		server.Principal{Name: "global-operator", Role: server.Operator, VPCs: []string{"*"}},
		server.Principal{Name: "admin", Role: server.Admin, VPCs: red},
		server.Principal{Name: "root", Role: server.Admin, VPCs: []string{"*"}})
	f := tenancy{base, tokens}
	f.ready()
	f.as("root", "PUT", "/v1/offerings/small", `{"spec": {"capabilities": {"distributedRouting": true}, "limits": {"tiers": 1}}}`).is(201)
	f.as("root", "PUT", "/v1/offerings/large", `{"spec": {"capabilities": {"distributedRouting": true}}}`).is(201)
	f.as("root", "PUT", redPath, vpcDocument("red", `, "offering": "small"`)).is(201)
	f.as("root", "PUT", redPath+"/tiers/a", `{"spec": {"cidrs": ["10.0.1.0/24"]}}`).is(201)
	return f
}

func (f tenancy) as(caller, method, path, body string) reply {
	f.t.Helper()
	return f.call(method, path, body, "Authorization", "Bearer "+f.tokens[caller])
}

// forbids requires a 403 that names the field and the role.
func (r reply) forbids(field string, role server.Role) {
	r.t.Helper()
	require.Regexp(r.t, field+": .* needs the role "+string(role), r.problem(403, "forbidden").Detail)
}

// requireForbidden submits a document by every route that can replace a resource.
func (f tenancy) requireForbidden(caller, path, document, field string, role server.Role) {
	f.t.Helper()
	commits := f.nb.commits.Load()
	f.as(caller, "PUT", path, document).forbids(field, role)
	f.as(caller, "PUT", path+"?repair=true", document).forbids(field, role)
	for _, route := range []string{"/v1/plan", "/v1/apply", "/v1/apply?confirmWithin=1h"} {
		f.as(caller, "POST", route, document).forbids(field, role)
	}
	require.Equal(f.t, commits, f.nb.commits.Load())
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
		role                           server.Role
	}{
		{"spec.chassis", `, "chassis": "hv1"`, "tenant", "operator", server.Operator},
		{"spec.migratingTo", `, "chassis": "hv1", "migratingTo": "hv2"`, "tenant", "operator", server.Operator},
		{"spec.interfaceID", `, "interfaceID": "red/other"`, "tenant", "operator", server.Operator},
		{"spec.interfaceID", `, "interfaceID": "blue/vm"`, "tenant", "global-operator", server.Operator},
		{"spec.plug", `, "plug": {"type": "tap", "postCreateExec": []}`, "tenant", "operator", server.Operator},
		{"spec.plug.type", `, "plug": {"type": "internal"}`, "admin", "root", server.Admin},
		{"spec.plug.type", `, "plug": {"type": "internal"}`, "global-operator", "root", server.Admin},
	} {
		document := vmDocument(c.fields)
		f.requireForbidden(c.denied, vmPath, document, c.field, c.role)
		f.as(c.denied, "POST", redPath+"/attachments", document).forbids(c.field, c.role)
		f.as(c.denied, "PUT", vmPath, vmDocument(`, "interfaceID": "red/vm", "plug": {"type": "none"}`)).is(201)
		f.as(c.denied, "PATCH", vmPath, document).forbids(c.field, c.role)
		f.as(c.allowed, "PUT", vmPath, document).is(200)

		// Unchanged values need no role.
		f.as(c.denied, "PUT", vmPath, document).is(200)
		f.as(c.denied, "POST", "/v1/apply", document).is(200)
		if c.role == server.Operator {
			f.as(c.denied, "PUT", vmPath, vmDocument(c.fields+`, "hostname": "vm"`)).is(200)
		}

		// Removing the field does. Deleting the attachment does only for an internal plug.
		f.requireForbidden(c.denied, vmPath, vmDocument(""), c.field, c.role)
		if c.role == server.Operator {
			f.as(c.denied, "DELETE", vmPath, "").is(200)
			continue
		}
		for _, path := range []string{vmPath, redPath + "/tiers/a?cascade=true", redPath + "?cascade=true"} {
			f.as(c.denied, "DELETE", path, "").forbids(c.field, c.role)
		}
		f.as(c.denied, "POST", "/v1/delete", `{"items": [{"kind": "Attachment", "vpc": "red", "name": "vm"}]}`).forbids(c.field, c.role)
		f.as(c.denied, "POST", "/v1/apply?prune=true", vpcDocument("red", `, "offering": "small"`)).forbids(c.field, c.role)
		f.as(c.denied, "POST", redPath+"/rollback?cascade=true", "").forbids(c.field, c.role)
		f.as(c.allowed, "DELETE", vmPath, "").is(200)
	}
}

func TestDefaultNamesOfOtherVPCsAreReserved(t *testing.T) {
	f := newTenancy(t)
	f.requireForbidden("operator", vmPath, vmDocument(`, "plug": {"type": "netns", "name": "blue.vm"}`), "spec.plug.name", server.Operator)
	for _, route := range []string{"/v1/plan", "/v1/reach", "/v1/verify"} {
		f.as("viewer", "POST", route, vmDocument(`, "interfaceID": "blue/vm"`)).forbids("spec.interfaceID", server.Viewer)
		f.as("viewer", "POST", route, vmDocument(`, "chassis": "hv1"`)).is(200)
	}
	f.as("operator", "PUT", vmPath, vmDocument(`, "plug": {"type": "netns", "name": "red-2.vm"}`)).is(201)
}

func TestInternalPlugCannotBeReconfiguredIndirectly(t *testing.T) {
	f := newTenancy(t)
	host := vmDocument(`, "chassis": "hv1", "plug": {"type": "internal"}`)
	f.as("root", "PUT", vmPath, host).is(201)
	for _, c := range [][2]string{
		{vmPath, `"addresses": ["10.0.1.77", "10.0.1.78"]`},
		{redPath, `"cidrs": ["10.0.0.0/16", "192.168.0.0/16"]`},
		{redPath, `"mtu": 1300`},
		{redPath + "/tiers/a", `"cidrs": ["10.0.1.0/24", "10.0.2.0/24"], "gateways": ["10.0.1.1", "10.0.2.1"]`},
	} {
		f.as("operator", "PATCH", c[0], `{"spec": {`+c[1]+`}}`).forbids("spec.plug.type", server.Admin)
	}
	both := `{"items": [` + host + `,` + vpcDocument("red", `, "offering": "small", "mtu": 1300`) + `]}`
	f.as("editor", "POST", "/v1/apply", both).forbids("spec.plug.type", server.Admin)
	f.as("editor", "POST", redPath+"/tiers/a/acl", `{"acl": "default-allow"}`).is(200)

	// A namespace belongs to the guest, so it follows the editor's changes.
	f.as("root", "PATCH", vmPath, `{"spec": {"plug": {"type": "netns"}}}`).is(200)
	f.as("editor", "PATCH", redPath, `{"spec": {"mtu": 1300}}`).is(200)
}

func TestRestrictedVPCFields(t *testing.T) {
	f := newTenancy(t)
	for _, caller := range []string{"editor", "global-operator", "admin"} {
		f.requireForbidden(caller, redPath, vpcDocument("red", ""), "spec.offering", server.Admin)
		f.requireForbidden(caller, redPath, vpcDocument("red", `, "offering": "large"`), "spec.offering", server.Admin)
	}
	f.as("tenant", "PUT", redPath, vpcDocument("red", "")).forbids("spec.offering", server.Admin)
	f.as("tenant", "PATCH", redPath, `{"spec": {"offering": null}}`).forbids("spec.offering", server.Admin)

	central := vpcDocument("red", `, "offering": "small", "distributedRouting": false, "chassis": "hv1"`)
	f.requireForbidden("editor", redPath, central, "spec.chassis", server.Operator)
	f.as("operator", "PUT", redPath, central).is(200)
	f.as("editor", "POST", redPath+"/rollback", "").forbids("spec.chassis", server.Operator)

	f.as("root", "PATCH", redPath, `{"spec": {"offering": null}}`).is(200)
	f.as("root", "PATCH", redPath, `{"spec": {"offering": "small"}}`).is(200)
	for _, method := range []string{"GET", "POST"} {
		f.as("tenant", method, redPath+"/rollback", "").forbids("spec.offering", server.Admin)
	}
}

func TestTokenOfferingAppliesToNewVPCs(t *testing.T) {
	f := newTenancy(t)
	const path = "/v1/vpcs/red-2"
	plain, large := vpcDocument("red-2", ""), vpcDocument("red-2", `, "offering": "large"`)
	for _, route := range [][2]string{{"PUT", path}, {"POST", "/v1/vpcs"}, {"POST", "/v1/apply"}} {
		f.as("tenant", route[0], route[1], large).forbids("spec.offering", server.Admin)
		f.as("limited-operator", route[0], route[1], large).forbids("spec.offering", server.Admin)
		f.as("tenant", route[0], route[1], plain)
		require.Equal(t, "small", f.as("tenant", "GET", path, "").is(200).document().Spec["offering"])
		require.JSONEq(t, `{"vpcs": []}`, f.as("tenant", "POST", "/v1/apply", plain).is(200).text)
		f.as("editor", "DELETE", path, "").forbids("spec.offering", server.Operator)
		f.as("tenant", "DELETE", path, "").is(200)
	}
	f.as("editor", "PUT", path, large).is(201)
	f.as("tenant", "POST", "/v1/apply", plain).forbids("spec.offering", server.Admin)
	f.as("tenant", "DELETE", path, "").forbids("spec.offering", server.Admin)
	f.as("operator", "DELETE", path, "").is(200)

	f.as("editor", "PUT", path, plain).is(201)
	require.JSONEq(t, `{"vpcs": []}`, f.as("tenant", "POST", "/v1/apply", plain).is(200).text)
}

func TestUnconfirmedChangesKeepRestrictions(t *testing.T) {
	f := newTenancy(t)
	large := vpcDocument("red", `, "offering": "large"`)
	f.as("tenant", "POST", "/v1/apply?confirmWithin=1h", vpcDocument("red", `, "mtu": 1300`)).is(200)
	f.as("root", "PUT", redPath, large).is(409)                                       // otherwise the expiry would undo it
	f.as("root", "PUT", vmPath, vmDocument(`, "plug": {"type": "internal"}`)).is(409) // or reconfigure the host
	f.as("tenant", "POST", redPath+"/confirm", "").is(200)

	f.as("root", "POST", "/v1/apply?confirmWithin=1h", large).is(200)
	f.as("tenant", "POST", redPath+"/confirm", "").forbids("spec.offering", server.Admin)
	history, historyErr := f.engine.History(t.Context(), "red")
	require.NoError(t, historyErr)
	f.as("tenant", "POST", fmt.Sprintf("%s/rollback?to=%d", redPath, history.Unconfirmed.Number), "").forbids("spec.offering", server.Admin)

	// The change expires even if an editor's request triggers the expiry.
	later := f.engine.With(engine.Options{Authorizer: server.Principal{Role: server.Editor, VPCs: []string{"red"}}})
	later.Now = func() time.Time { return time.Now().Add(2 * time.Hour) }
	_, err := later.Update(t.Context(), model.ID{Kind: model.KindTier, VPC: "red", Name: "a"}, api.OperationReplaceACL,
		func(tier *model.Resource) *model.Resource { return model.WithACL(tier, model.ACLDefaultAllow) }, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, "small", f.as("tenant", "GET", redPath, "").document().Spec["offering"])
}

func TestAuthorizationSeesConcurrentWrites(t *testing.T) {
	f := newTenancy(t)
	other := serveInsecure(t, f.sandbox)
	race := func(path, patch string, request [3]string) reply {
		patched := make(chan error, 1)
		hook := func() {
			_, err := other.try("PATCH", path, patch)
			patched <- err
		}
		f.nb.beforeCommit.Store(&hook)
		r := f.as("tenant", request[0], request[1], request[2])
		require.Len(t, patched, 1, r.text)
		require.NoError(t, <-patched)
		return r
	}
	f.as("root", "PUT", vmPath, vmDocument(`, "addresses": ["10.0.1.10"]`)).is(201)
	for _, request := range [][3]string{
		{"PUT", vmPath, vmDocument(`, "hostname": "vm"`)},
		{"POST", "/v1/apply", vmDocument(`, "addresses": ["10.0.1.11"]`)},
		{"DELETE", vmPath},
		{"DELETE", redPath + "/tiers/a?cascade=true"},
		{"DELETE", redPath + "?cascade=true"},
	} {
		race(vmPath, plugPatch, request).forbids("spec.plug.type", server.Admin)
		f.as("root", "PUT", vmPath, vmDocument("")).is(200)
	}
	for _, request := range [][3]string{
		{"POST", "/v1/apply", vpcDocument("red", `, "mtu": 1300`)},
		{"DELETE", redPath + "?cascade=true"},
	} {
		race(redPath, `{"spec": {"offering": "large"}}`, request).forbids("spec.offering", server.Admin)
		f.as("root", "PATCH", redPath, `{"spec": {"offering": "small"}}`).is(200)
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
			r, _ := f.try("GET", "/metrics", "", "Authorization", "Bearer "+f.tokens["root"])
			return strings.Contains(r.text, fmt.Sprintln("ovn_vpc_http_requests_in_flight", callers+1))
		}, 20*time.Second, 5*time.Millisecond)
	}
	f.nb.beforeCommit.Store(&hold)
	parallel(t, callers, func(i int) error {
		if i > 0 {
			<-committing
		}
		caller, want := "operator", 201
		if i%2 == 1 {
			caller, want = "editor", 403
		}
		r, err := f.try("PUT", fmt.Sprint(vmPath, i), `{"spec": {"tier": "a", "chassis": "hv1"}}`, "Authorization", "Bearer "+f.tokens[caller])
		assert.Equal(t, want, r.status, r.text)
		return err
	})
	require.Len(t, f.as("root", "GET", redPath+"/attachments", "").names(), callers/2)
	metrics := f.as("root", "GET", "/metrics", "").text
	require.Contains(t, metrics, fmt.Sprintln("ovn_vpc_group_commit_calls_sum", callers))
	require.NotContains(t, metrics, fmt.Sprintln("ovn_vpc_group_commit_calls_count", callers), "no requests were batched")
}

func TestRepairKeepsRestrictedFields(t *testing.T) {
	f := newTenancy(t)
	f.as("operator", "PUT", vmPath, vmDocument(`, "chassis": "hv1"`)).is(201)
	f.nbctl("lsp-del", "red/vm")
	f.requireForbidden("editor", vmPath, vmDocument(""), "spec.chassis", server.Operator)
}

// Nobody knows which restricted fields an unreadable record had.
func TestUnreadableRecordsDoNotLiftRestrictions(t *testing.T) {
	f := newTenancy(t)
	f.as("root", "PUT", vmPath, vmDocument(`, "plug": {"type": "internal"}`)).is(201)
	for _, c := range []struct{ key, path, document string }{
		{"Attachment/red/vm", vmPath, vmDocument("")},
		{"VPC/red", redPath, vpcDocument("red", "")},
	} {
		for _, damage := range []func(string){f.corruptRecord, f.deleteRecord} {
			damage(c.key)
			f.as("admin", "PUT", c.path+"?repair=true", c.document).forbids("", server.Admin)
			f.as("admin", "POST", "/v1/apply?repair=true", c.document).forbids("", server.Admin)
			f.as("admin", "DELETE", c.path+"?repair=true&cascade=true", "").forbids("", server.Admin)
			f.as("admin", "DELETE", redPath+"?repair=true&cascade=true", "").forbids("", server.Admin)
			f.as("root", "PUT", c.path+"?repair=true", c.document).is(200)
		}
	}
}

// Without the limit, one tenant could use up all of OVN's datapaths.
func TestTokenOfferingLimitsTheNumberOfVPCs(t *testing.T) {
	f := newTenancy(t)
	f.as("root", "PATCH", "/v1/offerings/small", `{"spec": {"limits": {"vpcs": 4}}}`).is(200)
	parallel(t, 16, func(i int) error {
		name := fmt.Sprint("red", i)
		route := [][2]string{{"PUT", "/v1/vpcs/" + name}, {"POST", "/v1/vpcs"}, {"POST", "/v1/apply"}}[i%3]
		r, err := f.try(route[0], route[1], vpcDocument(name, ""), "Authorization", "Bearer "+f.tokens["tenant"])
		if r.status >= 300 {
			assert.Equal(t, 422, r.status)
			assert.Contains(t, r.text, "5 VPCs would use the offering")
		}
		return err
	})
	require.Len(t, f.as("tenant", "GET", "/v1/vpcs", "").names(), 4)
	f.as("global-operator", "PUT", "/v1/vpcs/blue", vpcDocument("blue", `, "offering": "large"`)).is(201)

	// A deletion frees one place, which two VPCs of one request cannot share.
	f.as("tenant", "DELETE", redPath+"?cascade=true", "").is(200)
	first, second := vpcDocument("red-a", ""), vpcDocument("red-b", "")
	f.as("tenant", "POST", "/v1/apply", `{"items": [`+first+`,`+second+`]}`).problem(422, "invalid")

	// Another request takes that place between planning and committing.
	overtake := func() {
		_, err := f.try("POST", "/v1/vpcs", second, "Authorization", "Bearer "+f.tokens["tenant"])
		assert.NoError(t, err)
	}
	f.nb.beforeCommit.Store(&overtake)
	f.as("tenant", "POST", "/v1/vpcs", first).problem(422, "invalid")
	require.Len(t, f.as("tenant", "GET", "/v1/vpcs", "").names(), 4)
}
