// Package docs_test checks the commands and links in the documentation.
package docs_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const root = "../.."

var pageTimeout = testflag.Scale(3 * time.Minute)

var (
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	// A command starts with a prompt, and continues after a trailing backslash.
	commandLine = regexp.MustCompile(`(?m)^\$ ((?:.*\\\n)*.*)`)
	// A YAML block that starts with a file name is saved under that name.
	fileBlock = regexp.MustCompile("(?s)```yaml\n(# ([\\w-]+\\.yaml)\n.*?)```")
	link      = regexp.MustCompile(`\]\(([^):#]*)(#[^)]*)?\)`)
	heading   = regexp.MustCompile(`(?m)^#+ (.*)`)
)

// TestCommandsPrintDocumentedOutput runs the console blocks of each page in one shell.
// With -update it writes their output into the page.
func TestCommandsPrintDocumentedOutput(t *testing.T) {
	testflag.FullOnly(t)
	require.GreaterOrEqual(t, labtest.Version(t), "24.09", "the pages show what a service changes on a newer OVN: add OVN=25.03")

	for path, page := range readPages(t, "*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md") {
		if !consoleBlock.MatchString(page) {
			continue
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			outputs := runCommands(t, page)
			updated := consoleBlock.ReplaceAllStringFunc(page, func(block string) string {
				text := "```console\n"
				for _, command := range commandLine.FindAllString(block, -1) {
					text += command + "\n" + normalizeOutput(outputs[0])
					outputs = outputs[1:]
				}
				return text + "```"
			})
			if testflag.Update() {
				require.NoError(t, os.WriteFile(path, []byte(updated), 0o644))
				return
			}
			require.Equal(t, page, updated, "%s is out of date: run make docs", path)
		})
	}
}

func TestRelativeLinksResolve(t *testing.T) {
	pages := readPages(t, "*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md", "examples/*.md", "examples/*/*.md", "test/README.md")
	for path, page := range pages {
		for _, match := range link.FindAllStringSubmatch(page, -1) {
			target, anchor := path, match[2]
			if match[1] != "" {
				target = filepath.Join(filepath.Dir(path), match[1])
			}
			if _, err := os.Stat(target); assert.NoError(t, err, path) && anchor != "" {
				assert.Contains(t, listAnchors(pages[target]), anchor, "link from %s to %s", path, target)
			}
		}
	}
}

// listAnchors returns the anchors that GitHub generates for a page's headings.
func listAnchors(page string) (anchors []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, match := range heading.FindAllStringSubmatch(page, -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(match[1]), "")
		anchors = append(anchors, "#"+strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}

// readPages returns the content of the matching files by path.
func readPages(t *testing.T, patterns ...string) map[string]string {
	pages := map[string]string{}
	for _, pattern := range patterns {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		require.NoError(t, err)
		require.NotEmpty(t, paths, pattern)
		for _, path := range paths {
			data, err := os.ReadFile(path)
			require.NoError(t, err)
			pages[path] = string(data)
		}
	}
	return pages
}

// runCommands returns the output of each command of a page. The commands get an
// empty sandbox, and a server at $API.
func runCommands(t *testing.T, page string) []string {
	const separator = "@@ end of output @@"
	var script []string
	for _, block := range consoleBlock.FindAllString(page, -1) {
		for _, match := range commandLine.FindAllStringSubmatch(block, -1) {
			script = append(script, fmt.Sprintf("{ %s\n} 2>&1 || echo \"(exit code $?)\"; echo '%s'", match[1], separator))
			// A reader needs time to type the next command, and so sees the status that follows ovn-northd's work.
			if strings.HasPrefix(match[1], "ovn-vpc apply") {
				script[len(script)-1] += "; ovn-nbctl --timeout=60 --wait=sb sync"
			}
		}
	}
	binary := program.Build(t, root)
	ovn := labtest.NewTestSandbox(t, sandbox.Options{})
	server := program.Serve(t, binary, "--nb", ovn.NB(), "--sb", ovn.SB())

	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", strings.Join(script, "\n"))
	shell.Dir = createWorkDir(t, page)
	shell.Env = append(os.Environ(), "API="+server.URL(), "OVN_NB_DB="+ovn.NB(), "OVN_SB_DB="+ovn.SB(), "OVN_VPC_SERVER=",
		"PATH="+filepath.Dir(binary)+":"+labtest.WrapPrograms(t, "ovn-trace", "ovn-nbctl")+":"+os.Getenv("PATH"),
		"HOME="+shell.Dir, "LC_ALL=C.UTF-8", "SUDO_USER=alice")
	output, err := shell.CombinedOutput()
	require.NoError(t, err, string(output))
	outputs := strings.Split(string(output), separator+"\n")
	require.Len(t, outputs, len(script)+1)
	return outputs
}

// createWorkDir returns a directory with the examples and the files that a page defines.
func createWorkDir(t *testing.T, page string) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "examples"), os.DirFS(filepath.Join(root, "examples"))))
	for _, match := range fileBlock.FindAllStringSubmatch(page, -1) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, match[2]), []byte(match[1]), 0o644))
	}
	return dir
}

// normalizeOutput replaces the values that differ between runs, or between versions of OVN.
func normalizeOutput(output string) string {
	// "ovn-nbctl show" prints this line for a router port from OVN 25.03 on.
	output = regexp.MustCompile(`(?m)^ +ipv6-lla: .*\n`).ReplaceAllString(output, "")

	output = regexp.MustCompile(`"instance": "[^"]*"`).ReplaceAllString(output, `"instance": "..."`)
	output = regexp.MustCompile(`(?m)^(\s*version: )"?[0-9a-f]{16}"?$`).ReplaceAllString(output, "${1}5d41402abc4b2a76")
	return regexp.MustCompile(`20\d\d-\d\d-\d\dT[\d:.]+Z`).ReplaceAllString(output, "2026-01-31T12:00:00Z")
}
