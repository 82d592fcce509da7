package soak_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	memorySamples = 30
	// maxMemoryGrowth limits the peak of a daemon in the last third of the samples, relative to that in the first third.
	maxMemoryGrowth = 1.2
)

// watchMemory samples the resident memory of ovn-northd and of each ovn-controller for a while.
// The returned function waits for the end, and checks that the memory has not grown.
func (c *cluster) watchMemory(t *testing.T, duration time.Duration) (check func()) {
	daemons := map[string]procfs.Proc{"ovn-northd": findDaemon(t, c.lab.Sandbox().Dir(), "northd")}
	for _, h := range c.lab.Hypervisors {
		daemons["ovn-controller of "+h.Name] = findDaemon(t, filepath.Join(c.lab.Dir(), h.Name), "controller")
	}

	megabytes := map[string][]float64{}
	var sampling sync.WaitGroup
	t.Cleanup(sampling.Wait)
	sampling.Go(func() {
		ticks := time.Tick(duration / memorySamples)
		for range memorySamples {
			select {
			case <-ticks:
			case <-t.Context().Done():
				return
			}
			for name, daemon := range daemons {
				stat, err := daemon.Stat()
				assert.NoError(t, err, name)
				megabytes[name] = append(megabytes[name], float64(stat.ResidentMemory())/1e6)
			}
		}
	})

	return func() {
		sampling.Wait()
		for name, samples := range megabytes {
			first := slices.Max(samples[:memorySamples/3])
			last := slices.Max(samples[memorySamples*2/3:])
			t.Logf("%s: %.0f MB at first, and %.0f MB at the end", name, first, last)
			if *realTime { // in the short run, the first third ends before each kind of change has occurred
				assert.LessOrEqual(t, last, first*maxMemoryGrowth, name)
			}
		}
	}
}

// findDaemon returns the process of a daemon, which must use the playbook's allocator.
func findDaemon(t *testing.T, dir, name string) procfs.Proc {
	text, err := os.ReadFile(filepath.Join(dir, name+".pid"))
	require.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	daemon, err := procfs.NewProc(pid)
	require.NoError(t, err)

	mappings, err := daemon.ProcMaps()
	require.NoError(t, err)
	isJemalloc := func(m *procfs.ProcMap) bool { return strings.Contains(m.Pathname, "libjemalloc") }
	require.True(t, slices.ContainsFunc(mappings, isJemalloc), "%s runs without jemalloc; run make setup-full", name)
	return daemon
}
