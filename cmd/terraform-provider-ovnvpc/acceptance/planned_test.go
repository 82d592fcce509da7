package acceptance_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// sharedVPC has an attachment that accepts SSH, until someone puts it into the group https.
const sharedVPC = `
resource "ovnvpc_vpc" "shop" {
  name        = "shop"
  description = "first"
  cidrs       = ["10.0.0.0/16"]
  tier "web" {
    cidrs = ["10.0.1.0/24"]
    acl   = "web"
  }
  tier "db" {
    cidrs = ["10.0.2.0/24"]
    acl   = "web"
  }
  acl "web" {
    rule {
      number   = 10
      protocol = "tcp"
      ports    = [22, 443]
    }
  }
  security_group "https" {
    rule {
      protocol = "tcp"
      ports    = [443]
    }
  }
  # lifecycle of the VPC
}
resource "ovnvpc_attachment" "vm" {
  vpc         = ovnvpc_vpc.shop.name
  name        = "vm"
  description = "first"
  tier        = "web"
  # lifecycle of the attachment
}
`

// ignoring returns sharedVPC with values for ignore_changes.
func ignoring(t *testing.T, inVPC, inAttachment string) string {
	return edit(t, sharedVPC,
		"# lifecycle of the VPC", "lifecycle { ignore_changes = "+inVPC+" }",
		"# lifecycle of the attachment", "lifecycle { ignore_changes = "+inAttachment+" }")
}

func (i *installation) joinGroup() {
	i.t.Helper()
	i.cli("", "patch", "attachment", "shop/vm", "--set", "securityGroups=https")
}

func (i *installation) requireInGroup() {
	i.t.Helper()
	require.Equal(i.t, []string{"https"}, readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm").SecurityGroups)
}

func TestIgnoredChangesSurviveUpdate(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := ignoring(t, "[acl, security_group]", "[security_groups]")
	w.apply(hcl)
	i.cli("", "acl", "rule", "add", "shop/web", "--number", "5", "--action", "deny", "--cidrs", "198.51.100.0/24")
	i.cli("", "create", "acl", "shop/other")
	i.cli("", "create", "securitygroup", "shop/without-rules")
	i.joinGroup()
	before := i.cli("", "export")

	out := w.apply(edit(t, hcl, "first", "second"))
	require.Contains(t, out, "0 added, 2 changed, 0 destroyed")
	require.NotRegexp(t, "changes the traffic|No preview", out)
	require.Equal(t, edit(t, before, "first", "second"), i.cli("", "export"))

	if testflag.Long() {
		t.Log("an empty block stands for an ACL of someone else")
		i.cli("", "acl", "rule", "add", "shop/other", "--protocol", "udp")
		w.apply(withBlocks(t, edit(t, hcl, `acl   = "web"`, `acl = "other"`), `acl "other" {}`))
		require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "other").Rules, 1)

		require.Contains(t, w.apply(ignoring(t, "all", "all")), "0 added, 0 changed, 0 destroyed")
		require.Contains(t, w.apply(sharedVPC), "0 added, 2 changed, 0 destroyed")
		require.NotContains(t, i.export(), shopID(model.KindACL, "other"))
	}
}

func TestPreviewUsesIgnoredValues(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := ignoring(t, `[acl["web"].rule[0].cidrs]`, "[]")
	w.apply(hcl)
	i.cli(`{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: web, vpc: shop},
spec: {rules: [{number: 10, protocol: tcp, ports: [22, 443], cidrs: [198.51.100.0/24]}]}}`, "apply", "-f", "-")
	require.Contains(t, w.apply(edit(t, hcl, "[22, 443]", "[22, 80, 443]")), "+ shop: outside -> db, web tcp 80 from 198.51.100.0/24")
	require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "web").Rules[0].CIDRs, 1)

	t.Log("a path into a list does not protect the items that someone else adds")
	i.cli("", "acl", "rule", "add", "shop/web", "--protocol", "udp")
	require.Contains(t, w.preview(hcl), "- shop: outside -> db, web tcp 80")
	w.apply(hcl)
	require.Len(t, readSpec[*model.ACLSpec](i, model.KindACL, "web").Rules, 1)
}

func TestReplacementOpensNothingThatThePlanHasNotShown(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := ignoring(t, "[acl]", "[security_groups, description]")
	w.apply(hcl)

	t.Log("an ignored value that does not affect traffic is reset")
	w.configure(edit(t, hcl, "first", "second"))
	w.expect(0, "apply", "-auto-approve", "-replace=ovnvpc_attachment.vm")
	require.Equal(t, "second", i.export()[shopID(model.KindAttachment, "vm")].Metadata.Description)

	i.joinGroup()
	const message = "Error: Replacing Attachment shop/vm resets attributes in ignore_changes"
	require.Contains(t, w.fail(hcl, "plan", "-replace=ovnvpc_attachment.vm"), message)
	moved := edit(t, hcl, `tier        = "web"`, `tier = "db"`)
	require.Contains(t, w.fail(moved, "plan", replaceVM), message)
	i.cli("", "acl", "rule", "add", "shop/web", "--number", "5", "--action", "deny", "--cidrs", "198.51.100.0/24")
	require.Regexp(t, `Error: Replacing VPC shop resets.* from 198.51.100.0/24`, w.fail(hcl, "plan", "-replace=ovnvpc_vpc.shop"))

	t.Log("the remedies of the error work")
	require.Contains(t, w.preview(edit(t, moved, "[security_groups, description]", "[]")), "changes the traffic")
	w.configure(edit(t, moved, `tier = "db"`, "tier = \"db\"\n security_groups = [\"https\"]"))
	w.expect(0, "apply", "-auto-approve", replaceVM)
	w.requireEmptyPlan()
	i.requireInGroup()
}

func TestEditorReplacesAttachmentWithChassis(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	setChassis := func() { i.cli("", "patch", "attachment", "shop/vm", "--set", "chassis=hv1") }
	w.apply(sharedVPC)
	setChassis()
	w.requireEmptyPlan()
	require.Contains(t, w.expect(0, "apply", "-auto-approve", "-replace=ovnvpc_attachment.vm"), "1 added, 0 changed, 1 destroyed")

	setChassis()
	w.apply(edit(t, sharedVPC, `tier        = "web"`, `tier = "db"`))
	require.Equal(t, "db", readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm").Tier)

	setChassis()
	w.requireCompleteDestroy(i)
}

// A warning names only the first backends of a load balancer, so both previews have the same text here.
func TestReplacementNoticesBackendThatTheWarningOmits(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	i.cli("", "create", "externalnetwork", "public", "--set=physicalNetwork=p", "--set=cidrs=203.0.113.0/24", "--set=chassis=a,b")
	i.cli("", "create", "vpc", "shop", "--set=cidrs=10.0.0.0/16")
	i.cli("", "create", "tier", "shop/web", "--set=cidrs=10.0.1.0/24", "--set=acl=default-allow")
	i.cli("", "create", "gateway", "shop/internet", "--set=network=public")
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		i.cli("", "create", "attachment", "shop/"+name, "--set=tier=web")
	}
	const balancer = `
resource "ovnvpc_load_balancer" "www" {
  vpc      = "shop"
  name     = "www"
  scheme   = "public"
  address  = "203.0.113.50"
  backends = ["a", "b", "c", "d", "e", "f", "g"]
  listener {
    port = 80
  }
  lifecycle {
    ignore_changes = [backends]
  }
}`
	w := i.newWorkspace()
	w.apply(balancer)
	i.cli("", "patch", "loadbalancer", "shop/www", "--set=backends=a,b,c,d,e,f,h")
	require.Contains(t, w.fail(edit(t, balancer, `name     = "www"`, `name = "renamed"`), "plan"), "resets attributes in ignore_changes")
}

func TestRenamedMemberDoesNotLoseIgnoredGroups(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	hcl := edit(t, ignoring(t, "[]", "[security_groups]"), `acl   = "web"`, `acl = "default-allow"`)
	w.apply(hcl)
	i.joinGroup()
	require.Contains(t, w.fail(edit(t, hcl, `name        = "vm"`, `name = "renamed"`), "plan"), "resets attributes in ignore_changes")
}

func TestMovingResourceToAnotherVPCShowsBothVPCs(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	i.cli("", "create", "externalnetwork", "public", "--set=physicalNetwork=p", "--set=cidrs=203.0.113.0/24", "--set=chassis=a,b")
	for _, vpc := range []string{"first", "second"} {
		i.cli("", "create", "vpc", vpc, "--set=cidrs=10.0.0.0/16")
		i.cli("", "create", "tier", vpc+"/web", "--set=cidrs=10.0.1.0/24", "--set=acl=default-allow")
		i.cli("", "create", "gateway", vpc+"/internet", "--set=network=public")
	}
	const route = `
resource "ovnvpc_route" "blocked" {
  vpc         = "first"
  name        = "blocked"
  destination = "198.51.100.0/24"
  blackhole   = true
}`
	w := i.newWorkspaceAs(wideEditor)
	w.apply(route)
	const opened = "Deleting Route first/blocked changes the traffic of VPC first"
	moved := edit(t, route, "first", "second")
	out := w.preview(moved)
	require.Contains(t, out, opened)
	require.Contains(t, out, "+ first: web -> outside all to 198.51.100.0/24")
	require.Contains(t, out, "- second: web -> outside all to 198.51.100.0/24")

	w.expect(0, "plan", "-out=saved")
	require.Contains(t, w.expect(0, "apply", "saved"), opened)
}

const stalePlanMessage = "it has changed since the state was refreshed"

func TestStalePlanDoesNotUndoChangeOfSeparateResource(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(sharedVPC)
	w.configure(edit(t, sharedVPC, "# lifecycle of the attachment", `hostname = "www"`))
	w.expect(0, "plan", "-out=saved")
	i.joinGroup()
	require.Contains(t, w.expect(1, "apply", "saved"), stalePlanMessage)
	if testflag.Long() {
		require.Contains(t, w.expect(1, "apply", "-auto-approve", "-refresh=false"), stalePlanMessage)
		require.Contains(t, w.expect(1, "apply", "-auto-approve", "-refresh=false", "-replace=ovnvpc_attachment.vm"), stalePlanMessage)
	}
	i.requireInGroup()
}

func TestStalePlanDoesNotOverwriteNewMember(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(sharedVPC)
	w.configure(withBlocks(t, sharedVPC, `acl "new" {}`))
	w.expect(0, "plan", "-out=saved")
	i.cli("", "create", "acl", "shop/new", "--set", "stateless=true")
	require.Contains(t, w.expect(1, "apply", "saved"), stalePlanMessage)
	require.True(t, readSpec[*model.ACLSpec](i, model.KindACL, "new").Stateless)
}

func TestRetryDoesNotUndoConcurrentChange(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspace()
	w.apply(sharedVPC)
	p := startProxy(t, i, w)
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		p.set(nil, false)
		i.joinGroup()
		forward.ServeHTTP(w, r)
	}, false)
	hcl := edit(t, sharedVPC, "# lifecycle of the attachment", `hostname = "www"`)
	require.Contains(t, w.fail(hcl, "apply", "-auto-approve"), stalePlanMessage)
	i.requireInGroup()
}

func TestStalePlanDoesNotRestoreRemovedBackend(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	kept := publicVPC + attachment("a", `tier = "web"`)
	w.apply(kept + attachment("b", `tier = "web"`) + loadBalancer("backends = [ovnvpc_attachment.a.id, ovnvpc_attachment.b.id]"))

	// The run removes the backend b, and someone else the backend a.
	w.configure(kept + loadBalancer("backends = [ovnvpc_attachment.a.id]"))
	w.expect(0, "plan", "-out=saved")
	i.cli("", "patch", "loadbalancer", "shop/www", "--set", "backends=b")
	require.Contains(t, w.expect(1, "apply", "saved"), stalePlanMessage)
	require.NotContains(t, readSpec[*model.LoadBalancerSpec](i, model.KindLoadBalancer, "www").Backends, "a")
}

func TestApplyShowsWhatThePlanCouldNot(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	i := newPublicInstallation(t)
	w := i.newWorkspace()
	hcl := publicVPC + attachment("vm", `tier = "web"`) + inShop(model.KindFloatingIP, "vm", "attachment = ovnvpc_attachment.vm.id")
	w.configure(hcl)
	require.Contains(t, w.expect(0, "plan", "-out=saved"), "No preview of some floating IPs")
	require.Contains(t, w.expect(0, "apply", "saved"), "Warning: Creating FloatingIP shop/vm changes the traffic of VPC shop")

	require.Contains(t, w.preview(publicVPC+attachment("vm", `tier = "web"`)), "Warning: Deleting FloatingIP shop/vm changes the traffic")

	t.Log("a creation, an update and a deletion show the warnings of their writes")
	const warning = `{"severity": "warning", "problem": "only the write knows this"}`
	startProxy(t, i, w).set(addDiagnostic(t, warning), false)
	for _, changed := range []string{
		hcl + attachment("new", `tier = "web"`),
		hcl + attachment("new", `tier = "web"`, `hostname = "www"`),
		hcl,
	} {
		w.configure(changed)
		w.expect(0, "plan", "-out=saved")
		require.Contains(t, w.expect(0, "apply", "saved"), "Warning: Attachment shop/new: only the write knows this")
	}
}

// addDiagnostic returns a fault that replaces the diagnostics in the result of a write with one in JSON.
func addDiagnostic(t *testing.T, diagnostic string) fault {
	return func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		r.Header.Del("Accept-Encoding")
		response := httptest.NewRecorder()
		forward.ServeHTTP(response, r)
		var result object
		assert.NoError(t, json.Unmarshal(response.Body.Bytes(), &result))
		result["diagnostics"] = []json.RawMessage{[]byte(diagnostic)}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(result))
	}
}
