package hosts_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/hosts"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// clusterPages are the guides that TestCluster follows.
var clusterPages = []string{"install.md", "production.md", "hypervisors.md", "external.md", "libvirt.md"}

// oneHostPages are the guides that TestOneHost follows.
var oneHostPages = []string{"one-host.md", "containers.md"}

// recoveryPages are the guides that TestRecovery follows.
var recoveryPages = []string{"backup.md"}

// TestGuidesMarkEveryBlock needs no hosts, so that "make test" finds a missing marker.
func TestGuidesMarkEveryBlock(t *testing.T) {
	for _, page := range slices.Concat(clusterPages, oneHostPages, recoveryPages) {
		assert.NotEmpty(t, hosts.ReadBlocks(t, page), page)
	}
}

func TestParseBlocksFindsSectionsAndHosts(t *testing.T) {
	blocks, err := hosts.ParseBlocks("# A\n<!-- run on: hv1 -->\n```sh\n# comment\ntrue\n```\n<!-- not run: why -->\n```sh\nfalse\n```\n")
	require.NoError(t, err)
	assert.Equal(t, []hosts.Block{
		{Line: 3, Section: "A", Language: "sh", Text: "# comment\ntrue\n", Host: "hv1"},
		{Line: 8, Section: "A", Language: "sh", Text: "false\n"},
	}, blocks)
}

func TestParseBlocksRejectsHiddenCommands(t *testing.T) {
	for name, page := range map[string]string{
		"no marker":      "text\n```sh\ntrue\n```\n",
		"no-host":        "<!-- run on: -->\n```sh\ntrue\n```\n",
		"no reason":      "<!-- not run: -->\n```sh\ntrue\n```\n",
		"other language": "<!-- run on: hv1 -->\n```bash\ntrue\n```\n",
		"indented":       "<!-- run on: hv1 -->\n  ```sh\n  true\n  ```\n",
		"no end":         "<!-- run on: hv1 -->\n```sh\ntrue\n",
	} {
		_, err := hosts.ParseBlocks(page)
		assert.ErrorContains(t, err, "line 2: ", name)
	}
}
