package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
)

const pruneUsage = "Delete what the files of this --manager listed before, and list no more"

// pruneFlags holds --prune and --prune-in.
type pruneFlags struct {
	enabled  bool // both flags set it
	patterns []string
}

// addTo adds both flags to a command. usage is the help text of --prune.
func (p *pruneFlags) addTo(cmd *cobra.Command, usage string) {
	cmd.Flags().BoolVar(&p.enabled, "prune", false, usage)
	cmd.Flags().Func("prune-in", "Like --prune, but also in the VPCs that match these comma-separated `patterns`; can be repeated",
		func(text string) error {
			p.enabled = true
			p.patterns = append(p.patterns, strings.Split(text, ",")...)
			return model.CheckPruneIn(p.patterns)
		})
	registerCompletion(cmd, "prune-in", cobra.NoFileCompletions)
}
