package server_test

import (
	"strings"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Worst-case bodies just below the size limit must be rejected rather than time out.
func TestHugeBodiesAreRejected(t *testing.T) {
	testflag.LongOnly(t)
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	for name, c := range map[string]struct {
		method, path, body, kind string
		status                   int
	}{
		"elements":  {"PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": [` + strings.Repeat(`"10.0.0.0/8",`, 600_000) + `"x"]}}`, "", 422},
		"fields":    {"PUT", "/v1/vpcs/shop", `{"spec": {` + strings.Repeat(`"a":1,`, 1_300_000) + `"x":1}}`, "", 413},
		"depth":     {"PUT", "/v1/vpcs/shop", `{"spec": ` + strings.Repeat(`{"a":`, 9_000) + "1" + strings.Repeat("}", 9_000) + "}", "", 422},
		"rules":     {"PUT", "/v1/vpcs/shop/acls/x", `{"spec": {"rules": [` + strings.Repeat(`{"ports":[1]},`, 500_000) + `{}]}}`, "", 413},
		"patch":     {"PATCH", "/v1/vpcs/shop", `{"spec": {` + strings.Repeat(`"a":{},`, 1_100_000) + `"x":1}}`, "", 413},
		"documents": {"POST", "/v1/plan", strings.Repeat("---\na: 1\n", 900_000), yamlType, 413},
		"lines":     {"POST", "/v1/plan", strings.Repeat("a: 1\n", 1_600_000), yamlType, 413},
		"flow":      {"POST", "/v1/plan", strings.Repeat("[", 8_000_000), yamlType, 413},
		"quotes":    {"POST", "/v1/plan", strings.Repeat(`"`, 8_000_000), yamlType, 400},
		"items":     {"POST", "/v1/plan", `{"items": [` + strings.Repeat(`{"kind":"VPC"},`, 500_000) + `{}]}`, "", 413},
		"deletions": {"POST", "/v1/delete", `{"items": [` + strings.Repeat(`{"kind":"VPC","name":"a"},`, 300_000) + `{"kind":"VPC","name":"b"}]}`, "", 422},
	} {
		t.Run(name, func(t *testing.T) {
			kind := c.kind
			if kind == "" {
				kind = "application/json"
			}
			r := f.request(c.method, c.path, c.body, "Content-Type", kind)
			r.t = t
			r.requireStatus(c.status)
		})
	}
}
