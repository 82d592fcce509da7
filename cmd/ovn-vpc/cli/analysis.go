package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// analysisFilesHelp documents the behavior of runAnalysis in the help of its commands.
const analysisFilesHelp = `With -f, the command evaluates the state that applying the files would produce,
without changing anything. If no database is configured and the default socket
does not respond, only the files are used.`

// analysisPruneHelp follows analysisFilesHelp in the commands that call addAnalysisFlags.
const analysisPruneHelp = `With -f and --prune, it evaluates the state after apply --prune by the same
--manager, and likewise with --prune-in. That always needs a database or a server.`

// analysisFiles holds the flags that select the planned state of an analysis command.
type analysisFiles struct {
	paths *[]string
	prune pruneFlags
}

// addAnalysisFlags adds -f, --prune and --prune-in.
func addAnalysisFlags(cmd *cobra.Command) *analysisFiles {
	files := &analysisFiles{paths: addFilenameFlag(cmd)}
	files.prune.addTo(cmd, "With -f, leave out the resources that apply --prune would delete")
	return files
}

// analysisInput holds the optional files of an analysis command. It is empty without -f.
type analysisInput struct {
	set      *model.Set
	warnings diag.Diagnostics
}

// runAnalysis is the common start of reach, exposure, verify, trace and explain. It loads the files,
// if any, opens a backend and calls analyze. With files, a database is optional, except for a prune.
func (a *app) runAnalysis(ctx context.Context, files *analysisFiles, dbs databases, analyze func(backend, analysisInput) error) error {
	hasFiles := len(*files.paths) > 0
	if files.prune.enabled && !hasFiles {
		return usageErrorf("--prune requires -f, and so does --prune-in")
	}

	var in analysisInput
	if hasFiles {
		var err error
		if in.set, in.warnings, err = a.loadFilesToApply(ctx, *files.paths, files.prune); err != nil {
			return err
		}
		in.set.AnalyzeWithPrune = files.prune.enabled
	}

	open := a.openBackend
	if hasFiles && !files.prune.enabled {
		open = a.openBackendOrEmpty
	}
	b, err := open(ctx, dbs)
	if err != nil {
		return err
	}
	defer b.Close()
	return analyze(b, in)
}
