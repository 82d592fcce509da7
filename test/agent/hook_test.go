package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// writeScript writes an executable shell script and returns its path.
func (f *fixture) writeScript(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(f.dir, name)
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o755))
	return path
}

// readLines returns the lines of a file with spaces replaced by underscores. A missing file has no
// lines.
func readLines(t *testing.T, path string) []string {
	t.Helper()
	data, err := os.ReadFile(path)
	if !os.IsNotExist(err) {
		require.NoError(t, err)
	}
	return strings.Fields(strings.ReplaceAll(strings.TrimSpace(string(data)), " ", "_"))
}

// withHooks returns an attachment on hv1 whose netns plug has the given hook fields.
func withHooks(name, hooks string) string {
	return attachmentYAML(name, "web", "hv1", "plug: {type: netns, "+hooks+"}")
}

// testHookResultsAreRecorded covers hooks that succeed, fail, time out, are not allowed and do not
// exist.
func (f *fixture) testHookResultsAreRecorded(t *testing.T) {
	hookLog := filepath.Join(f.dir, "seen")
	logScript := f.writeScript(t, "note", `echo "$@" >>`+hookLog+"\necho noted; head -c 3000 /dev/zero | tr '\\0' x; echo the end\n")
	fail := f.writeScript(t, "fail", "echo it went wrong >&2\nexit 3\n")
	hang := f.writeScript(t, "hang", "echo waiting\nsleep 600 & echo $! >"+f.dir+"/sleeper\nwait\n")
	start := func() *process {
		return f.startAgent(t, 1, "--allowed-programs", logScript+","+fail+","+hang, "--allowed-programs", f.dir+"/absent", "--hook-timeout", "1s")
	}
	p := start()
	f.apply(t, withHooks("h1", `postCreateExec: [`+logScript+`, up, "${ifname}", "${address}", "${mac}", "$HOME; a b"], `+
		`postDeleteExec: [`+logScript+`, down, "${address}"]`)+
		withHooks("h2", `postCreateExec: [`+fail+`]`)+withHooks("h3", `postCreateExec: [`+hang+`]`)+withHooks("h4", `postCreateExec: [/bin/echo, no]`)+
		withHooks("h5", `postCreateExec: [`+f.dir+`/absent]`))
	result := func(name string) hookResult {
		return parseHookResult(t, f.waitPlugged(t, 1, name).ExternalIDs["ovn-vpc:post-create"])
	}

	iface := f.waitPlugged(t, 1, "h1")
	h := result("h1")
	require.Equal(t, "done", h.State)
	require.Zero(t, *h.Exit)
	require.NotEmpty(t, h.Started)
	require.Len(t, h.Output, 1024)
	require.True(t, strings.HasSuffix(h.Output, "the end\n"), h.Output)
	address := f.firstAddress(t, "h1").String()
	up := "up_" + iface.Name + "_" + address + "_" + iface.ExternalIDs["attached-mac"] + "_$HOME;_a_b"
	require.Equal(t, []string{up}, readLines(t, hookLog))

	h = result("h2")
	require.Equal(t, "failed", h.State)
	require.Equal(t, 3, *h.Exit)
	require.Equal(t, "it went wrong\n", h.Output)
	h = result("h3")
	require.Equal(t, "timeout", h.State)
	require.Equal(t, "waiting\n", h.Output)
	require.GreaterOrEqual(t, h.Seconds, 1.0)
	sleeper := readLines(t, f.dir+"/sleeper")
	require.Len(t, sleeper, 1)
	require.True(t, pollUntil(func() bool { return !isRunning(sleeper[0]) }), "the whole process group is killed")
	require.Equal(t, "refused", result("h4").State)
	h = result("h5")
	require.Equal(t, "failed", h.State)
	require.Contains(t, h.Error, "no such file")

	p.kill(t)
	start()
	f.apply(t, withHooks("h6", `postDeleteExec: [`+logScript+`, down, six]`))
	f.waitPlugged(t, 1, "h6")
	require.Equal(t, []string{up}, readLines(t, hookLog), "once per creation")
	f.apply(t, withHooks("h6", `postCreateExec: [`+logScript+`, late], postDeleteExec: [`+logScript+`, down, six]`))
	require.True(t, pollUntil(func() bool {
		return strings.Contains(f.managedInterfaces(t, 1)["h6"].ExternalIDs["ovn-vpc:plug"], "late")
	}))
	f.deleteAttachments(t, "h1", "h2", "h3", "h4", "h5", "h6")
	for _, name := range []string{"h1", "h2", "h3", "h4", "h5", "h6"} {
		f.waitUnplugged(t, 1, name)
	}
	require.ElementsMatch(t, []string{up, "down_" + address, "down_six"}, readLines(t, hookLog))
}

func isRunning(pid string) bool {
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

// testInterruptedHookIsNotRepeated checks that a hook dies with the agent and does not run again
// after a restart.
func (f *fixture) testInterruptedHookIsNotRepeated(t *testing.T) {
	hang := f.writeScript(t, "hang2", "echo $$ >>"+f.dir+"/hung\nexec sleep 600\n")
	p := f.startAgent(t, 1, "--allowed-programs", hang)
	f.apply(t, attachmentYAML("hk", "web", "hv1", "plug: {type: netns, postCreateExec: ["+hang+"]}"))
	require.True(t, pollUntil(func() bool { return len(readLines(t, f.dir+"/hung")) == 1 }))
	p.kill(t)
	pid := readLines(t, f.dir+"/hung")[0]
	require.True(t, pollUntil(func() bool { return !isRunning(pid) }))
	f.startAgent(t, 1, "--allowed-programs", hang)
	require.Equal(t, "interrupted", parseHookResult(t, f.waitPlugged(t, 1, "hk").ExternalIDs["ovn-vpc:post-create"]).State)
	f.deleteAttachments(t, "hk")
	f.waitUnplugged(t, 1, "hk")
	require.Len(t, readLines(t, f.dir+"/hung"), 1)
}
