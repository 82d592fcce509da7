package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var (
	// A comment before a code block can name the file of the repository that the block shows.
	shownFile  = regexp.MustCompile("(?s)(<!-- file: (\\S+) -->\n```\\w+\n).*?```")
	schemaLine = regexp.MustCompile(`^# yaml-language-server: .*\n`)
)

// TestPagesShowCurrentFiles copies the files into the pages with -update.
func TestPagesShowCurrentFiles(t *testing.T) {
	var shown []string
	for path, page := range readPages(t, "docs/*/*.md") {
		updated := page
		for _, match := range shownFile.FindAllStringSubmatch(page, -1) {
			block, opening, name := match[0], match[1], match[2]
			data, err := os.ReadFile(filepath.Join(root, name))
			require.NoError(t, err, path)
			updated = strings.Replace(updated, block, opening+schemaLine.ReplaceAllString(string(data), "")+"```", 1)
			shown = append(shown, name)
		}
		if testflag.Update() && updated != page {
			require.NoError(t, os.WriteFile(path, []byte(updated), 0o644))
			continue
		}
		assert.Equal(t, page, updated, "%s is out of date: run make docs", path)
	}
	assert.Contains(t, shown, "examples/bgp-fabric/hypervisor.conf")
}

// The README's plan against real connections needs hypervisors. The lab's test runs the guide that it quotes.
func TestReadmeQuotesTheLeastPrivilegeGuide(t *testing.T) {
	pages := readPages(t, "README.md", "docs/how-to/least-privilege.md")
	quote := regexp.MustCompile("(?s)```text\n(The change would.+?)```").FindStringSubmatch(pages[filepath.Join(root, "README.md")])
	require.NotNil(t, quote)
	assert.Contains(t, pages[filepath.Join(root, "docs/how-to/least-privilege.md")], quote[1])
}
