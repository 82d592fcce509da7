package server_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

func (f *fixture) nbctl(args ...string) string {
	f.t.Helper()
	out, err := f.sandbox.NBCtl(f.t.Context(), args...)
	require.NoError(f.t, err)
	return strings.TrimSpace(out)
}

// findRecord returns the UUID of the record with a key such as "Tier/shop/web".
func (f *fixture) findRecord(key string) string {
	f.t.Helper()
	return f.nbctl("--bare", "--columns=_uuid", "find", store.Table, "name=ovn-vpc/default/record/"+key)
}

func (f *fixture) overwriteRecord(key, spec string) {
	f.t.Helper()
	change := txn.EntryChange{Table: store.Table, Row: f.findRecord(key), Set: map[string]string{"spec": spec}}
	_, err := f.nb.Commit(f.t.Context(), txn.Transaction{Entries: []txn.EntryChange{change}}, false)
	require.NoError(f.t, err)
}

func (f *fixture) corruptRecord(key string) { f.overwriteRecord(key, "nonsense") }
func (f *fixture) deleteRecord(key string)  { f.nbctl("destroy", store.Table, f.findRecord(key)) }

const webPath, webSpec = attachmentsPath + "/web-1", `{"spec": {"tier": "web"}}`

// newShop returns a ready server with the VPC shop and the attachment web-1.
func newShop(t *testing.T) *fixture {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.waitReady()
	f.createShop()
	f.request("PUT", webPath, webSpec).requireStatus(201)
	return f
}

func TestOverwritingACorruptRecordNeedsRepair(t *testing.T) {
	f := newShop(t)
	const document = `{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "web-1", "vpc": "shop"}, "spec": {"tier": "web"}}`
	for method, path := range map[string]string{"PUT": webPath, "POST": "/v1/apply"} {
		f.corruptRecord("Attachment/shop/web-1")
		f.request("GET", webPath, "").requireProblem(409, "corrupt")
		require.Contains(t, f.request(method, path, document).requireProblem(409, "corrupt").Detail, "Attachment shop/web-1: its record is corrupt")
		f.request("POST", attachmentsPath, webSpec).requireStatus(201)
		f.request(method, path+"?overwriteCorrupt=true", document).requireStatus(200)
		f.requireNoDrift()
	}
}

func TestDeletingACorruptRecordNeedsRepair(t *testing.T) {
	for _, c := range [][2]string{{"Attachment/shop/web-1", webPath}, {"ACL/shop/open", aclPath}, {"Tier/shop/web", "/v1/vpcs/shop"}} {
		f := newShop(t)
		f.corruptRecord(c[0])
		f.request("DELETE", c[1]+"?cascade=true", "").requireProblem(409, "corrupt")
		f.request("POST", "/v1/delete?cascade=true", `{"items": [{"kind": "VPC", "name": "shop"}]}`).requireProblem(409, "corrupt")
		if c[1] == aclPath {
			f.request("DELETE", aclPath+"?overwriteCorrupt=true", "").requireProblem(409, "in-use")
		}
		f.request("DELETE", c[1]+"?cascade=true&overwriteCorrupt=true", "").requireStatus(200)
		f.request("DELETE", c[1]+"?cascade=true&overwriteCorrupt=true", "").requireProblem(404, "not-found")
		f.requireNoDrift()
	}
}

func TestRowsOfALostRecordCanBeAdoptedOrDeleted(t *testing.T) {
	f := newShop(t)
	f.deleteRecord("Attachment/shop/web-1")
	f.request("PUT", webPath, webSpec).requireStatus(200)
	f.request("PUT", attachmentsPath+"/web-2", webSpec).requireStatus(201)
	f.requireNoDrift()
	for _, c := range [][4]string{
		{"Attachment/shop/web-1", "DELETE", webPath + "?overwriteCorrupt=true"},
		{"Attachment/shop/web-2", "POST", "/v1/delete", `{"items": [{"kind": "Attachment", "vpc": "shop", "name": "web-2"}]}`},
		{"Tier/shop/web", "DELETE", "/v1/vpcs/shop/tiers/web"},
		{"VPC/shop", "DELETE", "/v1/vpcs/shop?cascade=true"},
	} {
		f.deleteRecord(c[0])
		f.request(c[1], c[2], c[3]).requireStatus(200)
		f.request(c[1], c[2], c[3]).requireProblem(404, "not-found")
		f.requireNoDrift()
	}
}

func TestMissingAttachmentCostsNoScan(t *testing.T) {
	f := newShop(t)
	scans := f.nb.scans.Load()
	f.request("GET", attachmentsPath+"/none", "").requireProblem(404, "not-found")
	f.request("DELETE", attachmentsPath+"/none", "").requireProblem(404, "not-found")
	require.Equal(t, scans, f.nb.scans.Load())
}

func TestResourceOutlivesItsRows(t *testing.T) {
	f := newShop(t)
	f.nbctl("lsp-del", "shop/web-1")
	tag := f.request("PUT", webPath, webSpec).requireStatus(200).header.Get("ETag")
	f.nbctl("lsp-del", "shop/web-1")
	f.request("DELETE", webPath, "", "If-Match", `"other"`).requireProblem(412, "precondition")
	f.request("DELETE", webPath, "", "If-Match", tag).requireStatus(200)
	f.requireNoDrift()
}

func TestRepairReportsANameTakenByAnUnmanagedRow(t *testing.T) {
	f := newShop(t)
	f.nbctl("lsp-del", "shop/web-1")
	f.nbctl("ls-add", "other", "--", "lsp-add", "other", "shop/web-1")
	for _, r := range []reply{f.request("PUT", webPath, webSpec), f.request("POST", "/v1/drift/repair", "")} {
		require.Contains(t, r.requireProblem(409, "taken").Detail, `"shop/web-1"`)
	}
	f.nbctl("ls-del", "other")
	f.request("POST", "/v1/drift/repair", "").requireStatus(200)
	f.requireNoDrift()
}

func TestNewerStorageFormatIsAConflict(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	entry := f.nbctl("--bare", "--columns=_uuid", "find", store.Table, "name=ovn-vpc/default/format")
	f.nbctl("set", store.Table, entry, `external_ids:data="{\"version\":99}"`)
	for _, path := range []string{"export", "reach", "verify"} {
		f.request("GET", "/v1/"+path, "").requireProblem(409, "storage-format")
	}
	f.request("PUT", redPath, vpcDocument("red", "")).requireProblem(409, "storage-format")
	f.request("GET", "/v1/vpcs/shop", "").requireStatus(200)
}

// The warning is on the first page, and only for callers who may view the VPC.
func TestListsWarnAboutCorruptRecords(t *testing.T) {
	f, tokens := newFixtureWithTokens(t, auth.Principal{Name: "ours", Role: auth.Viewer, VPCs: []string{"shop"}},
		auth.Principal{Name: "theirs", Role: auth.Viewer, VPCs: []string{"other"}}, auth.Principal{Name: "all", Role: auth.Admin, VPCs: []string{"*"}})
	as := func(name string) []string { return []string{"Authorization", "Bearer " + tokens[name]} }
	f.request("PUT", "/v1/vpcs/other", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, as("all")...).requireStatus(201)
	f.request("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, as("all")...).requireStatus(201)
	for _, name := range []string{"a", "b", "c"} {
		f.request("PUT", "/v1/vpcs/shop/tiers/"+name, `{"spec": {"cidrs": ["10.10.`+strconv.Itoa(int(name[0]))+`.0/24"]}}`, as("all")...).requireStatus(201)
	}
	f.request("PUT", "/v1/vpcs/shop/acls/open", `{"spec": {}}`, as("all")...).requireStatus(201)
	f.corruptRecord("ACL/shop/open")
	type list struct {
		Continue    string
		Diagnostics diag.Diagnostics
	}
	getList := func(path, caller string) (l list) {
		require.NoError(t, json.Unmarshal([]byte(f.request("GET", path, "", as(caller)...).requireStatus(200).text), &l))
		return l
	}
	for _, path := range []string{"/v1/vpcs/shop/acls", "/v1/resources?kind=acls", "/v1/resources", "/v1/resources?limit=1"} {
		for _, caller := range []string{"ours", "all"} {
			diags := getList(path, caller).Diagnostics
			require.Len(t, diags, 1, path)
			require.Equal(t, "ACL shop/open", diags[0].Resource)
			require.Equal(t, diag.LevelWarning, diags[0].Severity)
			require.Equal(t, diag.CodeCorrupt, diags[0].Code)
			require.Contains(t, diags[0].Problem, "skipped, because its record is corrupt")
		}
	}
	require.Empty(t, getList("/v1/resources?limit=1&continue="+getList("/v1/resources?limit=1", "ours").Continue, "ours").Diagnostics)
	require.Empty(t, getList("/v1/vpcs/shop/tiers", "ours").Diagnostics)
	require.Empty(t, getList("/v1/resources", "theirs").Diagnostics)

	// An export must be complete.
	export := f.request("GET", "/v1/export?vpc=shop", "", as("ours")...).requireStatus(409)
	require.Contains(t, export.text, "ACL shop/open: its record is corrupt")
}
