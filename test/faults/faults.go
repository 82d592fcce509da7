// Package faults provides helpers for fault injection tests.
package faults

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/audit"
)

// Audit fails the test if a committed state in a database file violates an
// invariant, unless ovn-nbctl caused it. It returns a report for each file, and logs
// a line that `make test-faults` adds up; tried is the number of injected faults.
func Audit(t testing.TB, tried int, files ...string) []*audit.Report {
	t.Helper()
	reports := make([]*audit.Report, len(files))
	states, violations := 0, []string{}
	for i, file := range files {
		r, err := audit.Check(file)
		require.NoError(t, err)
		reports[i] = r
		states += r.States
		for _, v := range r.Violations {
			violations = append(violations, fmt.Sprintf("%s: %s", file, v))
		}
	}
	t.Logf("faults: %d tried, %d states checked, %d violations", tried, states, len(violations))
	const maxReported = 20
	require.Zero(t, len(violations), "%s", strings.Join(violations[:min(maxReported, len(violations))], "\n"))
	return reports
}

// IsRetryable reports whether a failed client call may succeed later or on another server.
func IsRetryable(err error) bool {
	var invalid *api.InvalidError
	var notFound *api.NotFoundError
	var httpErr *client.Error
	switch {
	case errors.As(err, &invalid), errors.As(err, &notFound):
		return false
	case errors.As(err, &httpErr):
		return httpErr.Status == http.StatusServiceUnavailable || httpErr.Status == http.StatusGatewayTimeout
	}
	return true // a conflict or a network error
}
