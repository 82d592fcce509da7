package server_test

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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

// These bodies are just below the limit on values, so the server parses them.
func TestDenseBodiesNeedLimitedMemory(t *testing.T) {
	testflag.LongOnly(t)
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()

	const usualPercent = 400
	defer debug.SetGCPercent(debug.SetGCPercent(usualPercent))

	nested := strings.Repeat(`{"":`, 90) + "0" + strings.Repeat("}", 90) + ","
	for name, c := range map[string]struct {
		method, path, body, kind string
		status                   int
	}{
		"syntax error": {"POST", "/v1/plan", "[" + strings.Repeat("?a,\n", 499_000) + "}", yamlType, 400},
		"patch":        {"PATCH", "/v1/vpcs/shop", `{"status": [` + strings.Repeat(nested, 8200) + "1]}", "application/json", 200},
		"trace":        {"POST", "/v1/trace", `{"items": [` + strings.Repeat(nested, 8200) + "1]}", "application/json", 422},
	} {
		growth := measurePeakHeap(func() { f.request(c.method, c.path, c.body, "Content-Type", c.kind).requireStatus(c.status) })
		require.Less(t, growth, 420<<20, name)
		require.Equal(t, usualPercent, debug.SetGCPercent(usualPercent), "the server must restore the garbage collector's setting")
	}
}

// measurePeakHeap returns the most that the heap grows while a function runs, including garbage.
func measurePeakHeap(run func()) int {
	readHeap := func() int {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return int(sample[0].Value.Uint64())
	}
	runtime.GC()
	before := readHeap()

	stop := make(chan struct{})
	result := make(chan int)
	go func() {
		ticks := time.Tick(time.Millisecond)
		for peak := before; ; peak = max(peak, readHeap()) {
			select {
			case <-ticks:
			case <-stop:
				result <- peak
				return
			}
		}
	}()

	run()
	close(stop)
	return <-result - before
}
