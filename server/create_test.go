package server_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

const attachmentsPath = "/v1/vpcs/shop/attachments"

func TestCreateGeneratesNamesAndRejectsDuplicates(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	r := f.request("POST", attachmentsPath, `{"spec": {"tier": "web"}}`).requireStatus(201)
	d := r.document()
	require.Regexp(t, `^a-[0-9a-z]{10}$`, d.Metadata.Name)
	require.Equal(t, attachmentsPath+"/"+d.Metadata.Name, r.header.Get("Location"))
	require.NotEmpty(t, r.header.Get("ETag"))
	address := d.Status["addresses"].([]any)[0].(string)
	require.Regexp(t, `^10\.10\.1\.`, address)
	require.Equal(t, "shop/"+d.Metadata.Name, d.Status["interfaceID"])
	require.JSONEq(t, r.text, f.request("GET", r.header.Get("Location"), "").requireStatus(200).text)

	named := `{"metadata": {"name": "web-1"}, "spec": {"tier": "web"}}`
	f.request("POST", attachmentsPath, named).requireStatus(201)
	f.request("POST", attachmentsPath, named).requireProblem(409, "exists")
	f.request("POST", attachmentsPath, `{"kind": "Tier", "spec": {}}`).requireProblem(422, "invalid")
	f.request("POST", attachmentsPath, `{"metadata": {"vpc": "other"}, "spec": {"tier": "web"}}`).requireProblem(422, "invalid")
	taken := f.request("POST", attachmentsPath, `{"spec": {"tier": "web", "addresses": ["`+address+`"]}}`)
	taken.requireProblem(409, "taken")
	require.Contains(t, taken.text, d.Metadata.Name)
	f.request("POST", "/v1/vpcs", `{"spec": {"cidrs": ["10.0.0.0/8"]}}`).requireStatus(201)
	f.request("POST", "/v1/offerings", `{"spec": {}}`).requireStatus(201)
	f.request("POST", "/v1/vpcs/shop/acls", `{"spec": {}}`).requireStatus(201)
	f.request("POST", "/v1/vpcs/shop/tiers", `{"spec": {"cidrs": ["10.10.9.0/24"]}}`).requireStatus(201)
	f.requireNoDrift()
}

func TestIdempotencyKeyReplaysOnAnyServer(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const body = `{"spec": {"tier": "web"}}`
	first := f.request("POST", attachmentsPath, body, "Idempotency-Key", "nic 7").requireStatus(201)
	require.Empty(t, first.header.Get("Idempotency-Replayed"))
	other := serveInsecure(t, f.sandbox)
	again := other.request("POST", attachmentsPath, `{"apiVersion": "ovn-vpc/v1", "spec": {"tier": "web", "enabled": true}}`, "Idempotency-Key",
		"nic 7").requireStatus(201)
	require.Equal(t, "true", again.header.Get("Idempotency-Replayed"))
	require.Equal(t, first.header.Get("Location"), again.header.Get("Location"))
	require.JSONEq(t, first.text, again.text)

	f.request("PATCH", first.header.Get("Location"), `{"spec": {"hostname": "later"}}`).requireStatus(200)
	changed := other.request("POST", attachmentsPath, body, "Idempotency-Key", "nic 7").requireStatus(201).document()
	require.Equal(t, "later", changed.Spec["hostname"], "a replay must return the current state")
	f.request("POST", attachmentsPath, `{"spec": {"tier": "web", "hostname": "x"}}`, "Idempotency-Key", "nic 7").requireProblem(422, "key-reused")

	next := f.request("POST", attachmentsPath, body, "Idempotency-Key", "nic 8").requireStatus(201)
	require.NotEqual(t, first.header.Get("Location"), next.header.Get("Location"))
	f.request("DELETE", first.header.Get("Location"), "").requireStatus(200)
	f.request("POST", attachmentsPath, body, "Idempotency-Key", "nic 7").requireStatus(201)

	named := `{"metadata": {"name": "web-1"}, "spec": {"tier": "web"}}`
	f.request("POST", attachmentsPath, named, "Idempotency-Key", "named").requireStatus(201)
	require.Equal(t, "true", f.request("POST", attachmentsPath, named, "Idempotency-Key", "named").requireStatus(201).header.Get("Idempotency-Replayed"))
	f.request("POST", attachmentsPath, named, "Idempotency-Key", "another").requireProblem(409, "exists")
	const hint = "(update it with PUT or PATCH, or use a new key)"
	renamed := `{"metadata": {"name": "web-2"}, "spec": {"tier": "web"}}`
	require.Contains(t, f.request("POST", attachmentsPath, renamed, "Idempotency-Key", "named").requireProblem(422, "key-reused").Detail, hint)
	require.Contains(t, f.request("POST", attachmentsPath, body, "Idempotency-Key", "named").requireProblem(422, "key-reused").Detail, hint)
	f.request("POST", "/v1/vpcs/shop/tiers", `{"spec": {"cidrs": ["10.10.77.0/24"]}}`, "Idempotency-Key", "named").requireStatus(201)
	f.request("POST", attachmentsPath, body, "Idempotency-Key", strings.Repeat("k", 256)).requireProblem(400, "malformed")
	f.request("POST", attachmentsPath, body, "Idempotency-Key", "a\tb").requireProblem(400, "malformed")
	f.requireNoDrift()
}

func TestConcurrentRequestsWithOneKeyCreateOnce(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	servers := []*fixture{f, serveInsecure(t, f.sandbox)}
	var mu sync.Mutex
	locations := map[string]map[string]bool{}
	runParallel(t, 40, func(i int) error {
		key := fmt.Sprint("key ", i%5)
		r, err := servers[i%2].tryRequest("POST", attachmentsPath, `{"spec": {"tier": "web"}}`, "Idempotency-Key", key)
		if err != nil || r.status != 201 {
			return fmt.Errorf("%d %s %w", r.status, r.text, err)
		}
		mu.Lock()
		defer mu.Unlock()
		if locations[key] == nil {
			locations[key] = map[string]bool{}
		}
		locations[key][r.header.Get("Location")] = true
		return nil
	})
	for key, all := range locations {
		require.Len(t, all, 1, key)
	}
	require.Len(t, f.request("GET", attachmentsPath, "").itemNames(), 5)
	f.requireNoDrift()
}

func TestConcurrentCreationsFailIndependently(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", "/v1/vpcs/shop/tiers/web", `{"spec": {"cidrs": ["10.10.1.0/24"], "acl": "open", "reserved": ["10.10.1.77"]}}`).requireStatus(200)
	var mu sync.Mutex
	statuses, addresses := map[int]int{}, map[string]bool{}
	runParallel(t, 64, func(i int) error {
		body := `{"spec": {"tier": "web"}}`
		switch i % 16 {
		case 1:
			body = `{"spec": {"tier": "none"}}`
		case 2:
			body = `{"spec": {"tier": "web", "addresses": ["10.10.1.77"]}}`
		case 3:
			body = `{"spec": {"tier": "web", "addresses": ["10.99.1.77"]}}`
		}
		r, err := f.tryRequest("POST", attachmentsPath, body)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		statuses[r.status]++
		if r.status == 201 {
			addresses[r.document().Status["addresses"].([]any)[0].(string)] = true
		}
		return nil
	})
	require.Equal(t, map[int]int{201: 52 + 1, 409: 3, 422: 8}, statuses)
	require.Len(t, addresses, 53, "addresses must be unique")
	f.requireNoDrift()
}

func TestConcurrentPatchesOfOneAttachmentAreSerialized(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", attachmentsPath+"/one", `{"spec": {"tier": "web"}}`).requireStatus(201)
	runParallel(t, 32, func(i int) error {
		r, err := f.tryRequest("PATCH", attachmentsPath+"/one", fmt.Sprintf(`{"metadata": {"labels": {"l%d": "x"}}}`, i))
		if err == nil && r.status != 200 {
			err = fmt.Errorf("%d %s", r.status, r.text)
		}
		return err
	})
	labels := f.request("GET", attachmentsPath+"/one", "").document().Metadata.Labels
	require.Len(t, slices.Collect(maps.Keys(labels)), 32)
}
