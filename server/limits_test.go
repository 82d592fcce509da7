package server_test

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// attack is a hostile request body: a head, count copies of a unit, and a tail. In each copy, "#"
// stands for its number. In all parts, "@" stands for 10,000 letters.
type attack struct {
	name             string
	path             string
	head, unit, tail string
	count            int
	status           int
	problem          string // part of the response
}

func (a attack) buildBody() string {
	var body strings.Builder
	body.WriteString(a.head)
	for i := range a.count {
		body.WriteString(strings.ReplaceAll(a.unit, "#", strconv.Itoa(i)))
	}
	body.WriteString(a.tail)
	return strings.ReplaceAll(body.String(), "@", strings.Repeat("x", 10_000))
}

// flowDocument returns a YAML document on one line. vpc is empty for a global kind.
func flowDocument(kind, vpc, name, spec string) string {
	return fmt.Sprintf("--- {apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %q}, spec: {%s}}\n", kind, name, vpc, spec)
}

func listAttacks() []attack {
	const tier = "{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: red-a}, spec: "
	vpcs := flowDocument("VPC", "", "red-a", "cidrs: [10.0.0.0/16]") + flowDocument("VPC", "", "red-b", "cidrs: [10.0.0.0/16]")
	network := vpcs + flowDocument("Tier", "red-a", "t", "cidrs: [10.0.0.0/16]")
	peerings := flowDocument("Peering", "red-a", "p#", "peer: red-b") + flowDocument("Peering", "red-b", "p#", "peer: red-c")
	lastPeering := flowDocument("Peering", "red-b", "z", "peer: red-a")
	manyNodes := "status: [&a [0,0,0,0,0,0,0,0,0], &b [*a,*a,*a,*a,*a,*a,*a,*a,*a,*a], &c [*b,*b,*b,*b,*b,*b,*b,*b,*b,*b], [*c,*c,*c]]"
	attacks := []attack{
		{name: "aliased bytes", path: "/v1/validate",
			head: tier + "{dhcp: {options: {wpad: [&a @@@@@", unit: ",*a", tail: "]}}}}", count: 20_000,
			status: 422, problem: "aliases expand to more than 8 MiB"},
		{name: "aliased bytes in many documents", path: "/v1/validate",
			unit:  flowDocument("Tier", "red-a", "t#", "dhcp: {options: {wpad: [&a @"+strings.Repeat(",*a", 500)+"]}}"),
			count: 50, status: 422, problem: "aliases expand to more than 8 MiB"},
		{name: "aliased nodes in many documents", path: "/v1/validate",
			unit:  "--- {apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: l#, vpc: red-a}, " + manyNodes + "}\n",
			count: 300, status: 422, problem: "aliases expand to more than 1000000 values"},
		{name: "alias of another document", path: "/v1/validate",
			head: "--- &a {<<: *a}", unit: "\u2028--- *a", count: 10,
			status: 422, problem: "refers to another document"},
		{name: "tag prefix", path: "/v1/validate",
			head: "%TAG !e! @@@@@@@@@@\n--- [", unit: "!e!a b,", tail: "]", count: 9000,
			status: 400, problem: "%TAG is not supported"},
		{name: "merged keys", path: "/v1/validate",
			head: "{status: &a {a: 1, b: 2}, <<: [*a", unit: ",*a", tail: "]}", count: 6000,
			status: 422, problem: "mapping has more than 10000 keys"},
		{name: "long name in every diagnostic", path: "/v1/validate",
			head: "{kind: VPC, metadata: {name: @@@@@@@@@@}, spec: {", unit: "k#: 1, ", tail: "}}", count: 2000,
			status: 422, problem: "stopped reading after 1000"},
		{name: "prefixes in every diagnostic", path: "/v1/validate",
			head: tier + "{gatewayAddresses: [" + strings.Repeat("1.1.1.1,", 900) + "], cidrs: [", unit: "'fd00:#::/64',", tail: "]}}", count: 9000,
			status: 422, problem: "has 9000 IPv6 prefixes"},
		{name: "long traffic", path: "/v1/validate",
			head: "{kind: Expectation, spec: {traffic: 'tcp ", unit: "#1,", tail: "1'}}", count: 6000,
			status: 200, problem: "use a shorter value"},
		{name: "protocol ranges", path: "/v1/validate",
			unit:  flowDocument("Expectation", "red-a", "e#", "traffic: '"+strings.Repeat("protocol 0-255;", 250)+"tcp'"),
			count: 10, status: 200, problem: "is required"},
		{name: "elements", path: "/v1/validate", head: "{", unit: "a,", tail: "}", count: 1_000_001,
			status: 413, problem: "more than 1000000 list items and keys"},
		{name: "values", path: "/v1/validate", head: "[", unit: "?a,", tail: "]", count: 500_000,
			status: 422, problem: "more than 1500000 keys and values"},
		{name: "JSON stream", path: "/v1/validate", head: "[] ", unit: "1 ", count: 50_000,
			status: 422, problem: "more than 50000 documents"},
		{name: "documents", path: "/v1/validate", unit: "--- ~\n", count: 50_001,
			status: 422, problem: "more than 50000 documents"},
		{name: "items", path: "/v1/validate", head: "items: [", unit: "a,", tail: "]", count: 50_001,
			status: 422, problem: "more than 50000 documents"},
		{name: "VPCs", path: "/v1/plan", unit: flowDocument("VPC", "", "red-#", "cidrs: [10.0.0.0/16]"), count: 1001,
			status: 422, problem: "names 1001 VPCs"},
		{name: "foreign VPC", path: "/v1/plan", unit: flowDocument("Peering", "blue", "p#", "peer: red-a"), count: 200,
			status: 403, problem: "the role viewer is required"},
		{name: "one address", path: "/v1/plan",
			head: network, unit: flowDocument("Attachment", "red-a", "a#", "tier: t, addresses: [10.0.0.9]"), count: 1500,
			status: 422, problem: "stopped validating after 1000"},
		{name: "one IPv6 address", path: "/v1/plan",
			head: network, unit: flowDocument("Attachment", "red-a", "a#", "tier: t, addresses: ['fd00::9']"), count: 1500,
			status: 422, problem: "stopped validating after 1000"},
		{name: "floating IPs of one attachment", path: "/v1/plan",
			head:  network + flowDocument("Attachment", "red-a", "a", "tier: t"),
			unit:  flowDocument("FloatingIP", "red-a", "f#", "attachment: a, distributed: true"),
			count: 1500, status: 422, problem: "stopped validating after 1000"},
		{name: "suggestions", path: "/v1/plan",
			head:  network,
			unit:  flowDocument("Attachment", "red-a", "a#", "tier: t") + flowDocument("FloatingIP", "red-a", "f#", "attachment: b#"),
			count: 1000, status: 422, problem: "did you mean a0?"},
		{name: "deleted items", path: "/v1/delete", head: `{"items": [`, unit: `{},`, tail: `{}]}`, count: 50_000,
			status: 422, problem: "more than 50000 items"},
		{name: "deleted VPCs", path: "/v1/delete",
			head: `{"items": [`, unit: `{"kind": "VPC", "name": "red-#"},`, tail: `{"kind": "VPC", "name": "red-a"}]}`, count: 40,
			status: 422, problem: "names 41 VPCs"},
		{name: "traced traffic", path: "/v1/trace", head: `{"vpc": "red-a", "traffic": "tcp `, unit: "#1,", tail: `1"}`, count: 6000,
			status: 422, problem: "must not exceed 4096 bytes"},
	}
	for _, path := range []string{"/v1/validate", "/v1/plan", "/v1/apply", "/v1/reach"} {
		attacks = append(attacks, attack{name: "peerings for " + path, path: path, head: vpcs, unit: peerings, tail: lastPeering,
			count: 1000, status: 422, problem: "the VPC would have 1000 peerings"})
	}
	return attacks
}

// serveTenant starts a server, and returns a function that sends a request as an editor of red-*.
func serveTenant(t testing.TB) func(t *testing.T, method, path, body string) reply {
	token, credential, err := auth.NewToken(strings.NewReader(strings.Repeat("a", 64)))
	require.NoError(t, err)
	grant := auth.Grant{Principal: auth.Principal{Name: "red", Role: auth.Editor, VPCs: []string{"red-*"}}, Credential: credential}
	box := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	shared := startServer(t, box, server.Options{TokenFile: servertest.NewTokenFile(t, grant.String())})
	shared.waitReady()
	return func(t *testing.T, method, path, body string) reply {
		f := *shared
		f.t = t
		mediaType := yamlType
		if strings.HasPrefix(body, `{"`) {
			mediaType = "application/json"
		}
		return f.request(method, path, body, "Authorization", "Bearer "+token, "Content-Type", mediaType)
	}
}

func TestHostileBodiesAreRejected(t *testing.T) {
	send := serveTenant(t)
	for _, a := range listAttacks() {
		t.Run(a.name, func(t *testing.T) {
			r := send(t, "POST", a.path, a.buildBody())
			require.Equal(t, a.status, r.status, diag.Truncate(r.text))
			require.True(t, strings.Contains(r.text, a.problem), "%.2000s", r.text)
			require.Less(t, len(r.text), 2<<20)
		})
	}
}

func TestTooManyCommentsAreRejected(t *testing.T) {
	send := serveTenant(t)
	body := "a:\n  b: c\n" + strings.Repeat("#\n #\r", 50_001)
	p := send(t, "POST", "/v1/validate", body).requireProblem(http.StatusRequestEntityTooLarge, "too-large")
	require.Contains(t, p.Detail, "more than 100000 comments")
}

func TestLargeResultsAreLimited(t *testing.T) {
	testflag.FullOnly(t)
	send := serveTenant(t)
	rules := attack{unit: "{protocol: tcp, ports: [1#], cidrs: [10.0.0.0/8]},", count: 200}.buildBody()
	vpc := attack{
		head: flowDocument("VPC", "", "red-a", "cidrs: [10.0.0.0/16]") +
			flowDocument("ACL", "red-a", "l", "rules: ["+rules+"]") +
			flowDocument("Tier", "red-a", "t", "cidrs: [10.0.1.0/24], acl: l") +
			flowDocument("Tier", "red-a", "u", "cidrs: [10.0.2.0/24], acl: l"),
		unit:  flowDocument("Attachment", "red-a", "a#", "tier: t") + flowDocument("Attachment", "red-a", "b#", "tier: u"),
		count: 50,
	}.buildBody()
	const query = "/v1/reach?by=attachment&rules=true"
	p := send(t, "POST", query, vpc).requireProblem(http.StatusUnprocessableEntity, "invalid")
	require.Contains(t, p.Detail, "limit is 32 MiB")
	require.Contains(t, p.Diagnostics[0].Fix, "narrow the query")
	send(t, "POST", query+"&from=a0", vpc).requireStatus(http.StatusOK)
}

func TestPlansOfManyLargeVPCsAreLimited(t *testing.T) {
	testflag.FullOnly(t)
	send := serveTenant(t)
	body := attack{
		unit: flowDocument("VPC", "", "red-#", "cidrs: [10.0.0.0/16]") +
			flowDocument("ACL", "red-#", "l", "rules: [&a {action: deny}"+strings.Repeat(",*a", 900)+"]") +
			flowDocument("Tier", "red-#", "t", "cidrs: [10.0.1.0/24], acl: l"),
		count: 40,
	}.buildBody()
	p := send(t, "POST", "/v1/plan", body).requireProblem(http.StatusUnprocessableEntity, "invalid")
	require.Contains(t, p.Detail, "more than 25000 resources and rows in several VPCs")
}

func TestLongQueriesAreRejected(t *testing.T) {
	send := serveTenant(t)
	for path, problem := range map[string]string{
		"/v1/reach?vpc=red-a&traffic=tcp/" + strings.Repeat("1,", 3000):                "traffic exceeds 4096 bytes",
		"/v1/reach?vpc=red-a&from=" + strings.Repeat("a,", 3000):                       "from exceeds 4096 bytes",
		"/v1/apply?keepClosed=true&allowOpen=" + strings.Repeat("a-%3Eb+tcp%0A", 1001): "at most 1000 lines",
	} {
		p := send(t, "POST", path, "{}").requireProblem(http.StatusBadRequest, "malformed")
		require.Contains(t, p.Detail, problem)
	}
}

func TestCountsAreCheckedBeforeRelations(t *testing.T) {
	send := serveTenant(t)
	validate := func(peerings int) reply {
		a := attack{
			head:  flowDocument("VPC", "", "red-a", "cidrs: [10.0.0.0/16]") + flowDocument("Attachment", "red-a", "a", "tier: missing"),
			unit:  flowDocument("Peering", "red-a", "p#", "peer: other-#"),
			count: peerings,
		}
		return send(t, "POST", "/v1/validate", a.buildBody())
	}
	var body api.ValidationBody
	validate(65).requireStatus(http.StatusOK).decodeInto(&body)
	require.Len(t, body.Diagnostics, 2, "a small excess is reported with the other errors")
	found := validate(200).requireProblem(http.StatusUnprocessableEntity, "invalid").Diagnostics
	require.Len(t, found, 1)
	require.Equal(t, diag.CodeLimit, found[0].Code)
}

func TestTenantReadsAreIndependentOfOtherVPCs(t *testing.T) {
	f, tokens := newFixtureWithTokens(t,
		auth.Principal{Name: "red", Role: auth.Editor, VPCs: []string{"red-*"}},
		auth.Principal{Name: "root", Role: auth.Admin, VPCs: []string{auth.AllVPCs}})
	f.waitReady()
	createVPC := func(vpc string) {
		documents := flowDocument("VPC", "", vpc, "cidrs: [10.0.0.0/16]") +
			flowDocument("ACL", vpc, "l", "rules: [{number: 1, protocol: tcp, ports: [80]}]") +
			flowDocument("Tier", vpc, "t", "cidrs: [10.0.1.0/24], acl: l") +
			flowDocument("SecurityGroup", vpc, "g", "") +
			flowDocument("Attachment", vpc, "a", "tier: t") +
			flowDocument("Attachment", vpc, "b", "tier: t, securityGroups: [g]") +
			flowDocument("Expectation", vpc, "e", "from: outside, to: t, traffic: tcp 22, expect: deny")
		f.request("POST", "/v1/apply", documents, "Authorization", "Bearer "+tokens["root"], "Content-Type", yamlType).requireStatus(200)
	}
	requests := []struct {
		method, path, body string
		status             int
		result             string // part of the response
	}{
		{"POST", "/v1/explain", `{"text": "red-a/l/ingress/1"}`, 200, "red-a/l/ingress/1"},
		{"POST", "/v1/trace", `{"vpc": "red-a", "from": "a", "to": "b"}`, 200, "paths"},
		{"POST", "/v1/delete", `{"items": [{"kind": "VPC", "name": "red-z"}]}`, 404, ""},
		{"GET", "/v1/resources", "", 200, "red-a"},
		{"GET", "/v1/attachments", "", 200, "red-a"},
		{"GET", "/v1/export?vpc=red-a", "", 200, "red-a"},
		{"GET", "/v1/drift?vpc=red-a", "", 200, ""},
		{"GET", "/v1/reach?vpc=red-a", "", 200, "red-a"},
		{"GET", "/v1/verify?vpc=red-a", "", 200, "red-a"},
		{"GET", "/v1/exposure?vpc=red-a", "", 200, ""},
		{"GET", "/v1/export", "", 403, ""},
		{"GET", "/v1/drift", "", 403, ""},
		{"GET", "/v1/reach", "", 403, ""},
		{"GET", "/v1/verify", "", 403, ""},
		{"GET", "/v1/exposure", "", 403, ""},
		{"GET", "/v1/doctor", "", 403, ""},
	}
	countRows := func() map[string]int64 {
		counts := map[string]int64{}
		for _, r := range requests {
			before := f.nb.rowsRead.Load()
			response := f.request(r.method, r.path, r.body, "Authorization", "Bearer "+tokens["red"]).requireStatus(r.status)
			require.Contains(t, response.text, r.result)
			counts[r.path] = f.nb.rowsRead.Load() - before
		}
		return counts
	}
	createVPC("red-a")
	alone := countRows()
	require.Positive(t, alone["/v1/explain"])
	createVPC("blue-a")
	createVPC("blue-b")
	require.Equal(t, alone, countRows())
}

// FuzzAllocatedBytes checks that the memory that a request allocates is linear in the size of its body.
// It counts garbage too, and the allocations of the test's own client.
func FuzzAllocatedBytes(f *testing.F) {
	const (
		fixedBytes   = 128 << 20 // what aliases may add, and the diagnostics
		bytesPerByte = 1000
	)
	paths := []string{"/v1/validate", "/v1/plan", "/v1/apply", "/v1/reach", "/v1/delete", "/v1/trace", "/v1/explain"}
	for _, a := range listAttacks() {
		f.Add(uint8(slices.Index(paths, a.path)), a.head, a.unit, a.tail, uint32(a.count))
	}
	for fd := 3; fd <= 5; fd++ { // see FuzzCall
		syscall.CloseOnExec(fd)
	}
	send := serveTenant(f)
	f.Fuzz(func(t *testing.T, route uint8, head, unit, tail string, count uint32) {
		sizeOf := func(part string) int { return len(part) + 10_000*strings.Count(part, "@") + 8*strings.Count(part, "#") }
		if sizeOf(head)+sizeOf(tail)+int(count)*max(sizeOf(unit), 1) > 4<<20 {
			return // too slow for fuzzing
		}
		path := paths[int(route)%len(paths)]
		if path == "/v1/apply" {
			path += "?dryRun=true" // stored resources would add to the cost of later inputs
		}
		body := attack{head: head, unit: unit, tail: tail, count: int(count)}.buildBody()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r := send(t, "POST", path, body)
		runtime.ReadMemStats(&after)
		require.Less(t, r.status, http.StatusInternalServerError, diag.Truncate(r.text))
		allocated := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s: a body of %d KiB allocated %d KiB", path, len(body)>>10, allocated>>10)
		require.Less(t, allocated, uint64(fixedBytes+bytesPerByte*len(body)))
	})
}
