package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

const (
	// floodClients is the number of connections of a flood. Each sends requests without a pause.
	floodClients = 16
	// attachInterval keeps the measured tenant below its own rate limit.
	attachInterval = 50 * time.Millisecond
	maxSlowdown    = 10
)

// floodSpecs are the resources of the flooding tenant, which is a peer of the measured VPC.
const floodSpecs = `
{apiVersion: ovn-vpc/v1, kind: VPCOffering, metadata: {name: small}, spec: {limits: {vpcs: 20}}}
--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: red-a}, spec: {cidrs: [172.16.0.0/16], offering: small}}
--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: red-b}, spec: {cidrs: [172.16.0.0/16], offering: small}}
--- {apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: p, vpc: red-a}, spec: {peer: ` + cost.VPC + `}}
--- {apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: p, vpc: ` + cost.VPC + `}, spec: {peer: red-a}}
`

// flood is a stream of requests from a hostile tenant.
type flood struct {
	name string
	// statuses are the expected responses besides 429. Any other means that the flood misses its aim.
	statuses []int
	// request returns the n-th request of a client.
	request func(client, n int) floodRequest
}

type floodRequest struct{ method, path, contentType, body string }

func listFloods() []flood {
	const jsonType, yamlType = "application/json", "application/yaml"
	repeat := func(r floodRequest) func(int, int) floodRequest {
		return func(int, int) floodRequest { return r }
	}
	aliases := "{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: red-a}, spec: {dhcp: {options: {wpad: [&a " +
		strings.Repeat("x", scale(700_000)) + strings.Repeat(",*a", scale(200_000)) + "]}}}}"

	const peering = "--- {apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: p%d, vpc: %s}, spec: {peer: %s}}\n"
	var peerings strings.Builder
	fmt.Fprintf(&peerings, peering, 0, "red-b", "red-a")
	for i := range scale(1000) {
		fmt.Fprintf(&peerings, peering, i+1, "red-a", "red-b")
		fmt.Fprintf(&peerings, peering, i+1, "red-b", "red-c")
	}

	validated := []int{http.StatusOK, http.StatusUnprocessableEntity}
	return []flood{
		{"YAML aliases", validated, repeat(floodRequest{http.MethodPost, "/v1/validate", yamlType, aliases})},
		{"validation of peerings", validated, repeat(floodRequest{http.MethodPost, "/v1/validate", yamlType, peerings.String()})},
		{"explain", []int{http.StatusOK}, repeat(floodRequest{http.MethodPost, "/v1/explain", jsonType, `{"text": "x"}`})},
		{"a peer's label changes", []int{http.StatusOK}, func(client, n int) floodRequest {
			return floodRequest{http.MethodPatch, "/v1/vpcs/red-a", jsonType, fmt.Sprintf(`{"metadata": {"labels": {"n": "%d-%d"}}}`, client, n)}
		}},
		// The VPCs share a quota, so a creation can conflict. The deletion then finds nothing.
		{"VPC creation and deletion", []int{http.StatusOK, http.StatusCreated, http.StatusConflict, http.StatusNotFound},
			func(client, n int) floodRequest {
				path := fmt.Sprint("/v1/vpcs/red-", client)
				if n%2 == 1 {
					return floodRequest{method: http.MethodDelete, path: path}
				}
				return floodRequest{http.MethodPut, path, jsonType, `{"spec": {"cidrs": ["172.17.0.0/16"], "offering": "small"}}`}
			}},
	}
}

// measureTenants compares the attach latency of the tenant blue during each flood of the tenant red
// with that on an idle server. Both are editors with the default limits.
func (s *suite) measureTenants(b *testing.B) {
	f := s.startOVN(b, withNorthd, cost.Network{VPCs: scale(30), Tiers: 1, Attachments: 30, Rules: 60})
	f.Apply(floodSpecs)
	blueToken, blueLine := newToken(b, auth.Principal{Name: "blue", Role: auth.Editor, VPCs: []string{"vpc-*"}})
	redToken, redLine := newToken(b, auth.Principal{Name: "red", Role: auth.Editor, VPCs: []string{"red-*"}, Offering: "small"})
	tokenFile := filepath.Join(b.TempDir(), "tokens")
	require.NoError(b, os.WriteFile(tokenFile, []byte(blueLine+redLine), 0o600))
	url := f.Serve("--tokens", tokenFile).Process.URL()

	blue, err := client.New(client.Options{URL: url, Token: func() (string, error) { return blueToken, nil }, MaxAttempts: 1})
	require.NoError(b, err)
	defer blue.Close()
	red := &flooder{url: url, token: redToken, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: floodClients}}}
	defer red.client.CloseIdleConnections()

	sampleAttaches(b, blue, 1) // opens the connections
	idle := sampleAttaches(b, blue, scale(400))
	for _, flood := range listFloods() {
		var flooded samples
		require.NoError(b, red.runDuring(b.Context(), flood, func() { flooded = sampleAttaches(b, blue, scale(400)) }), flood.name)
		f.Raw.PrepareSync()() // Let ovn-northd finish before the next measurement.

		name := "attach during a flood of " + flood.name
		s.addMedians(name+", p50", flooded, idle)
		ratio := flooded.p99() / idle.p99()
		s.addRow(name+", p99", formatSeconds(flooded.p99()), formatSeconds(idle.p99()), ratio,
			fmt.Sprintf("<= %d x", maxSlowdown), ratio <= maxSlowdown)
	}
}

// newToken returns a token and its line for the token file.
func newToken(b *testing.B, p auth.Principal) (token, line string) {
	token, credential, err := auth.NewToken(rand.Reader)
	require.NoError(b, err)
	return token, auth.Grant{Principal: p, Credential: credential}.String() + "\n"
}

// sampleAttaches times the creation of attachments. It deletes each, so that the VPC keeps its size.
func sampleAttaches(b *testing.B, c *client.Client, count int) (times samples) {
	r := model.Placeholder(cost.AttachmentID(0)).WithSpec(&model.AttachmentSpec{Tier: cost.Tier})
	ticker := time.NewTicker(attachInterval)
	defer ticker.Stop()
	for range count {
		<-ticker.C
		times.measure(func() {
			_, err := c.Create(b.Context(), r, client.CreateOptions{})
			require.NoError(b, err)
		})
		_, err := c.DeleteOne(b.Context(), r.ID(), client.WriteOptions{})
		require.NoError(b, err)
	}
	return times
}

// flooder sends floods. Unlike the Go client, it ignores Retry-After.
type flooder struct {
	url, token string
	client     *http.Client
}

// runDuring starts a flood, calls measure after the first response, and then lets the flood's last requests end.
func (f *flooder) runDuring(ctx context.Context, flood flood, measure func()) error {
	responded := make(chan struct{})
	reportResponse := sync.OnceFunc(func() { close(responded) })
	flooding, stop := context.WithCancel(ctx)
	defer stop()
	errs := make([]error, floodClients)
	var group sync.WaitGroup
	for client := range floodClients {
		group.Go(func() {
			defer reportResponse()
			for n := 0; flooding.Err() == nil && errs[client] == nil; n++ {
				errs[client] = f.send(ctx, flood.request(client, n), flood.statuses)
				reportResponse()
			}
		})
	}
	<-responded
	measure()
	stop()
	group.Wait()
	return errors.Join(errs...)
}

func (f *flooder) send(ctx context.Context, r floodRequest, statuses []int) error {
	request, err := http.NewRequestWithContext(ctx, r.method, f.url+r.path, strings.NewReader(r.body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+f.token)
	request.Header.Set("Content-Type", r.contentType)
	response, err := f.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusTooManyRequests && !slices.Contains(statuses, response.StatusCode) {
		return fmt.Errorf("%s %s: %s: %.500s", r.method, r.path, response.Status, body)
	}
	return nil
}
