package agent_test

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// The user of the clients that are not root, and the ID that the agent finds for the group ovn-vpc.
const (
	clientUser  = 65534
	socketGroup = 4242
)

// openDatabases lets clientUser connect to the databases of the lab.
func (f *fixture) openDatabases(t *testing.T) {
	t.Helper()
	for _, remote := range []string{f.lab.NB(), f.lab.SB()} {
		socket := strings.TrimPrefix(remote, "unix:")
		require.NoError(t, os.Chown(socket, clientUser, -1))
		for dir := filepath.Dir(socket); strings.HasPrefix(dir, f.lab.Dir()); dir = filepath.Dir(dir) {
			require.NoError(t, os.Chmod(dir, 0o711))
		}
	}
}

// TestAPIOnSocket runs an agent without a certificate, and asks it as several users.
func TestAPIOnSocket(t *testing.T) {
	f := newFixture(t, lab.Options{Hypervisors: 1})
	f.openDatabases(t)
	groups := filepath.Join(f.dir, "group")
	require.NoError(t, os.WriteFile(groups, []byte("ovn-vpc:x:"+strconv.Itoa(socketGroup)+":\n"), 0o600))
	withGroup := []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/group && exec "$@"`, groups}

	var (
		root      = []string{"env", "OVN_VPC_RUNDIR=" + f.runDir(1)}
		otherHost = []string{"env", "OVN_VPC_RUNDIR=" + f.dir}
		user      = slices.Concat(root, []string{"setpriv", "--clear-groups", "--reuid", strconv.Itoa(clientUser), "--regid"})
		member    = slices.Concat(user, []string{strconv.Itoa(socketGroup)})
		stranger  = slices.Concat(user, []string{strconv.Itoa(socketGroup + 1)})
	)
	run := func(client []string, command string) string {
		args := slices.Concat(client, []string{f.binary, "--config", os.DevNull, "--nb", f.lab.NB(), "--sb", f.lab.SB()}, strings.Fields(command))
		out, _ := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput() // the output shows a failure
		return string(out)
	}
	waitForOutput := func(client []string, command, pattern string) {
		t.Helper()
		var out string
		pollUntil(func() bool {
			out = run(client, command)
			return regexp.MustCompile(pattern).MatchString(out)
		})
		require.Regexp(t, pattern, out)
	}
	const healthy = `(?s)ok +datapaths .*ok +agents +1 answering\n`

	vpc := strings.Replace(networkYAML, "mtu: 1400", "mtu: 1400, logDenied: true, logConnections: true", 1)
	f.apply(t, strings.ReplaceAll(vpc, "default-allow", "default-deny")+attachmentYAML("a", "web", "hv1", "plug: {type: tap}"))
	agent := f.startWrappedAgent(t, 1, withGroup)
	f.waitUp(t, "a")

	t.Log("root and the group get answers, and no port is open")
	waitForOutput(root, "doctor", healthy)
	waitForOutput(member, "doctor", healthy)
	waitForOutput(member, "drops shop", "The agents have been recording since")
	waitForOutput(member, "hits shop -o json", `"answered": 1`)
	waitForOutput(member, "connections shop", "The recording is complete since")
	ports, err := f.hypervisor(1).Run(t.Context(), "ss", "--no-header", "--listening", "--tcp")
	require.NoError(t, err)
	require.Empty(t, ports)

	t.Log("other clients learn why they get none, and do not blame the agent")
	waitForOutput(stranger, "drops shop", `"hv1": only root and the group ovn-vpc`)
	waitForOutput(stranger, "doctor", `skipped +agents .*only root and the group ovn-vpc`)
	waitForOutput(otherHost, "drops shop", `"hv1": its agent has no certificate, so it can only be asked on its own host`)
	waitForOutput(otherHost, "doctor", `skipped +agents .*has no certificate`)

	t.Log("a stopped agent is silent, and the next one replaces its socket")
	require.NoError(t, agent.cmd.Process.Signal(syscall.SIGTERM))
	<-agent.done
	waitForOutput(root, "doctor", `the agent on chassis "hv1" does not answer`)
	agent = f.startAgent(t, 1)
	waitForOutput(root, "doctor", healthy)

	t.Log("the other services run if the agent cannot listen")
	agent.kill(t)
	require.NoError(t, os.RemoveAll(f.runDir(1)))
	require.NoError(t, os.WriteFile(f.runDir(1), nil, 0o600))
	agent = f.startAgent(t, 1)
	require.True(t, pollUntil(func() bool { return strings.Contains(agent.log.String(), "cannot serve the API") }))
	f.apply(t, attachmentYAML("b", "web", "hv1", "plug: {type: netns}"))
	f.waitUp(t, "b")
	require.NoError(t, os.Remove(f.runDir(1)))
	require.True(t, pollUntil(func() bool {
		f.ping(t, 1, "b", netip.MustParseAddr("10.10.2.99"), 1)
		return strings.Contains(run(root, "drops shop"), "10.10.2.99")
	}), "no denied packet is listed")

	f.startAgent(t, 1, "--api-listen", "off")
	waitForOutput(root, "drops shop", "its agent has no API")
}
