package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConcurrentCreatesAndPatches(t *testing.T) {
	const writers = 6
	s := startEnvironment(t, envNoNorthd)
	url, _ := startServer(t, s, "--insecure")
	for vpc, access := range map[string]string{"direct": "--nb=" + s.NB(), "served": "--server=" + url} {
		run := func(command string) (output string, exitCode int) {
			var stdout strings.Builder
			a := newApp(nil, &stdout, io.Discard, func(string) string { return "" })
			root := a.newRootCommand()
			root.SetArgs(append(strings.Fields(command), access, "--vpc", vpc))
			exitCode = a.finishCommand(root.ExecuteContext(t.Context()))
			return stdout.String(), exitCode
		}
		runConcurrently := func(format string) []int {
			codes := make([]int, writers)
			var group sync.WaitGroup
			for i := range codes {
				group.Go(func() { _, codes[i] = run(fmt.Sprintf(format, i)) })
			}
			group.Wait()
			return codes
		}
		run("create vpc --set cidrs=10.0.0.0/16")
		run("create tier web --set cidrs=10.0.1.0/24")

		codes := runConcurrently("create attachment vm --set tier=web --set hostname=host-%d")
		require.ElementsMatch(t, append(slices.Repeat([]int{exitConflict}, writers-1), exitOK), codes)
		hostname, _ := run("get attachment vm -o jsonpath={.spec.hostname}")
		require.Equal(t, fmt.Sprintf("host-%d", slices.Index(codes, exitOK)), hostname)

		codes = runConcurrently("patch attachment vm --set metadata.labels.key-%d=x")
		require.Equal(t, slices.Repeat([]int{exitOK}, writers), codes)
		labels, _ := run("get attachment vm -o jsonpath={.metadata.labels.*}")
		require.Len(t, strings.Fields(labels), writers)
	}
}
