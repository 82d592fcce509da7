package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestExplainFindsOwnRuleForStageHintOfAnotherVPC(t *testing.T) {
	f, tokens := serveWithTokens(t, sandbox.Options{},
		auth.Principal{Name: "owner", Role: auth.Admin, VPCs: []string{auth.AllVPCs}},
		auth.Principal{Name: "coral", Role: auth.Viewer, VPCs: []string{"coral"}},
		auth.Principal{Name: "olive", Role: auth.Viewer, VPCs: []string{"olive"}},
		auth.Principal{Name: "white", Role: auth.Viewer, VPCs: []string{"white"}})
	f.waitReady()
	createVPC := func(vpc, action string) {
		documents := flowDocument("VPC", "", vpc, "cidrs: [10.0.0.0/16]") +
			flowDocument("ACL", vpc, "l", "rules: [{number: 1, protocol: tcp, ports: [4321], action: "+action+"}]") +
			flowDocument("Tier", vpc, "t", "cidrs: [10.0.1.0/24], acl: l") +
			flowDocument("Tier", vpc, "open", "cidrs: [10.0.2.0/24], acl: default-allow")
		f.request("POST", "/v1/apply?wait=sb", documents, "Authorization", "Bearer "+tokens["owner"], "Content-Type", yamlType).
			requireStatus(http.StatusOK)
		_, err := f.sandbox.NBCtl(t.Context(), "--wait=sb", "sync") // ovn-northd also reacts to its own writes
		require.NoError(t, err)
	}
	createVPC("coral", "deny")
	createVPC("olive", "deny")
	createVPC("white", "allow") // Its flows have the same priority and match, but are not merged.
	ruleKey := func(vpc string) string { return "acl-rule/" + vpc + "/l/ingress/1" }
	hintOf := func(vpc string) string { return translate.RowUUID("default", nbdb.ACLTable, ruleKey(vpc))[:8] }

	// ovn-northd decides whose hint the merged flow has. Version 25.03 can decide again in each recompute.
	var flowLine, hint, own, other string
	readMergedFlow := func() {
		flows, err := f.sandbox.SBCtl(t.Context(), "--uuid", "lflow-list", "coral/t")
		require.NoError(t, err)
		flow := regexp.MustCompile(`uuid=0x([0-9a-f]{8}).*ls_out_acl.*tcp.dst == 4321.*`).FindStringSubmatch(flows)
		require.NotNil(t, flow, flows)
		flowLine = flow[0]
		hint, err = f.sandbox.SBCtl(t.Context(), "get", "Logical_Flow", flow[1], "external_ids:stage-hint")
		require.NoError(t, err)
		hint = strings.Trim(hint, "\"\n")
		own, other = "coral", "olive"
		if hint == hintOf(own) {
			own, other = other, own
		}
		require.Equal(t, hintOf(other), hint)
	}
	readMergedFlow()

	explain := func(user, vpc, text string) (keys []string) {
		body, err := json.Marshal(api.ExplainRequest{VPC: vpc, Text: text})
		require.NoError(t, err)
		response := f.request("POST", "/v1/explain", string(body), "Authorization", "Bearer "+tokens[user]).requireStatus(http.StatusOK)
		require.NotContains(t, response.text, other)
		require.NotContains(t, response.text, hint)
		var found api.ExplainBody
		response.decodeInto(&found)
		for _, x := range found.Items {
			keys = append(keys, x.Key)
		}
		return keys
	}
	onTier := func(tier string) string { return fmt.Sprintf("Datapath: \"%s/%s\"\n%s", own, tier, hint) }
	for _, text := range []string{flowLine, hint, "0x" + hint, onTier("t")} {
		require.Equal(t, []string{ruleKey(own)}, explain("owner", own, text), text)
		require.Equal(t, []string{ruleKey(own)}, explain(own, own, text), text)
		require.Equal(t, []string{ruleKey(own)}, explain(own, "", text), text)
	}
	require.Empty(t, explain(own, own, onTier("open")))
	require.Empty(t, explain("white", "white", hint))
	require.Empty(t, explain(own, own, hintOf("white")))
	require.Empty(t, explain("white", "", hintOf(own)))

	countRows := func() int64 {
		before := f.nb.rowsRead.Load()
		require.NotEmpty(t, explain(own, own, hint))
		return f.nb.rowsRead.Load() - before
	}
	withThreeVPCs := countRows()
	createVPC("fourth", "allow")
	readMergedFlow()
	require.Equal(t, withThreeVPCs, countRows())
}
