package server_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server"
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

const webPath, webSpec = attachments + "/web-1", `{"spec": {"tier": "web"}}`

// newShop returns a ready server with the VPC shop and the attachment web-1.
func newShop(t *testing.T) *fixture {
	f := newFixture(t, lab.SandboxOptions{NoNorthd: true})
	f.ready()
	f.shop()
	f.call("PUT", webPath, webSpec).is(201)
	return f
}

func TestOverwritingACorruptRecordNeedsRepair(t *testing.T) {
	f := newShop(t)
	const document = `{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "web-1", "vpc": "shop"}, "spec": {"tier": "web"}}`
	for method, path := range map[string]string{"PUT": webPath, "POST": "/v1/apply"} {
		f.corruptRecord("Attachment/shop/web-1")
		f.call("GET", webPath, "").problem(409, "corrupt")
		require.Contains(t, f.call(method, path, document).problem(409, "corrupt").Detail, "Attachment shop/web-1: its record is corrupt")
		f.call("POST", attachments, webSpec).is(201)
		f.call(method, path+"?repair=true", document).is(200)
		f.noDrift()
	}
}

func TestDeletingACorruptRecordNeedsRepair(t *testing.T) {
	for _, c := range [][2]string{{"Attachment/shop/web-1", webPath}, {"ACL/shop/open", open}, {"Tier/shop/web", "/v1/vpcs/shop"}} {
		f := newShop(t)
		f.corruptRecord(c[0])
		f.call("DELETE", c[1]+"?cascade=true", "").problem(409, "corrupt")
		f.call("POST", "/v1/delete?cascade=true", `{"items": [{"kind": "VPC", "name": "shop"}]}`).problem(409, "corrupt")
		if c[1] == open {
			f.call("DELETE", open+"?repair=true", "").problem(409, "in-use")
		}
		f.call("DELETE", c[1]+"?cascade=true&repair=true", "").is(200)
		f.call("DELETE", c[1]+"?cascade=true&repair=true", "").problem(404, "not-found")
		f.noDrift()
	}
}

func TestRowsOfALostRecordCanBeAdoptedOrDeleted(t *testing.T) {
	f := newShop(t)
	f.deleteRecord("Attachment/shop/web-1")
	f.call("PUT", webPath, webSpec).is(200)
	f.call("PUT", attachments+"/web-2", webSpec).is(201)
	f.noDrift()
	for _, c := range [][4]string{
		{"Attachment/shop/web-1", "DELETE", webPath + "?repair=true"},
		{"Attachment/shop/web-2", "POST", "/v1/delete", `{"items": [{"kind": "Attachment", "vpc": "shop", "name": "web-2"}]}`},
		{"Tier/shop/web", "DELETE", "/v1/vpcs/shop/tiers/web"},
		{"VPC/shop", "DELETE", "/v1/vpcs/shop?cascade=true"},
	} {
		f.deleteRecord(c[0])
		f.call(c[1], c[2], c[3]).is(200)
		f.call(c[1], c[2], c[3]).problem(404, "not-found")
		f.noDrift()
	}
}

func TestMissingAttachmentCostsNoScan(t *testing.T) {
	f := newShop(t)
	scans := f.nb.scans.Load()
	f.call("GET", attachments+"/none", "").problem(404, "not-found")
	f.call("DELETE", attachments+"/none", "").problem(404, "not-found")
	require.Equal(t, scans, f.nb.scans.Load())
}

func TestResourceOutlivesItsRows(t *testing.T) {
	f := newShop(t)
	f.nbctl("lsp-del", "shop/web-1")
	tag := f.call("PUT", webPath, webSpec).is(200).header.Get("ETag")
	f.nbctl("lsp-del", "shop/web-1")
	f.call("DELETE", webPath, "", "If-Match", `"other"`).problem(412, "precondition")
	f.call("DELETE", webPath, "", "If-Match", tag).is(200)
	f.noDrift()
}

func TestRepairReportsANameTakenByAnUnmanagedRow(t *testing.T) {
	f := newShop(t)
	f.nbctl("lsp-del", "shop/web-1")
	f.nbctl("ls-add", "other", "--", "lsp-add", "other", "shop/web-1")
	for _, r := range []reply{f.call("PUT", webPath, webSpec), f.call("POST", "/v1/drift/repair", "")} {
		require.Contains(t, r.problem(409, "taken").Detail, `"shop/web-1"`)
	}
	f.nbctl("ls-del", "other")
	f.call("POST", "/v1/drift/repair", "").is(200)
	f.noDrift()
}

func TestOldStorageFormatIsNotServedAsEmpty(t *testing.T) {
	f := newFixture(t, lab.SandboxOptions{NoNorthd: true})
	f.ready()
	f.nbctl("create", "Logical_Router", "name=old", `external_ids:"ovn-vpc:owner"=default`, `external_ids:"ovn-vpc:spec"=spec`)
	require.Contains(t, f.call("GET", "/readyz", "").problem(503, "unavailable").Detail, "storage format")
	for _, path := range []string{"vpcs", "vpcs/old", "vpcs/old/tiers", "vpcs/old/history", "resources", "export", "drift", "reach", "verify", "watch"} {
		f.call("GET", "/v1/"+path, "").problem(409, "storage-format")
	}
	f.call("PUT", redPath, vpcDocument("red", "")).problem(409, "storage-format")
	f.nbctl("lr-del", "old")
	f.ready()
	f.shop()
}

// The warning is on the first page, and only for callers who may view the VPC.
func TestListsWarnAboutCorruptRecords(t *testing.T) {
	f, tokens := restricted(t, server.Principal{Name: "ours", Role: server.Viewer, VPCs: []string{"shop"}},
		server.Principal{Name: "theirs", Role: server.Viewer, VPCs: []string{"other"}}, server.Principal{Name: "all", Role: server.Admin, VPCs: []string{"*"}})
	as := func(name string) []string { return []string{"Authorization", "Bearer " + tokens[name]} }
	f.call("PUT", "/v1/vpcs/other", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, as("all")...).is(201)
	f.call("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, as("all")...).is(201)
	for _, name := range []string{"a", "b", "c"} {
		f.call("PUT", "/v1/vpcs/shop/tiers/"+name, `{"spec": {"cidrs": ["10.10.`+strconv.Itoa(int(name[0]))+`.0/24"]}}`, as("all")...).is(201)
	}
	f.call("PUT", "/v1/vpcs/shop/acls/open", `{"spec": {}}`, as("all")...).is(201)
	f.corruptRecord("ACL/shop/open")
	type list struct {
		Continue    string
		Diagnostics model.Diagnostics
	}
	ask := func(path, who string) (l list) {
		require.NoError(t, json.Unmarshal([]byte(f.call("GET", path, "", as(who)...).is(200).text), &l))
		return l
	}
	for _, path := range []string{"/v1/vpcs/shop/acls", "/v1/resources?kind=acls", "/v1/resources", "/v1/resources?limit=1", "/v1/export?vpc=shop"} {
		for _, who := range []string{"ours", "all"} {
			found := ask(path, who).Diagnostics
			require.Len(t, found, 1, path)
			require.Equal(t, "ACL shop/open", found[0].Resource)
			require.Equal(t, model.LevelWarning, found[0].Severity)
			require.Equal(t, model.CodeCorrupt, found[0].Code)
			require.Contains(t, found[0].Problem, "skipped, because its record is corrupt")
		}
	}
	require.Empty(t, ask("/v1/resources?limit=1&continue="+ask("/v1/resources?limit=1", "ours").Continue, "ours").Diagnostics)
	require.Empty(t, ask("/v1/vpcs/shop/tiers", "ours").Diagnostics)
	require.Empty(t, ask("/v1/resources", "theirs").Diagnostics)
}
