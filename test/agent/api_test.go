package agent_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestAPI runs an agent on hv1, and its clients on hv2. The certificates are those of the production guide.
func TestAPI(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 2})
	dir := t.TempDir()
	for _, args := range []string{
		"init", "-u req+sign hv1 switch", "-u req+sign hv2 switch", "req+sign client controller", "req+sign central controller",
	} {
		cmd := exec.CommandContext(t.Context(), "ovs-pki", strings.Fields("--batch --dir=pki --log=log "+args)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
	}
	controllerCA := filepath.Join(dir, "pki/controllerca/cacert.pem")
	switchCA := filepath.Join(dir, "pki/switchca/cacert.pem")
	identity := func(name string, flags ...string) []string {
		return append(flags, "-p", filepath.Join(dir, name+"-privkey.pem"), "-c", filepath.Join(dir, name+"-cert.pem"))
	}
	client := identity("client", "--agent-ca-cert", switchCA)

	onHV2 := func(args ...string) *exec.Cmd {
		netns := "--net=/run/netns/" + filepath.Base(f.lab.Dir()) + "-hv2"
		return exec.CommandContext(t.Context(), "nsenter", append([]string{netns, "env", "OVN_VPC_RUNDIR=" + f.runDir(2)}, args...)...)
	}
	cli := func(command string, flags []string) []string {
		return slices.Concat([]string{f.binary, "--nb", f.lab.NB(), "--sb", f.lab.SB()}, strings.Fields(command), flags)
	}
	waitForOutput := func(args []string, want string) string {
		t.Helper()
		var out []byte
		found := pollUntil(func() bool {
			out, _ = onHV2(args...).CombinedOutput() // the output shows a failure
			return strings.Contains(string(out), want)
		})
		require.True(t, found, "%q is not in the output of %v:\n%s", want, args, out)
		return string(out)
	}
	const (
		describe  = "describe attachment shop/bad"
		plugError = "internal plug rejected"
		silent    = `the agent on chassis "hv1" does not answer`
	)
	curl := []string{"curl", "-sS", "--noproxy", "*", "--max-time", "5"}
	f.apply(t, strings.Replace(networkYAML, "mtu: 1400", "mtu: 1400, dns: {enabled: true}", 1)+
		attachmentYAML("bad", "web", "hv1", "plug: {type: internal, name: bad}"))

	t.Log("without TLS, other hosts cannot ask the agent")
	f.startAgent(t, 1)
	waitForOutput(cli("doctor", nil), "an agent is registered on each chassis that needs DNS")
	waitForOutput(cli("doctor", nil), "answers only on its own host")
	waitForOutput(append(curl, "http://198.18.0.2:9477/v1/status"), "curl: (7)")

	t.Log("plain HTTP is only for clients without a certificate")
	f.startAgent(t, 1, "--api-allow-http")
	waitForOutput(cli(describe, nil), plugError)
	waitForOutput(cli(describe, client), "offers only plain HTTP")

	t.Log("mutual TLS")
	agent := f.startAgent(t, 1, identity("hv1", "-C", controllerCA, "--api-allow-http")...)
	waitForOutput(cli(describe, client), plugError)
	waitForOutput(cli("doctor", client), `the agent on chassis "hv1" cannot plug shop/bad (`+plugError)
	waitForOutput(cli("doctor", nil), "the agent requires TLS")
	require.NotContains(t, waitForOutput(cli("get attachments --vpc shop -o json", client), `"bad"`), plugError)
	waitForOutput(cli(describe, identity("client", "--agent-ca-cert", controllerCA)), "unknown authority")
	waitForOutput(cli(describe, identity("hv2", "--agent-ca-cert", switchCA)), silent)
	waitForOutput(cli(describe, identity("central", "--agent-ca-cert", switchCA)), silent)
	waitForOutput(append(curl, "--insecure", "https://198.18.0.2:9477/v1/status"), "certificate required")
	waitForOutput(append(curl, "http://198.18.0.2:9477/v1/status"), "HTTP request to an HTTPS server")

	t.Log("the server asks too")
	server := onHV2(cli("serve --listen 127.0.0.1:8080", client)...)
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the test's context kills it
	metrics := append(slices.Clone(curl), "http://127.0.0.1:8080/metrics")
	waitForOutput([]string{f.binary, "--server", "http://127.0.0.1:8080", "describe", "attachment", "shop/bad"}, plugError)
	waitForOutput(metrics, `ovn_vpc_chassis_agent_answering{chassis="hv1"} 1`)

	t.Log("a frozen and a stopped agent")
	require.NoError(t, agent.cmd.Process.Signal(syscall.SIGSTOP))
	waitForOutput(cli(describe, client), silent+": no answer from https://198.18.0.2:9477 within 2s")
	waitForOutput(cli("describe vpc shop", client), "the agent does not answer on hv1, so guests may get no answers there")
	agent.kill(t)
	require.Contains(t, waitForOutput(cli("doctor", client), silent), "does not answer, so the DNS queries of")
	waitForOutput(metrics, `ovn_vpc_chassis_agent_answering{chassis="hv1"} 0`)

	t.Log("an agent with the certificate of another chassis")
	f.startAgent(t, 1, identity("hv2", "-C", controllerCA)...)
	waitForOutput(cli(describe, client), `the certificate belongs to "hv2", not to "hv1"`)

	t.Log("a chassis is no client, even if the agent trusts its CA")
	f.startAgent(t, 1, identity("hv1", "-C", switchCA)...)
	waitForOutput(cli(describe, identity("hv2", "--agent-ca-cert", switchCA)), "bad certificate")
}
