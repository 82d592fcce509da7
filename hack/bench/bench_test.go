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
	"github.com/ovn-vpc/ovn-vpc/test/program"
	_ "github.com/ovn-vpc/ovn-vpc/test/testflag"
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
	b.Run("churn", s.measureChurn)
	b.Run("apply", s.measureFirstApply)
	b.Run("attach", s.measureAttach)
	b.Run("tenants", s.measureTenants)
	b.Run("reach", s.measureReach)
	b.Run("start", s.measureStart)
	b.Run("memory", s.measureMemory)
	require.NotEmpty(b, s.rows, "no results; docs/design/performance.md lists the cases")

	fmt.Printf("\n%s\n\n", machine)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 1, ' ', 0)
	header := [][]string{{"case", "measured", "baseline", "ratio", "target", "result"}, slices.Repeat([]string{"---"}, 6)}
	for _, row := range append(header, s.rows...) {
		fmt.Fprintf(table, "| %s\t|\n", strings.Join(row, "\t| "))
	}
	require.NoError(b, table.Flush())
}

func describeMachine(b *testing.B) string {
	binaries, err := sandbox.FindBinaries(labtest.Root(), labtest.TempDir(b), "ovn-northd")
	require.NoError(b, err)
	version, err := binaries.Run(b.Context(), "ovn-northd", "--version")
	require.NoError(b, err)
	load, err := os.ReadFile("/proc/loadavg")
	require.NoError(b, err)
	return fmt.Sprintf("OVN %s, %s, %d CPUs, load %s at the start, scale %g",
		strings.Fields(version)[1], runtime.Version(), runtime.NumCPU(), strings.Fields(string(load))[0], *scaleFlag)
}

// suite collects the rows of the table.
type suite struct {
	path string // path of the ovn-vpc binary
	rows [][]string
}

func (s *suite) addRow(name, measured, baseline string, ratio float64, target string, met bool) {
	result := "missed"
	if met {
		result = "met"
	}
	s.rows = append(s.rows, []string{name, measured, baseline, fmt.Sprintf("%.2f", ratio), target, result})
}

// addTimes compares two medians.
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

func formatSeconds(seconds float64) string {
	if seconds < 1 {
		return fmt.Sprintf("%.2f ms", seconds*1000)
	}
	return fmt.Sprintf("%.2f s", seconds)
}
