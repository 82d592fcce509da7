package demo_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/compose"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The Compose lab's guests depend on their attachments, so no example may replace those.
func TestExamplesLeaveDemoVPCAlone(t *testing.T) {
	load := func(path string) *model.Set {
		inputs, diags := manifest.ReadPaths([]string{filepath.Join(repoRoot, path)}, nil)
		require.Empty(t, diags)
		set, diags := manifest.Load(inputs...)
		require.Empty(t, diags)
		return set
	}
	require.NotContains(t, load("examples").VPCs(), load("hack/demo/vpc.yaml").VPCs()[0])
}

// runScript runs shell commands from the documentation in dir, and returns their standard output.
func runScript(ctx context.Context, dir, script string) (string, error) {
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", strings.ReplaceAll(script, "hack/lab.sh", `"$ROOT/hack/lab.sh"`))
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = dir, os.Stderr, time.Second
	cmd.Env = append(os.Environ(), "ROOT="+root, "PATH="+filepath.Join(root, "bin")+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	return string(out), err
}

// requireDocumentedOutput runs each sh block of a page that is followed by a text block. The output
// must end with that text.
func requireDocumentedOutput(t *testing.T, page string) {
	dir := t.TempDir()
	for _, file := range regexp.MustCompile("```yaml\n# (.*\\.yaml)\n([^`]*)```").FindAllStringSubmatch(page, -1) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file[1]), []byte(file[2]), 0o644))
	}
	blocks := regexp.MustCompile("```sh\n([^`]*)```\n\n```text\n([^`]*)```").FindAllStringSubmatch(page, -1)
	require.NotEmpty(t, blocks)
	for _, block := range blocks {
		out, err := runScript(t.Context(), dir, useLab+block[1])
		require.NoError(t, err, "%s%s", block[1], out)
		require.Regexp(t, regexp.QuoteMeta(normalizeOutput(block[2]))+"$", normalizeOutput(out), block[1])
	}
}

// normalizeOutput replaces the values that differ between runs.
func normalizeOutput(output string) string {
	for _, varying := range []struct{ pattern, replacement string }{
		{`from (www|api)-\d`, "from $1-N"}, // a load balancer may select either backend
		{`20\d\d-\d\d-\d\dT[\d:]+Z`, "TIME"},
		{`\d\w* ago`, "AGE"},
		{`(\.\d+):\d{5}\b`, "$1:PORT"}, // of a client
		{` +`, " "},                    // the width of a column depends on these values
	} {
		output = regexp.MustCompile(varying.pattern).ReplaceAllString(output, varying.replacement)
	}
	return output
}

// useLab points ovn-vpc at the lab's server.
const useLab = `eval "$(hack/lab.sh env)"; `

func readPage(t *testing.T, name string) string {
	page, err := os.ReadFile(filepath.Join(repoRoot, "docs", name))
	require.NoError(t, err)
	return string(page)
}

func testTutorialEndsInCurl(t *testing.T) {
	t.Cleanup(func() {
		_, err := runScript(context.WithoutCancel(t.Context()), ".", useLab+"ovn-vpc delete vpc lab-test --cascade --wait hv")
		assert.NoError(t, err)
	})
	// Another name and address keep the test away from a VPC that the user has created.
	requireDocumentedOutput(t, strings.NewReplacer("shop", "lab-test", "203.0.113.80", "203.0.113.81").Replace(readPage(t, "tutorial.md")))
}

func testLeastPrivilegeGuide(t *testing.T) {
	testflag.LongOnly(t) // The demo's first scenario takes the same steps.
	t.Cleanup(func() {
		_, err := runScript(context.WithoutCancel(t.Context()), ".", useLab+"ovn-vpc delete vpc lab-test --cascade --wait hv")
		assert.NoError(t, err)
	})
	// A reader needs time to type the next command, and so sees the agents' latest records.
	const list = "ovn-vpc connections blog\n"
	const waitForRows = "until ovn-vpc connections blog | grep -c -e established -e failed | grep -qx 4; do sleep 0.1; done\n"
	page := strings.Replace(readPage(t, "how-to/least-privilege.md"), list, waitForRows+list, 1)
	page = strings.ReplaceAll(page, "```sh\n", "```sh\nexec 2>&1\n")
	// Another name and address keep the test away from a VPC that the user has created.
	requireDocumentedOutput(t, strings.NewReplacer("blog", "lab-test", "203.0.113.90", "203.0.113.91").Replace(page))
}

func testDoctorPasses(t *testing.T) {
	// A new lab needs a moment until its agents have reported.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := runScript(t.Context(), ".", useLab+"ovn-vpc doctor")
		require.NoError(c, err, out)
	}, recoveryTimeout, time.Second)
}

func testInternetHasNoRouteOut(t *testing.T) {
	routes, err := runScript(t.Context(), ".", "hack/lab.sh exec internet ip route")
	require.NoError(t, err)
	require.Regexp(t, `^203\.0\.113\.0/24 dev br-ex .*\n$`, routes)
}

// Guests could not call out if the router had another MAC after a restart.
func testInternetKeepsItsMAC(t *testing.T) {
	// The router answers once its entrypoint has set up the bridge.
	const readMAC = "hack/lab.sh exec internet sh -c 'curl -fsS -o /dev/null http://203.0.113.1 && cat /sys/class/net/br-ex/address'"
	before, err := runScript(t.Context(), ".", readMAC)
	require.NoError(t, err)

	l, err := compose.Open(t.Context(), repoRoot)
	require.NoError(t, err)
	require.NoError(t, l.Close()) // The restart would break the RPC connection to the container.
	_, err = l.Compose(t.Context(), "restart", "internet")
	require.NoError(t, err)

	var after string
	require.Eventually(t, func() bool {
		after, err = runScript(t.Context(), ".", readMAC)
		return err == nil
	}, recoveryTimeout, 100*time.Millisecond)
	require.Equal(t, before, after)
}

// tcpdump gives its file to the user tcpdump, for which the containers need capabilities.
func testTcpdumpWritesFile(t *testing.T) {
	// The second capture overwrites a file that root no longer owns.
	const capture = `
		ping -i 0.1 127.0.0.1 >/dev/null &
		trap "kill $!; rm -f /run/lab-test.pcap" EXIT
		tcpdump -ni lo -c 1 -w /run/lab-test.pcap icmp
		tcpdump -ni lo -c 1 -w /run/lab-test.pcap icmp
		tcpdump -nr /run/lab-test.pcap`

	for _, host := range []string{"hv1", "hv1/www-1", "internet"} {
		packets, err := runScript(t.Context(), ".", "hack/lab.sh exec "+host+" sh -ec '"+capture+"'")
		require.NoError(t, err, host)
		require.Contains(t, packets, "ICMP echo", host)
	}
}
