package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The directory of a script in testdata/script selects the environment that it runs in.
const (
	envNoDatabase = "no-database"
	envNoNorthd   = "no-northd" // databases only
	envSandbox    = "sandbox"   // databases and ovn-northd
	envHostOVN    = "host-ovn"  // like envSandbox, but always with the host's OVN, whose tools the script runs
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"ovn-vpc": Main, "http": httpMain})
}

// TestScript runs the scripts in testdata/script. In addition to testscript's built-in commands and
// the program "http" (see httpMain), they can use:
//
//	exits CODE PROGRAM...  run a program and check its exit code
//	eventually PROGRAM...  retry a program until it succeeds
//	nbctl ...              run ovn-nbctl on the script's database
//	sbctl ...              run ovn-sbctl on the script's database
//	agent VARIABLE FILE    serve a file as an agent (see newAgentCmd), and set VARIABLE to its URL
//	stop-northd            stop the script's ovn-northd
//	entry VARIABLE REGEXP  set VARIABLE to the UUID of the store entry with a matching key
//	unresponsive SOCKET    listen on a Unix socket and never respond
//	connected SOCKET       wait until a client connects to an unresponsive socket
//	freeport VARIABLE      set VARIABLE to an unused TCP port
func TestScript(t *testing.T) {
	for _, file := range listScripts(t) {
		t.Run(scriptName(file), func(t *testing.T) {
			t.Parallel()
			runScript(t, file, startEnvironment(t, scriptEnvironment(file)))
		})
	}
}

func listScripts(t *testing.T) []string {
	files, err := filepath.Glob("testdata/script/*/*.txtar")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	return files
}

func scriptName(file string) string {
	return strings.TrimSuffix(strings.TrimPrefix(file, "testdata/script/"), ".txtar")
}

func scriptEnvironment(file string) string { return filepath.Base(filepath.Dir(file)) }

// startEnvironment starts a new sandbox for one script. It returns nil for envNoDatabase.
func startEnvironment(t *testing.T, environment string) *sandbox.Sandbox {
	switch environment {
	case envNoDatabase:
		return nil
	case envSandbox, envNoNorthd:
		return labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: environment == envNoNorthd})
	case envHostOVN:
		testflag.SkipIfShort(t, "needs OVN")
		testflag.FullOnly(t) // ovn-trace is slow
		s, err := sandbox.Up(t.Context(), sandbox.Options{Dir: labtest.TempDir(t)})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Purge(context.Background())) })
		return s
	}
	t.Fatalf("unknown script environment %q", environment)
	return nil
}

// runScript runs one script with additional environment variables. s may be nil.
func runScript(t *testing.T, file string, s *sandbox.Sandbox, vars ...string) {
	examples, err := filepath.Abs("../../../examples")
	require.NoError(t, err)
	vars = append(vars, "EXAMPLES="+examples, "BOX="+filepath.Join(labtest.TempDir(t), "box"), "HOME="+t.TempDir())
	vars = append(vars, "OVN_VPC_CONFIG="+os.DevNull)
	sockets := unresponsiveSockets{}
	commands := map[string]func(*testscript.TestScript, bool, []string){
		"exits": cmdExits, "terminal": cmdTerminal, "eventually": cmdEventually, "mask-identity": cmdMaskIdentity,
		"unresponsive": sockets.cmdListen, "connected": sockets.cmdAwaitClient, "freeport": cmdFreePort,
	}
	if s != nil {
		vars = append(vars, s.Env()...)
		vars = append(vars, "NB="+s.NB(), "SB="+s.SB())
		commands["nbctl"], commands["entry"] = newNbctlCmd(s), newEntryCmd(s)
		commands["sbctl"] = newCtlCmd(s, "ovn-sbctl", s.SB())
		commands["agent"] = newAgentCmd(t, s)
		commands["stop-northd"] = func(ts *testscript.TestScript, _ bool, _ []string) { ts.Check(s.Stop(t.Context(), "northd")) }
	}
	testscript.Run(t, testscript.Params{
		Files: []string{file}, Cmds: commands, UpdateScripts: testflag.Update(), RequireExplicitExec: true, RequireUniqueNames: true,
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, vars...)
			return nil
		},
		Condition: func(name string) (bool, error) {
			if name != "server" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return slices.ContainsFunc(vars, func(v string) bool { return strings.HasPrefix(v, "OVN_VPC_SERVER=") }), nil
		},
	})
}

// cmdMaskIdentity replaces the creation times and the versions in stdout, because they differ between runs.
func cmdMaskIdentity(ts *testscript.TestScript, _ bool, _ []string) {
	masked := regexp.MustCompile(`(creationTimestamp"?: "?)[^"\n]+`).ReplaceAllString(ts.ReadFile("stdout"), "${1}2026-01-31T12:00:00Z")
	masked = regexp.MustCompile(`(version"?: )"?[0-9a-f]{16}"?`).ReplaceAllString(masked, `${1}"5d41402abc4b2a76"`)
	_, err := io.WriteString(ts.Stdout(), masked)
	ts.Check(err)
}

// cmdTerminal runs a shell command whose standard input is a terminal, and requires an exit code. The text on that
// terminal becomes stderr. It replaces testscript's ttyout, which loses the end of the text on a busy host.
func cmdTerminal(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: terminal CODE COMMAND")
	}
	const onTerminal = `script --quiet --return --echo never --command "{ $0; } >&3 2>/dev/null" /dev/null 3>&1 >&2`
	cmdExits(ts, neg, []string{args[0], "sh", "-c", onTerminal, args[1]})
}

func cmdExits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			ts.Fatalf("%v", err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("%s exited with %d, want %d", strings.Join(args[1:], " "), got, want)
	}
}

func cmdEventually(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: eventually PROGRAM...")
	}
	var err error
	for deadline := time.Now().Add(testflag.Scale(time.Minute)); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if err = ts.Exec(args[0], args[1:]...); err == nil {
			return
		}
	}
	ts.Fatalf("%s did not succeed in time: %v", strings.Join(args, " "), err)
}

func newNbctlCmd(s *sandbox.Sandbox) func(*testscript.TestScript, bool, []string) {
	return newCtlCmd(s, "ovn-nbctl", s.NB())
}

func newCtlCmd(s *sandbox.Sandbox, program, remote string) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		argv, err := s.Binaries().Argv(program, append([]string{"--db=" + remote}, args...)...)
		ts.Check(err)
		if err := ts.Exec(argv[0], argv[1:]...); (err != nil) != neg {
			ts.Fatalf("%s %s: %v", program, strings.Join(args, " "), err)
		}
	}
}

// newEntryCmd returns the "entry" command, which is needed because ovn-nbctl cannot address the
// store's rows by name.
func newEntryCmd(s *sandbox.Sandbox) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 {
			ts.Fatalf("usage: entry VARIABLE REGEXP")
		}
		newNbctlCmd(s)(ts, false, []string{"--bare", "--columns=_uuid,name", "list", store.Table})
		match := regexp.MustCompile(`(\S+)\novn-vpc/default/` + args[1] + `\n`).FindStringSubmatch(ts.ReadFile("stdout"))
		if match == nil {
			ts.Fatalf("no entry matches %s", args[1])
		}
		ts.Setenv(args[0], match[1])
	}
}

// unresponsiveSockets holds, by socket path, connections that were accepted but are never served.
type unresponsiveSockets map[string]chan net.Conn

func (s unresponsiveSockets) cmdListen(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: unresponsive SOCKET")
	}
	listener, err := net.Listen("unix", args[0])
	ts.Check(err)
	accepted := make(chan net.Conn, 100)
	s[args[0]] = accepted
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return // closed
			}
			accepted <- conn // kept open
		}
	}()
	ts.Defer(func() { ts.Check(listener.Close()) })
}

func (s unresponsiveSockets) cmdAwaitClient(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: connected SOCKET")
	}
	select {
	case conn := <-s[args[0]]:
		ts.Defer(func() { ts.Check(conn.Close()) })
	case <-time.After(testflag.Scale(10 * time.Second)):
		ts.Fatalf("no client connected to %s", args[0])
	}
}
