package plug

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestExpandHookArgs(t *testing.T) {
	cfg := newTestConfig()
	require.Equal(t, []string{"vp0", "a=10.10.1.5,10.10.1.5", "0a:58:0a:0a:01:05", "$ifname ${x}", "a b"},
		expandHookArgs([]string{"${ifname}", "a=${address},${address}", "${mac}", "$ifname ${x}", "a b"}, cfg, "vp0"))
	require.Equal(t, []string{"${mac}"}, expandHookArgs([]string{"${ifname}"}, cfg, "${mac}"), "substituted values must not be expanded again")
}

func TestHookRunnerReportsResult(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "program")
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\necho \"$# $PWD $HOME\"; env | sort\nprintf '\\000\\377'\nexit $1\n"), 0o755))
	h := hookRunner{allowed: []string{program}, timeout: time.Minute, now: time.Now}
	e := h.run(t.Context(), []string{program, "0"}, newTestConfig(), "vp0")
	require.Equal(t, HookDone, e.State, e)
	require.True(t, strings.HasPrefix(e.Output, "1 / \nLC_ALL="), e.Output)
	require.Equal(t, e, parseExecution(e.String()), "binary output must survive a round trip")
	require.NotContains(t, e.String(), "\x00")
	require.Equal(t, 7, *h.run(t.Context(), []string{program, "7"}, newTestConfig(), "vp0").Exit)
	require.Equal(t, hookNotAllowed, h.run(t.Context(), []string{program + "x"}, newTestConfig(), "vp0").State)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, hookInterrupted, h.run(canceled, []string{program, "0"}, newTestConfig(), "vp0").State)
	require.Empty(t, parseExecution("no JSON").State)
}

func TestTailBufferKeepsLastBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		out, all := &tailBuffer{}, ""
		for _, part := range rapid.SliceOf(rapid.StringMatching(`[a-z]{0,700}`)).Draw(t, "parts") {
			n, err := out.Write([]byte(part))
			require.NoError(t, err)
			require.Equal(t, len(part), n)
			all += part
		}
		require.Equal(t, all[max(0, len(all)-maxHookOutput):], out.String())
	})
}

func TestTailBufferKeepsWholeCharacters(t *testing.T) {
	out := &tailBuffer{}
	_, err := out.Write([]byte(strings.Repeat("ж", maxHookOutput) + "!"))
	require.NoError(t, err)
	require.Regexp(t, "^ж+!$", out.String())
}
