// Command mangen writes the manual pages and shell completions of ovn-vpc to DIR/man and DIR/completions.
package main

import (
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: mangen DIR VERSION")
	}
	if err := generate(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func generate(dir, version string) error {
	man, completions := filepath.Join(dir, "man"), filepath.Join(dir, "completions")
	root := cli.Commands()
	root.DisableAutoGenTag = true
	escapeHelp(root)
	return errors.Join(
		os.MkdirAll(man, 0o755),
		os.MkdirAll(completions, 0o755),
		doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "ovn-vpc " + version, Manual: "ovn-vpc Manual"}, man),
		root.GenBashCompletionFileV2(filepath.Join(completions, "ovn-vpc"), true),
		root.GenZshCompletionFile(filepath.Join(completions, "_ovn-vpc")),
		root.GenFishCompletionFile(filepath.Join(completions, "ovn-vpc.fish"), true),
	)
}

// escapeHelp keeps cobra from interpreting the plain help texts as Markdown.
func escapeHelp(cmd *cobra.Command) {
	escape := strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "<", `\<`, "`", "\\`").Replace
	var long strings.Builder
	for line := range strings.Lines(cmd.Long) {
		if !strings.HasPrefix(line, "    ") { // Markdown copies indented blocks verbatim
			line = escape(line)
		}
		long.WriteString(line)
	}
	cmd.Long = long.String()
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { f.Usage = escape(f.Usage) })
	for _, sub := range cmd.Commands() {
		escapeHelp(sub)
	}
}
