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

// hostScript runs a command in a private /run, which has the program, the agent's directory and the databases at their default paths.
const hostScript = `
mount -t tmpfs tmpfs /run
mkdir /run/ovn /run/ovn-vpc
touch /run/program /run/ovn/ovnnb_db.sock /run/ovn/ovnsb_db.sock
mount --bind "$PROGRAM" /run/program
mount --bind "$NB" /run/ovn/ovnnb_db.sock
mount --bind "$SB" /run/ovn/ovnsb_db.sock
[ ! -d "$AGENT_DIR" ] || mount --bind "$AGENT_DIR" /run/ovn-vpc
exec "$@"`

// TestAPIOnSocket runs an agent without a certificate, and asks it as several users, without any flag.
func TestAPIOnSocket(t *testing.T) {
	f := newFixture(t, lab.Options{Hypervisors: 1})
	nb := strings.TrimPrefix(f.lab.NB(), "unix:")
	sb := strings.TrimPrefix(f.lab.SB(), "unix:")
	require.NoError(t, os.Chown(nb, clientUser, -1))
	require.NoError(t, os.Chown(sb, clientUser, -1))
	groups := filepath.Join(f.dir, "group")
	require.NoError(t, os.WriteFile(groups, []byte("ovn-vpc:x:"+strconv.Itoa(socketGroup)+":\n"), 0o600))
	withGroup := []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/group && exec "$@"`, groups}

	var (
		root      = []string{"env"}
		otherHost = []string{"sh", "-ec", `umount /run/ovn-vpc; exec "$@"`, "sh"}
		user      = []string{"setpriv", "--clear-groups", "--reuid", strconv.Itoa(clientUser), "--regid"}
		member    = slices.Concat(user, []string{strconv.Itoa(socketGroup)})
		stranger  = slices.Concat(user, []string{strconv.Itoa(socketGroup + 1)})
	)
	run := func(client []string, command string) string {
		args := slices.Concat([]string{"--mount", "sh", "-ec", hostScript, "sh"}, client, []string{"/run/program"}, strings.Fields(command))
		cmd := exec.CommandContext(t.Context(), "unshare", args...)
		cmd.Env = []string{
			"PATH=" + os.Getenv("PATH"), "OVN_VPC_CONFIG=" + os.DevNull, "PROGRAM=" + f.binary, "NB=" + nb, "SB=" + sb, "AGENT_DIR=" + f.runDir(1),
		}
		out, _ := cmd.CombinedOutput() // the output shows a failure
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
	const healthy = `(?s)ok +datapaths .* 1 that they have meters.*ok +agents +1 answering\n`

	vpc := strings.Replace(networkYAML, "mtu: 1400", "mtu: 1400, logDenied: true, logConnections: true", 1)
	f.apply(t, strings.ReplaceAll(vpc, "default-allow", "default-deny")+attachmentYAML("a", "web", "hv1", "plug: {type: tap}"))
	agent := f.startWrappedAgent(t, 1, withGroup)
	f.waitUp(t, "a")

	t.Log("root and the group get answers, and no port is open")
	waitForOutput(root, "doctor", healthy)
	waitForOutput(member, "doctor", healthy)
	waitForOutput(member, "drops shop", "The agents have been recording since")
	waitForOutput(member, "hits shop -o json", `"answered": 1`)
	waitForOutput(member, "connections shop", "The recording has run without a break since")
	ports, err := f.hypervisor(1).Run(t.Context(), "ss", "--no-header", "--listening", "--tcp")
	require.NoError(t, err)
	require.Empty(t, ports)

	t.Log("other clients learn why they get none, and do not blame the agent")
	waitForOutput(stranger, "drops shop", `"hv1": only root and the group ovn-vpc`)
	waitForOutput(stranger, "doctor", `skipped +agents .*only root and the group ovn-vpc`)
	waitForOutput(otherHost, "drops shop", `"hv1": the agent has no certificate, so it answers only on its own host`)
	waitForOutput(otherHost, "doctor", `skipped +agents .*has no certificate`)

	t.Log("a stopped agent is silent, and the next one replaces its socket")
	require.NoError(t, agent.cmd.Process.Signal(syscall.SIGTERM))
	<-agent.done
	waitForOutput(root, "doctor", `the agent on chassis "hv1" does not answer`)
	f.startAgent(t, 1)
	waitForOutput(root, "doctor", healthy)

	t.Log("an agent with the wrong southbound database answers, but is not healthy")
	agent = f.startAgent(t, 1, "--sb", "unix:"+filepath.Join(f.lab.Dir(), "other.sock"))
	waitForOutput(root, "doctor", `the agent on chassis "hv1" cannot watch its ports: .*other\.sock`)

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
	waitForOutput(root, "drops shop", "the agent's API is turned off")
}
