// Package examples_test applies every example to an OVN sandbox with the ovn-vpc binary, and runs
// the commands in its README.
package examples_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestExamplesApplyAndConverge(t *testing.T) {
	testflag.FullOnly(t)
	binary := program.Build(t, "..")
	entries, err := os.ReadDir(".")
	require.NoError(t, err)
	numExamples := 0
	for _, e := range entries {
		if !e.IsDir() || e.Name() == "opentofu" { // make test-provider runs that example
			continue
		}
		numExamples++
		t.Run(e.Name(), func(t *testing.T) {
			sandbox := labtest.NewTestSandbox(t, sandbox.Options{VXLAN: true})
			r := runner{t: t, binary: binary, env: append(sandbox.Env(), "PATH="+labtest.WrapPrograms(t, "ovn-trace")+":"+os.Getenv("PATH"))}
			dir := "examples/" + e.Name() + "/"
			_, stderr := r.run(0, "", "validate", "-f", dir)
			require.Empty(t, stderr)
			r.run(2, "", "plan", "-f", dir, "--exit-code")
			r.run(0, "", "apply", "-f", dir, "--wait", "sb")
			r.requireConverged(dir)
			r.applySteps(e.Name(), dir)
			r.runReadmeCommands(e.Name(), dir)
		})
	}
	require.GreaterOrEqual(t, numExamples, 7)
}

// runner runs ovn-vpc against a sandbox, from the repository root.
type runner struct {
	t      *testing.T
	binary string
	env    []string
}

// run runs ovn-vpc, requires the given exit code, and returns the output.
func (r runner) run(wantCode int, stdin string, args ...string) (stdout, stderr string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testflag.Scale(time.Minute))
	defer cancel()
	var out, errOut bytes.Buffer
	cmd := exec.CommandContext(ctx, r.binary, args...)
	cmd.Dir, cmd.Env = "..", append(os.Environ(), r.env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errOut
	err := cmd.Run()
	require.NotNil(r.t, cmd.ProcessState, "%v", err)
	require.Equal(r.t, wantCode, cmd.ProcessState.ExitCode(), "ovn-vpc %v: %v\n%s%s", args, err, &out, &errOut)
	return out.String(), errOut.String()
}

// requireConverged checks that the plans for path and for an export are empty, and that there is no
// drift.
func (r runner) requireConverged(path string) {
	r.t.Helper()
	r.run(0, "", "plan", "-f", path, "--exit-code")
	exported, _ := r.run(0, "", "export")
	r.run(0, exported, "plan", "-f", "-", "--exit-code")
	r.run(0, "", "drift", "--exit-code")
}

// applySteps applies an example's *.step files in order.
func (r runner) applySteps(example, dir string) {
	r.t.Helper()
	files, err := filepath.Glob(filepath.Join(example, "*.step"))
	require.NoError(r.t, err)
	for _, file := range files {
		step := dir + filepath.Base(file)
		r.run(0, "", "validate", "-f", step)
		r.run(2, "", "plan", "-f", step, "--exit-code")
		r.run(0, "", "apply", "-f", step, "--wait", "sb")
		r.requireConverged(step)
	}
	if len(files) > 0 {
		r.run(2, "", "plan", "-f", dir, "--exit-code")
	}
}

// runReadmeCommands runs the indented ovn-vpc commands in an example's README in order.
func (r runner) runReadmeCommands(example, dir string) {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(example, "README.md"))
	require.NoError(r.t, err)
	require.Contains(r.t, string(text), "\n    ovn-vpc validate -f "+dir+"\n")
	require.Contains(r.t, string(text), "\n    ovn-vpc apply -f "+dir)
	for line := range strings.Lines(string(text)) {
		if command, ok := strings.CutPrefix(line, "    ovn-vpc "); ok {
			command, _, _ = strings.Cut(command, "#")
			r.run(0, "", strings.Fields(command)...)
		}
	}
}
