package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// recordedRequest is a request that a stub server received.
type recordedRequest struct {
	*http.Request
	body string
}

// newRecordingClient returns a client whose server sends a fixed response and records the most
// recent request.
func newRecordingClient(t *testing.T, o Options, status int, body string) (*Client, *recordedRequest) {
	last := &recordedRequest{}
	return newStubClient(t, o, func(w http.ResponseWriter, r *http.Request) {
		data, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		last.Request, last.body = r, string(data)
		writeResponse(w, status, body)
	}), last
}

func TestResourceMethodsBuildRequests(t *testing.T) {
	c, last := newRecordingClient(t, Options{}, http.StatusOK, nicBody)
	got, err := c.GetOne(testContext(t), nic)
	require.NoError(t, err)
	require.Equal(t, nic, got.Resource.ID())
	spec := got.Resource.Spec.(*model.AttachmentSpec)
	require.Equal(t, []netip.Addr{netip.MustParseAddr("10.0.1.5")}, spec.Addresses)
	require.False(t, spec.HasPortSecurity())
	require.True(t, *got.Status.(*model.AttachmentStatus).Up)
	require.Equal(t, "v1", got.Version)
	require.False(t, got.Created)
	require.Equal(t, "GET /v1/vpcs/shop/attachments/web-1", last.Method+" "+last.RequestURI)

	_, err = c.Put(testContext(t), newAttachment(), WriteOptions{Version: `a"b`, CreateOnly: true, Wait: api.WaitHV})
	require.NoError(t, err)
	require.Equal(t, `"a\"b"`, last.Header.Get("If-Match"))
	require.Equal(t, "*", last.Header.Get("If-None-Match"))
	require.Equal(t, "hv", last.URL.Query().Get("wait"))
	waited, err := time.ParseDuration(last.URL.Query().Get("timeout"))
	require.NoError(t, err)
	require.Positive(t, waited)
	require.LessOrEqual(t, waited, maxWait)
	require.Contains(t, last.body, `"tier":"web"`)

	_, err = c.Patch(testContext(t), nic, json.RawMessage(`{"spec":{"chassis":"h2"}}`), WriteOptions{})
	require.NoError(t, err)
	require.Equal(t, api.MediaTypeMergePatch, last.Header.Get("Content-Type"))
	require.JSONEq(t, `{"spec":{"chassis":"h2"}}`, last.body)

	for id, path := range map[model.ID]string{
		{Kind: model.KindVPC, Name: "shop"}:             "/v1/vpcs/shop",
		{Kind: model.KindVPCOffering, Name: "small"}:    "/v1/offerings/small",
		{Kind: model.KindTier, VPC: "shop", Name: "a"}:  "/v1/vpcs/shop/tiers/a",
		{Kind: model.KindACL, VPC: "a/b", Name: "?#%"}:  "/v1/vpcs/a%2Fb/acls/%3F%23%25",
		{Kind: model.KindACL, VPC: "shop", Name: "a;b"}: "/v1/vpcs/shop/acls/a%3Bb",
	} {
		_, err = c.GetOne(testContext(t), id)
		require.NoError(t, err)
		require.Equal(t, path, last.RequestURI)
	}
	for _, id := range []model.ID{
		{}, {Kind: "Nonsense", Name: "a"}, {Kind: model.KindVPC}, {Kind: model.KindVPC, Name: ".."}, {Kind: model.KindTier, Name: "a"},
	} {
		_, err = c.GetOne(testContext(t), id)
		require.Error(t, err)
	}
}

func TestRuleMethodsBuildRequests(t *testing.T) {
	const body = `{"number":7,"action":"deny","direction":"egress","protocol":"tcp","ports":[22,"80-90"],"pending":{"for":"sb","target":7,"reached":5}}`
	c, last := newRecordingClient(t, Options{OverrideExpectations: true}, http.StatusAccepted, body)
	rule := model.Rule{Action: model.Deny, Direction: model.Egress, Protocol: model.ProtoTCP,
		Ports: []model.PortRange{{First: 22, Last: 22}, {First: 80, Last: 90}}}
	const sent = `"action":"deny","direction":"egress","protocol":"tcp","ports":[22,"80-90"]}`
	got, err := c.AddRule(testContext(t), webACL, rule, api.WaitSB)
	require.NoError(t, err)
	require.Equal(t, "POST /v1/vpcs/shop/acls/web/rules", last.Method+" "+last.URL.Path)
	require.JSONEq(t, "{"+sent, last.body)
	require.Equal(t, "sb", last.URL.Query().Get("wait"))
	require.Equal(t, "true", last.URL.Query().Get("overrideExpectations"))
	require.Equal(t, &api.Pending{For: api.WaitSB, Target: 7, Reached: 5}, got.Pending)
	require.False(t, got.Created)
	rule.Number = 7
	require.Equal(t, rule, got.Rule)

	_, err = c.PutRule(testContext(t), webACL, rule, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, "PUT /v1/vpcs/shop/acls/web/rules/7?overrideExpectations=true", last.Method+" "+last.RequestURI)
	require.JSONEq(t, `{"number":7,`+sent, last.body)
	c, last = newRecordingClient(t, Options{OverrideExpectations: true}, http.StatusOK, `{"vpcs":[]}`)
	_, err = c.DeleteRule(testContext(t), webACL, 7, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, "DELETE /v1/vpcs/shop/acls/web/rules/7?overrideExpectations=true", last.Method+" "+last.RequestURI)

	last.Request = nil
	for _, id := range []model.ID{nic, {}, {Kind: model.KindACL, Name: "web"}, {Kind: model.KindACL, VPC: "shop"}} {
		_, err = c.AddRule(testContext(t), id, rule, api.WaitNone)
		require.Error(t, err)
		_, err = c.PutRule(testContext(t), id, rule, api.WaitNone)
		require.Error(t, err)
		_, err = c.DeleteRule(testContext(t), id, 7, api.WaitNone)
		require.Error(t, err)
	}
	require.Nil(t, last.Request)
}

func TestURLPathPrefixIsPreserved(t *testing.T) {
	c, last := newRecordingClient(t, Options{}, http.StatusOK, nicBody)
	c.base = c.base.JoinPath("sdn/")
	_, err := c.GetOne(testContext(t), nic)
	require.NoError(t, err)
	require.Equal(t, "/sdn/v1/vpcs/shop/attachments/web-1", last.RequestURI)
}

func TestPutReportsPendingPropagation(t *testing.T) {
	const pending = `,"pending":{"for":"hv","target":7,"reached":5,"chassis":["h1"]}}`
	c, _ := newRecordingClient(t, Options{}, http.StatusAccepted, nicBody[:len(nicBody)-1]+pending)
	got, err := c.Put(testContext(t), newAttachment(), WriteOptions{Wait: api.WaitHV})
	require.NoError(t, err)
	require.Equal(t, &api.Pending{For: api.WaitHV, Target: 7, Reached: 5, Chassis: []string{"h1"}}, got.Pending)
}

// Methods that return an api.Result poll with empty writes until the context is about to expire.
func TestWritePollsUntilPropagated(t *testing.T) {
	const body = `{"vpcs":[{"vpc":"shop","committed":1,"planned":1,"done":true}],"pending":{"for":"sb","target":7,"reached":5}}`
	var requests []string
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		data, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		requests = append(requests, r.URL.Path+" "+string(data))
		if len(requests) < 3 {
			writeResponse(w, http.StatusAccepted, body)
			return
		}
		writeResponse(w, http.StatusOK, `{"vpcs":[]}`)
	})
	r, err := c.Delete(testContext(t), []model.ID{model.VPCID("shop")}, false, api.WaitSB)
	require.NoError(t, err)
	require.True(t, r.Changed())
	require.Equal(t, []string{`/v1/delete {"items":[{"kind":"VPC","name":"shop"}]}`, `/v1/apply {"items":[]}`, `/v1/apply {"items":[]}`}, requests)

	shortCtx, cancel := context.WithTimeout(t.Context(), minWait)
	defer cancel()
	requests = nil
	r, err = c.Delete(shortCtx, []model.ID{model.VPCID("shop")}, false, api.WaitSB)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.EqualError(t, err,
		"the change is in the northbound database, but waiting for sb failed: waiting for sb_cfg to reach 7, at 5: context deadline exceeded")
	require.True(t, r.Changed())
	require.Len(t, requests, 1)
}

func TestDiagnosticsReferToLocalFiles(t *testing.T) {
	set, diags := manifest.Load(manifest.Input{Name: "a.yaml", Data: []byte(`
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: web, vpc: shop}
spec:
  rules:
    - {number: 20, tiers: [nosuch]}
    - {number: 10}
`)})
	require.Empty(t, diags)
	c, last := newRecordingClient(t, Options{Manager: "robot"}, http.StatusUnprocessableEntity, `{"type":"urn:ovn-vpc:problem:invalid","diagnostics":[
		{"severity":"error","line":1,"column":300,"resource":"ACL shop/web","field":"spec.rules[1].tiers[0]","problem":"Tier shop/nosuch not found"}],
		"vpcs":[{"vpc":"shop","done":false,"error":"x"}]}`)
	want := "a.yaml:7:28: error: ACL shop/web: spec.rules[0].tiers[0]: Tier shop/nosuch not found"
	_, err := c.Plan(testContext(t), set, true)
	require.EqualError(t, err, want)
	require.Equal(t, "manager=robot&prune=true", last.URL.RawQuery)
	r, err := c.Apply(testContext(t), set, false, api.WaitNone)
	require.EqualError(t, err, want)
	require.Equal(t, "x", r.VPCs[0].Error)
	require.Empty(t, r.Diagnostics)
	require.Equal(t, "manager=robot", last.URL.RawQuery)
}

func TestGetFetchesAllPages(t *testing.T) {
	up := true
	var requests []string
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, r.URL.RawQuery)
		if r.URL.Query().Get("continue") == "" {
			writeResponse(w, http.StatusOK, `{"items":[`+nicBody+`],"managers":["robot"],"continue":"x/y"}`)
			return
		}
		writeResponse(w, http.StatusOK, `{"items":[`+nicBody+`]}`)
	})
	got, err := c.Get(testContext(t), api.Filter{Kind: model.KindAttachment, VPC: "shop",
		Selector: api.Selector{{Key: "a", Values: []string{"1"}}, {Key: "b", Values: []string{"2"}}}, Up: &up, Tier: "web", Chassis: "h1"})
	require.NoError(t, err)
	require.Len(t, got, 2)
	require.Equal(t, "robot", got[0].Resource.Manager)
	require.Empty(t, got[1].Resource.Manager)
	require.Equal(t, []string{
		"builtins=true&chassis=h1&kind=attachment&labels=a%3D1%2Cb%3D2&managers=true&tier=web&up=true&vpc=shop",
		"builtins=true&chassis=h1&continue=x%2Fy&kind=attachment&labels=a%3D1%2Cb%3D2&managers=true&tier=web&up=true&vpc=shop"}, requests)
}

func TestWaitTimeoutFitsContextDeadline(t *testing.T) {
	require.Equal(t, maxWait, waitTimeout(t.Context()))
	shortCtx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.LessOrEqual(t, waitTimeout(shortCtx), 750*time.Millisecond)
	long, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	require.Equal(t, maxWait, waitTimeout(long))
	expired, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Hour))
	defer cancel()
	require.Zero(t, waitTimeout(expired))
}
