// Package testall_test tests hack/test-all.sh, in a repository whose make targets only log their calls.
package testall_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// makefile has allStages and some real names. The stage "second" also runs the shell command in $ACTION.
const makefile = `
first second third lint docs-site test-sid:
	@echo $@ $(LONG) $(SEED) >>bin/calls
	@if [ $@ = second ]; then eval "$$ACTION"; fi
`

var allStages = []string{"first", "second", "third"}

type repository struct {
	t   *testing.T
	dir string
	// stages are the arguments of the script.
	stages []string
}

func newRepository(t *testing.T) *repository {
	testflag.SkipIfShort(t, "needs bash, git and make")
	testflag.FullOnly(t)
	r := &repository{t: t, dir: t.TempDir(), stages: allStages}
	script, err := os.ReadFile("../../hack/test-all.sh")
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(filepath.Join(r.dir, "hack"), 0o700))
	r.write("hack/test-all.sh", string(script))
	r.write("Makefile", makefile)
	r.write(".gitignore", "/bin/\n")
	r.write("tracked", "original")
	r.git("init")
	r.git("add", ".")
	r.git("commit", "--message=first")
	return r
}

func (r *repository) write(name, text string) {
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
}

// command returns a command that inherits neither the user's git settings nor those of an outer make.
func (r *repository) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.t.Context(), name, args...)
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	return cmd
}

func (r *repository) git(args ...string) string {
	identity := []string{"-c", "user.name=test", "-c", "user.email=test@example.com"}
	out, err := r.command("git", append(identity, args...)...).CombinedOutput()
	require.NoError(r.t, err, "%s", out)
	return strings.TrimSpace(string(out))
}

// run is the outcome of one call of the script.
type run struct {
	passed bool
	output string
	stages []string // the stages that it started
	seed   string   // the seed that they received
}

// runAll runs all stages, with additional environment variables.
func (r *repository) runAll(env ...string) run {
	require.NoError(r.t, os.MkdirAll(filepath.Join(r.dir, "bin"), 0o700))
	r.write("bin/calls", "")
	// A test that runs in the background would pass on its ignored signals.
	cmd := r.command("env", append([]string{"--default-signal", "bash", "hack/test-all.sh"}, r.stages...)...)
	cmd.Env = append(cmd.Env, env...)
	// With its own process group, "kill 0" in a stage acts like Ctrl-C in a terminal.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.CombinedOutput()
	result := run{passed: err == nil, output: string(out)}

	calls, err := os.ReadFile(filepath.Join(r.dir, "bin/calls"))
	require.NoError(r.t, err)
	for call := range strings.Lines(string(calls)) {
		fields := strings.Fields(call)
		require.Len(r.t, fields, 3)
		require.Equal(r.t, "1", fields[1], "LONG")
		result.stages = append(result.stages, fields[0])
		result.seed = fields[2]
	}
	return result
}

func TestInterruptedRunPrintsSummaryAndResumes(t *testing.T) {
	for _, signal := range []string{"INT", "TERM", "HUP"} {
		t.Run(signal, func(t *testing.T) {
			r := newRepository(t)
			interrupted := r.runAll("ACTION=kill -" + signal + " 0")
			require.False(t, interrupted.passed)
			require.Equal(t, []string{"first", "second"}, interrupted.stages)
			require.Contains(t, interrupted.output, r.git("rev-parse", "--short=12", "HEAD")+" with seed "+interrupted.seed)
			require.Regexp(t, `PASS .* make first .*\nUNFINISHED .* make second .*\nNOT RUN .* make third `, interrupted.output)

			resumed := r.runAll()
			require.True(t, resumed.passed, resumed.output)
			require.Equal(t, []string{"second", "third"}, resumed.stages)
			require.Regexp(t, `PASS .* make first .*\nPASS .* make second .*\nPASS .* make third `, resumed.output)
		})
	}
}

func TestKilledRunResumes(t *testing.T) {
	r := newRepository(t)
	r.runAll("ACTION=kill -KILL 0")
	resumed := r.runAll()
	require.Equal(t, []string{"second", "third"}, resumed.stages)
}

func TestOnlyFailedStageIsRepeated(t *testing.T) {
	r := newRepository(t)
	failed := r.runAll("ACTION=false")
	require.False(t, failed.passed)
	require.Equal(t, allStages, failed.stages)
	require.Regexp(t, `FAIL .* make second LONG=1 SEED=`+failed.seed, failed.output)

	repeated := r.runAll()
	require.True(t, repeated.passed, repeated.output)
	require.Equal(t, []string{"second"}, repeated.stages)

	complete := r.runAll()
	require.True(t, complete.passed, complete.output)
	require.Empty(t, complete.stages)
}

func TestEachSeedHasItsOwnResults(t *testing.T) {
	r := newRepository(t)
	require.Equal(t, "7", r.runAll("SEED=7").seed)
	require.Equal(t, allStages, r.runAll("SEED=8", "ACTION=false").stages)
	require.Empty(t, r.runAll("SEED=7").stages)

	byDefault := r.runAll()
	require.Equal(t, allStages, byDefault.stages)
	require.Equal(t, "1", byDefault.seed)

	require.Equal(t, []string{"second"}, r.runAll("SEED=8").stages)
}

func TestChangeStartsNewRun(t *testing.T) {
	r := newRepository(t)
	for _, change := range []struct {
		name  string
		apply func()
	}{
		{"commit", func() {
			r.write("tracked", "committed")
			r.git("commit", "--all", "--message=second")
		}},
		{"edit", func() { r.write("tracked", "edited") }},
		{"second edit", func() { r.write("tracked", "edited again") }},
		{"untracked file", func() { r.write("untracked", "original") }},
		{"edit of an untracked file", func() { r.write("untracked", "edited") }},
		{"deleted file", func() { require.NoError(t, os.Remove(filepath.Join(r.dir, "tracked"))) }},
		{"deleted results", func() { require.NoError(t, os.Remove(filepath.Join(r.dir, "bin/test-all.results"))) }},
	} {
		r.runAll()
		change.apply()
		after := r.runAll()
		require.Equal(t, allStages, after.stages, change.name)
		require.Equal(t, "1", after.seed, change.name)
		require.Empty(t, r.runAll().stages, change.name)
	}
}

func TestDocumentationRepeatsOnlyTheStagesThatReadIt(t *testing.T) {
	r := newRepository(t)
	r.stages = []string{"lint", "docs-site", "test-sid"}
	require.NoError(t, os.MkdirAll(filepath.Join(r.dir, "docs/how-to"), 0o700))
	require.NoError(t, os.MkdirAll(filepath.Join(r.dir, "examples"), 0o700))
	require.NoError(t, os.MkdirAll(filepath.Join(r.dir, "test"), 0o700))
	r.runAll()
	for page, want := range map[string][]string{
		"README.md":              {"docs-site"},
		"test/README.md":         {"docs-site"},
		"docs/how-to/dns.md":     {"docs-site"},
		"docs/how-to/upgrade.md": {"docs-site", "test-sid"},
	} {
		r.write(page, "new")
		r.git("add", ".")
		r.git("commit", "--message=docs")
		after := r.runAll()
		require.True(t, after.passed, after.output)
		require.Equal(t, want, after.stages, page)
	}
	r.write("examples/README.md", "new")
	require.Equal(t, r.stages, r.runAll().stages)
}

func TestStageDoesNotCountIfSourceChanges(t *testing.T) {
	r := newRepository(t)
	edited := r.runAll("ACTION=echo edited >tracked")
	require.False(t, edited.passed)
	require.Regexp(t, `PASS .* make first .*\nSTALE .* make second .*\nSTALE .* make third `, edited.output)

	r.git("checkout", "tracked")
	require.Equal(t, []string{"second", "third"}, r.runAll().stages)
}
