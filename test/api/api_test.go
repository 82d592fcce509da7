// Package api_test sends random valid and invalid requests to a server and validates each response
// against the server's OpenAPI document.
package api_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var requests = flag.Int("requests", testflag.Size(1000, 3000), "number of random requests")

const (
	// numWorkers is the number of concurrent clients.
	numWorkers = 4
	// baselineInterval is the number of requests after which a worker reapplies the baseline.
	baselineInterval = 30
	// maxAttempts limits the attempts to make an operation succeed. Even a valid request can fail,
	// because it may refer to resources that do not exist.
	maxAttempts = 500
	// maxFailures is the number of failures after which the test gives up.
	maxFailures = 10
)

var requestTimeout = testflag.Scale(time.Minute)

// fuzzer sends requests to one server and records the results.
type fuzzer struct {
	t      *testing.T
	server *program.Server
	doc    *document
	client *http.Client
	seed   uint64

	mu       sync.Mutex
	statuses map[string]map[int]int // response counts by operation and status
	failures atomic.Int64
}

func newFuzzer(t *testing.T) *fuzzer {
	// Without ovn-northd, every wait for propagation times out.
	// /v1/chassis needs a southbound database, which therefore comes from another sandbox.
	nb := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}).NB()
	sb := labtest.NewTestSandbox(t, sandbox.Options{}).SB()
	f := &fuzzer{
		t:        t,
		server:   program.Serve(t, program.Build(t, "../.."), "--nb", nb, "--sb", sb),
		client:   &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
		seed:     testflag.Seed(),
		statuses: map[string]map[int]int{},
	}
	data, err := f.server.Get(t.Context(), "/openapi.json")
	require.NoError(t, err)
	f.doc, err = parseDocument(data)
	require.NoError(t, err)
	return f
}

// No request may cause an undocumented response, a server error or drift.
func TestResponsesConformToOpenAPI(t *testing.T) {
	testflag.FullOnly(t)
	f := newFuzzer(t)
	f.sendConcurrently(*requests, func(g *generator) *request {
		request := g.validRequest(oneOf(g, f.doc.operations...))
		if g.withChance(35) {
			g.mutateRequest(request)
		}
		return request
	})
	f.coverAllOperations()
	drift, err := f.server.Get(t.Context(), "/v1/drift")
	require.NoError(t, err)
	require.JSONEq(t, `{"findings": [], "repaired": false}`, string(drift), "seed %d", f.seed)
	f.requireHealthy()
}

// coverAllOperations sends valid requests to each operation that has not succeeded yet, until it
// does. Before each request it tries to create a resource for the operation to act on.
func (f *fuzzer) coverAllOperations() {
	g := f.newGenerator(numWorkers)
	for _, op := range f.doc.operations {
		if kind := f.doc.resourceKind(op); kind != "" && knownNames(kind) == nil {
			continue
		}
		for n := 0; !f.hasSucceeded(op) && f.failures.Load() == 0; n++ {
			require.Less(f.t, n, maxAttempts, "%s %s has never succeeded: %v (seed %d)", op.method, op.path, f.statuses[op.name()], f.seed)
			if n%baselineInterval == 0 {
				if n > 0 { // resources from earlier random requests may block the operation
					for _, vpc := range sampleNames("VPC") {
						f.sendAndCheck(g, g.vpcRequest("post", vpc, "/confirm")) // a pending change blocks the deletion
						f.sendAndCheck(g, g.vpcRequest("delete", vpc, "", "cascade=true"))
					}
					f.deleteSharedSamples(g, op)
				}
				f.sendAndCheck(g, g.baselineRequest())
			}
			if put := f.doc.Paths[op.path]["put"]; put != nil {
				f.sendAndCheck(g, g.validRequest(put))
			}
			request := g.validRequest(op)
			switch op.OperationID {
			case "confirm":
				f.sendAndCheck(g, g.unconfirmedRequest(path.Base(path.Dir(request.path))))
			case "drainChassis":
				request.query = []string{"chassis=" + spareChassis}
			case "getTraceSample":
				request.query = []string{"from=outside", "to=outside"}
			case "replaceResource":
				f.sendAndCheck(g, g.vpcRequest("get", "v1", ""))
				request = g.replaceVPCRequest(op, "v1")
			}
			f.sendAndCheck(g, request)
		}
	}
}

// deleteSharedSamples makes room for an operation that creates a resource outside any VPC. For example, the
// chassis that random requests have drained stay drained while a network lists them.
func (f *fuzzer) deleteSharedSamples(g *generator, op *operation) {
	deletion := f.doc.Paths[op.path+"/{name}"]["delete"]
	if op.method != http.MethodPost || deletion == nil || strings.Contains(op.path, "{") {
		return
	}
	for _, name := range sampleNames(f.doc.resourceKind(op)) {
		f.sendAndCheck(g, &request{op: deletion, method: deletion.method, path: op.path + "/" + name, header: http.Header{}})
	}
}

func (f *fuzzer) hasSucceeded(op *operation) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(f.statuses[op.name()])), func(status int) bool { return status < 300 })
}

// sendConcurrently sends n requests from next, spread over the workers.
func (f *fuzzer) sendConcurrently(n int, next func(*generator) *request) {
	f.t.Logf("seed %d", f.seed)
	var wg sync.WaitGroup
	for worker := range numWorkers {
		g := f.newGenerator(worker)
		wg.Go(func() {
			for i := range n / numWorkers {
				if f.failures.Load() >= maxFailures {
					return
				}
				if i%baselineInterval == 0 {
					f.sendAndCheck(g, g.baselineRequest())
				}
				f.sendAndCheck(g, next(g))
			}
		})
	}
	wg.Wait()
}

func (f *fuzzer) newGenerator(worker int) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(f.seed, uint64(worker))), doc: f.doc}
}

// requireHealthy logs the response counts and asserts that no check failed and the server is
// healthy.
func (f *fuzzer) requireHealthy() {
	for _, op := range slices.Sorted(maps.Keys(f.statuses)) {
		f.t.Logf("%-50s %v", op, f.statuses[op])
	}
	require.Zero(f.t, f.failures.Load(), "failures; replay with OVN_VPC_TEST_SEED=%d", f.seed)
	_, err := f.server.Get(f.t.Context(), "/healthz")
	require.NoError(f.t, err)
	require.Empty(f.t, f.server.UnexpectedErrors(), "the server's log, seed %d", f.seed)
}

// sendAndCheck sends a request and validates the response.
func (f *fuzzer) sendAndCheck(g *generator, req *request) {
	resp, err := f.roundTrip(req)
	if err == nil {
		f.recordStatus(req, resp.StatusCode)
		g.rememberValues(req, resp)
		err = f.doc.checkResponse(req, resp)
	}
	if err != nil && f.failures.Add(1) <= maxFailures {
		text := ""
		if resp != nil {
			text = fmt.Sprintf("\n%d %s", resp.StatusCode, resp.body[:min(len(resp.body), 2000)])
		}
		f.t.Errorf("%v (seed %d)\n%s%s", err, f.seed, req.curlCommand(f.server.URL()), text)
	}
}

func (f *fuzzer) recordStatus(req *request, status int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := "none"
	if req.op != nil {
		name = req.op.name()
	}
	if f.statuses[name] == nil {
		f.statuses[name] = map[int]int{}
	}
	f.statuses[name][status]++
}

// roundTrip sends a request without normalizing its URL. It reads a watch only up to the synced
// event.
func (f *fuzzer) roundTrip(req *request) (*response, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), requestTimeout)
	defer cancel()
	target, err := url.Parse(f.server.URL())
	if err != nil {
		return nil, err
	}
	escaped, query, _ := strings.Cut(req.requestURI(), "?")
	if target.Path, err = url.PathUnescape(escaped); err != nil {
		return nil, err
	}
	target.RawPath, target.RawQuery = escaped, query
	httpReq, err := http.NewRequestWithContext(ctx, req.method, target.String(), bytes.NewReader(req.body))
	if err != nil {
		return nil, err
	}
	httpReq.URL, httpReq.Header = target, req.header
	httpResp, err := f.client.Do(httpReq)
	if err != nil {
		return nil, err
	}
	defer httpResp.Body.Close()
	resp := &response{Response: httpResp}
	if httpResp.StatusCode == http.StatusOK && httpResp.Header.Get("Content-Type") == eventType && req.method != http.MethodHead {
		resp.body, err = readUntilSynced(httpResp.Body)
		return resp, err
	}
	resp.body, err = io.ReadAll(httpResp.Body)
	return resp, err
}

func readUntilSynced(body io.Reader) ([]byte, error) {
	var read []byte
	for lines := bufio.NewReader(body); !bytes.HasSuffix(read, []byte("\n\n")) || !bytes.Contains(read, []byte("event: synced\n")); {
		line, err := lines.ReadBytes('\n')
		if read = append(read, line...); err != nil {
			return read, fmt.Errorf("watch closed before the synced event: %w", errors.Join(err, io.ErrUnexpectedEOF))
		}
	}
	return read, nil
}
