// Package faults audits the database logs at the end of a fault injection test.
package faults

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/audit"
)

// Audit fails the test if a committed state in a database file violates an
// invariant, unless ovn-nbctl caused it. It returns a report for each file, and logs
// a line that `make test-faults` adds up; tried is the number of injected faults.
func Audit(t testing.TB, tried int, files ...string) []*audit.Report {
	t.Helper()
	reports := make([]*audit.Report, len(files))
	states, found := 0, []string{}
	for i, file := range files {
		r, err := audit.Check(file)
		require.NoError(t, err)
		reports[i] = r
		states += r.States
		for _, v := range r.Violations {
			found = append(found, fmt.Sprintf("%s: %s", file, v))
		}
	}
	t.Logf("faults: %d tried, %d states checked, %d violations", tried, states, len(found))
	const most = 20
	require.Zero(t, len(found), "%s", strings.Join(found[:min(most, len(found))], "\n"))
	return reports
}
