package wire_test

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestSecondInterfaceRepliesDirectlyToItsTier runs the commands of tier.md in a guest with two interfaces.
// A reply to a neighbor must not pass the router, because a stateful ACL would drop it.
func TestSecondInterfaceRepliesDirectlyToItsTier(t *testing.T) {
	testflag.SkipIfShort(t, "needs root")
	page, err := os.ReadFile("../../docs/reference/kinds/tier.md")
	require.NoError(t, err)
	commands := regexp.MustCompile("(?s)# A public address on a second interface.*?```sh\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, commands)

	script := `ip link add eth0 type veth peer name eth1
		ip link set eth0 up
		ip link set eth1 up
		ip address add 10.1.1.11/24 dev eth0
		ip address add 10.1.2.11/24 dev eth1
		ip route add default via 10.1.1.1
		` + string(commands[1]) + `
		ip route get 203.0.113.9 from 10.1.2.11
		ip route get 10.1.2.12 from 10.1.2.11`
	out, err := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-ec", script).CombinedOutput()
	require.NoError(t, err, string(out))
	require.Contains(t, string(out), "203.0.113.9 from 10.1.2.11 via 10.1.2.1 dev eth1")
	require.Contains(t, string(out), "10.1.2.12 from 10.1.2.11 dev eth1")
}
