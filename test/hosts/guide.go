package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// repository is the root of the repository, as seen from the tests.
const repository = "../.."

// ReadBlocks returns the code blocks of a page in docs/how-to.
func ReadBlocks(t *testing.T, page string) []Block {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, "docs/how-to", page))
	require.NoError(t, err)
	blocks, err := ParseBlocks(string(text))
	require.NoError(t, err, page)
	return blocks
}

// FindBlock returns the text of the only block with that language in a section of a page.
func FindBlock(t *testing.T, page, section, language string) string {
	t.Helper()
	var texts []string
	for _, block := range ReadBlocks(t, page) {
		if block.Section == section && block.Language == language {
			texts = append(texts, block.Text)
		}
	}
	require.Len(t, texts, 1, "%s blocks in section %q of %s", language, section, page)
	return texts[0]
}

type pageSection struct{ page, section string }

// Follow runs the sh blocks of a section of a page in order, each in a new shell.
// It returns their standard output and standard error, as the reader would see them.
func (s *Site) Follow(t *testing.T, page, section string) string {
	t.Helper()
	var outputs []string
	for _, block := range ReadBlocks(t, page) {
		if block.Section == section && block.Host != "" {
			t.Logf("%s:%d on %s", page, block.Line, block.Host)
			outputs = append(outputs, s.findHost(t, block.Host).Run(t, "exec 2>&1\n"+block.Text))
		}
	}
	require.NotEmpty(t, outputs, "%s has no section %q with a block to run", page, section)
	s.followed[pageSection{page, section}] = true
	return strings.Join(outputs, "\n")
}

// AssertFollowed checks that [Site.Follow] has run every block of the pages that is marked "run on".
func (s *Site) AssertFollowed(t *testing.T, pages ...string) {
	t.Helper()
	for _, page := range pages {
		for _, block := range ReadBlocks(t, page) {
			if block.Host != "" {
				assert.True(t, s.followed[pageSection{page, block.Section}], "%s:%d: no step follows section %q", page, block.Line, block.Section)
			}
		}
	}
}
