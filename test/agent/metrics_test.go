package agent_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testExportsMetrics checks the metrics after plugging and unplugging an interface.
func (f *fixture) testExportsMetrics(t *testing.T) {
	f.startAgent(t, 1, "--metrics-listen", "127.0.0.1:9476")
	f.apply(t, attachmentYAML("m1", "web", "hv1", "plug: {type: netns, postCreateExec: [/bin/true]}"))
	f.waitPlugged(t, 1, "m1")
	var text string
	require.True(t, pollUntil(func() bool {
		text = f.scrapeMetrics(t)
		return strings.Contains(text, "ovn_vpc_agent_interfaces 1\n")
	}), "%s", text)
	for _, want := range []string{"ovn_vpc_agent_plugs_total 1\n", "ovn_vpc_agent_failing 0\n", "ovn_vpc_agent_connected 1\n",
		"ovn_vpc_agent_plug_seconds_count 1\n", `ovn_vpc_agent_hook_seconds_count{hook="post-create",state="refused"} 1`} {
		require.Contains(t, text, want)
	}
	f.deleteAttachments(t, "m1")
	f.waitUnplugged(t, 1, "m1")
	require.True(t, pollUntil(func() bool { return strings.Contains(f.scrapeMetrics(t), "ovn_vpc_agent_unplugs_total 1\n") }))
}

// scrapeMetrics fetches the agent's metrics from inside hv1.
func (f *fixture) scrapeMetrics(t *testing.T) string {
	t.Helper()
	const get = `exec 3<>/dev/tcp/127.0.0.1/9476 && printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3 && cat <&3`
	out, err := f.hypervisor(1).Run(t.Context(), "bash", "-c", get)
	if err != nil {
		return err.Error() // the agent is not listening yet
	}
	return out
}
