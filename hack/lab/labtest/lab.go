package labtest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// KernelDatapath reports whether test labs use the kernel datapath.
// `make test-kernel` selects it by setting OVN_VPC_TEST_DATAPATH=kernel.
func KernelDatapath() bool { return os.Getenv("OVN_VPC_TEST_DATAPATH") == "kernel" }

// NewTestLab removes orphaned labs and starts a new lab, which is stopped when the test finishes.
// o.Root defaults to Root(). The test fails if the lab leaks a namespace or its temporary
// directory, or if one of its servers or agents has recovered from a panic.
func NewTestLab(t testing.TB, o lab.Options) *lab.Lab {
	t.Helper()
	testflag.SkipIfShort(t, "needs OVN and root")
	require.NoError(t, lab.Sweep(t.Context()))
	if o.Root == "" {
		o.Root = Root()
	}
	o.KernelDatapath = o.KernelDatapath || KernelDatapath()
	l, err := lab.Up(t.Context(), o)
	require.NoError(t, err)
	dir := l.Dir()
	t.Cleanup(func() {
		// t.Context is canceled before cleanup functions run.
		ctx, cancel := context.WithTimeout(context.Background(), testflag.Scale(time.Minute))
		defer cancel()
		if t.Failed() {
			logAborts(t, dir)
		}
		for _, path := range l.ListServiceLogs() {
			panictest.CheckFile(t, path)
		}
		require.NoError(t, l.Down(ctx))
		leaked, err := filepath.Glob(filepath.Join("/run/netns", filepath.Base(dir)+"-*"))
		require.NoError(t, err)
		require.Empty(t, leaked)
		if o.Dir == "" {
			require.NoDirExists(t, dir)
		}
	})
	return l
}

// logAborts logs the last words of each daemon that has aborted. The test itself sees only lost packets.
func logAborts(t testing.TB, dir string) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*", "*.log")) // the pattern is valid
	for _, path := range paths {
		log, _ := os.ReadFile(path) // the test has already failed
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "|EMER|") {
				t.Logf("%s: %s", path, line)
			}
		}
	}
}
