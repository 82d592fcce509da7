// Package bench measures ovn-vpc against the targets in docs/design/performance.md.
// Run it with `make bench`. A missed target is reported but does not fail.
package bench

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var scaleFlag = flag.Float64("scale", 1, "factor for sizes and repetitions; the targets apply to 1")

func scale(n int) int { return max(1, int(float64(n)**scaleFlag)) }

// BenchmarkTargets ignores b.N, so it needs -benchtime 1x.
func BenchmarkTargets(b *testing.B) {
	s := &suite{path: program.Build(b, "../..")}
	machine := describeMachine(b)
	b.Run("propagation", s.measurePropagation)
	b.Run("floatingip", s.measureFloatingIP)
	b.Run("flows", s.measureFlows)
	b.Run("hypervisor", s.measureHypervisor)
	b.Run("failover", s.measureFailover)
	b.Run("observe", s.measureObserve)
	b.Run("churn", s.measureChurn)
	b.Run("apply", s.measureFirstApply)
	b.Run("attach", s.measureAttach)
	b.Run("requests", s.measureRequests)
	b.Run("tenants", s.measureTenants)
	b.Run("reach", s.measureReach)
	b.Run("growth", s.measureGrowth)
	b.Run("start", s.measureStart)
	b.Run("cloud", s.measureCloud)
	b.Run("company", s.measureCompany)
	b.Run("cluster", s.measureCluster)
	if len(s.rows) > 0 {
		s.tables = append(s.tables, append(table{{"case", "measured", "baseline", "ratio", "target", "result"}}, s.rows...))
	}
	require.NotEmpty(b, s.tables, "no results; docs/design/performance.md lists the cases")

	fmt.Printf("\n%s\n", machine)
	for _, t := range s.tables {
		t.print(b)
	}
}

// table is a header followed by rows.
type table [][]string

// print writes the table as Markdown, after an empty line.
func (t table) print(b *testing.B) {
	fmt.Println()
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 1, ' ', 0)
	separator := slices.Repeat([]string{"---"}, len(t[0]))
	for _, row := range slices.Concat(t[:1], table{separator}, t[1:]) {
		fmt.Fprintf(out, "| %s\t|\n", strings.Join(row, "\t| "))
	}
	require.NoError(b, out.Flush())
}

func describeMachine(b *testing.B) string {
	binaries, err := sandbox.FindBinaries(labtest.Root(), "ovn-northd")
	require.NoError(b, err)
	version, err := binaries.Run(b.Context(), "ovn-northd", "--version")
	require.NoError(b, err)
	load, err := os.ReadFile("/proc/loadavg")
	require.NoError(b, err)
	return fmt.Sprintf("OVN %s, %s, %d CPUs, load %s at the start, scale %g",
		strings.Fields(version)[1], runtime.Version(), runtime.NumCPU(), strings.Fields(string(load))[0], *scaleFlag)
}

// suite collects the results.
type suite struct {
	path   string     // path of the ovn-vpc binary
	rows   [][]string // of the table that all cases share
	tables []table    // of single cases
}

func (s *suite) addRow(name, measured, baseline string, ratio float64, target string, met bool) {
	s.rows = append(s.rows, []string{name, measured, baseline, fmt.Sprintf("%.2f", ratio), target, formatResult(met)})
}

func formatResult(met bool) string {
	if met {
		return "met"
	}
	return "missed"
}

// addComparison adds a measurement that has no target.
func (s *suite) addComparison(name, measured, baseline string, ratio float64) {
	s.rows = append(s.rows, []string{name, measured, baseline, fmt.Sprintf("%.2f", ratio), "-", "-"})
}

// addMedians compares two medians without a target.
func (s *suite) addMedians(name string, measured, baseline samples) {
	s.addComparison(name, measured.String(), baseline.String(), measured.median()/baseline.median())
}

// addTimes compares the ratio of two medians with a target.
func (s *suite) addTimes(name string, measured, baseline samples, maxRatio float64) {
	ratio := measured.median() / baseline.median()
	s.addRow(name, measured.String(), baseline.String(), ratio, fmt.Sprintf("<= %g x", maxRatio), ratio <= maxRatio)
}

// addSize compares a value with an absolute limit.
func (s *suite) addSize(name string, value, limit float64, unit string) {
	s.addRow(name, fmt.Sprintf("%.1f %s", value, unit), "-", value/limit, fmt.Sprintf("<= %g %s", limit, unit), value <= limit)
}

// samples are durations in seconds.
type samples []float64

func (s *samples) measure(fn func()) {
	start := time.Now()
	fn()
	*s = append(*s, time.Since(start).Seconds())
}

func (s samples) median() float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }

func (s samples) p99() float64 { return slices.Sorted(slices.Values(s))[(len(s)*99-1)/100] }

func (s samples) String() string { return formatSeconds(s.median()) }

func formatMB(megabytes float64) string { return fmt.Sprintf("%.0f MB", megabytes) }

func formatSeconds(seconds float64) string {
	switch {
	case seconds < 0.01:
		return fmt.Sprintf("%.2f ms", seconds*1000)
	case seconds < 1:
		return fmt.Sprintf("%.1f ms", seconds*1000)
	}
	return fmt.Sprintf("%.1f s", seconds)
}
