package server_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// countTrafficFields checks that each traffic text in a JSON value has the same IPv4 traffic as data
// beside it, and returns the number of such texts. All endpoints must have only IPv4 addresses.
func countTrafficFields(t *testing.T, value any) (count int) {
	t.Helper()
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			count += countTrafficFields(t, item)
		}
	case map[string]any:
		for _, item := range value {
			count += countTrafficFields(t, item)
		}
		for textField, dataField := range map[string]string{"traffic": "protocols", "targetTraffic": "targetProtocols"} {
			if text, ok := value[textField].(string); ok {
				requireSameTraffic(t, text, value[dataField])
				count++
			}
		}
	}
	return count
}

func requireSameTraffic(t *testing.T, text string, data any) {
	t.Helper()
	var want traffic.Set
	for term := range strings.SplitSeq(text, api.TermSeparator) {
		for _, keyword := range []string{api.RepliesRemark, " from ", " to ", " via "} {
			term, _, _ = strings.Cut(term, keyword)
		}
		set, err := traffic.Parse(term)
		require.NoError(t, err)
		want = want.Union(set)
	}
	encoded, err := json.Marshal(data)
	require.NoError(t, err)
	var got api.Protocols
	require.NoError(t, json.Unmarshal(encoded, &got))
	require.Equal(t, want.Only(traffic.IPv4).String(), got.Only(traffic.IPv4).String(), "%s: %s", text, encoded)
}

func TestResultsGiveTrafficAsData(t *testing.T) {
	f := newTenancy(t)
	f.createPeer()
	for _, put := range [][2]string{
		{consentPath, `{"spec": {"peer": "red", "cidrs": ["10.1.0.0/16"]}}`},
		{peeringPath, `{"spec": {"peer": "blue"}}`},
		{redPath + "/attachments/guest", `{"spec": {"tier": "a"}}`},
		{redPath + "/acls/mixed", `{"spec": {"defaults": {"ingress": "allow"}, "rules": [
			{"action": "deny", "protocol": "tcp", "ports": [22], "cidrs": ["192.0.2.0/24"]}, {"action": "deny", "protocol": "udp"}]}}`},
		{redPath + "/expectations/e?overrideExpectations=true", `{"spec": {"from": "outside", "to": "a", "expect": "deny"}}`},
		{"/v1/vpcs/blue/attachments/secret", `{"spec": {"tier": "secret"}}`},
		{"/v1/vpcs/blue/portforwards/secret", `{"spec": {"attachment": "secret", "ports": [2222], "targetPorts": [22]}}`},
	} {
		f.requestAs("root", "PUT", put[0], put[1]).requireStatus(201)
	}
	f.requestAs("root", "PATCH", redPath+"/tiers/a?overrideExpectations=true", `{"spec": {"acl": "mixed"}}`).requireStatus(200)
	const trace = `{"vpc": "red", "from": "a", "to": "10.1.1.5", "traffic": "tcp 80, 81"}`
	for _, c := range []struct {
		user, method, path, body string
		mentions                 string
	}{
		{"tenant", "GET", "/v1/reach?vpc=red&rules=true", "", `"kind": "peer"`},
		{"tenant", "GET", "/v1/verify?vpc=red", "", `"violations"`},
		{"tenant", "POST", "/v1/plan", redDocument("ACL", "mixed", `"rules": [{"protocol": "udp"}]`), `"kind": "peer"`},
		{"tenant", "POST", "/v1/trace", trace, `"packet"`},
		{"root", "GET", "/v1/exposure?vpc=blue", "", `"targetTraffic": "tcp 22"`},
	} {
		text := f.requestAs(c.user, c.method, c.path, c.body).requireStatus(200).text
		require.Contains(t, text, c.mentions)
		var result any
		require.NoError(t, json.Unmarshal([]byte(text), &result))
		require.Positive(t, countTrafficFields(t, result), c.path)
		if c.user == "tenant" {
			require.NotContains(t, text, "secret")
		}
	}

	c, err := client.New(client.Options{URL: f.url, Token: func() (string, error) { return f.tokens["tenant"], nil }})
	require.NoError(t, err)
	defer c.Close()
	for _, omit := range []bool{false, true} {
		reach, err := c.Reach(t.Context(), nil, api.ReachOptions{VPC: "red", OmitProtocols: omit})
		require.NoError(t, err)
		require.Equal(t, omit, reach.VPCs[0].Paths[0].Protocols.Empty())
	}

	var report api.TraceReport
	f.requestAs("tenant", "POST", "/v1/trace", trace).decodeInto(&report)
	require.Len(t, report.Paths, 2)
	require.Equal(t, "ipv4 tcp 80", report.Paths[0].Protocols.String())
	require.Equal(t, "ipv4 tcp 81", report.Paths[1].Protocols.String())
}
