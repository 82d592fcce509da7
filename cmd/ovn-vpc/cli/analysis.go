package cli

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// analysisFilesHelp documents the behavior of runAnalysis in the help of its commands.
const analysisFilesHelp = `With -f, the command evaluates the state that applying the files would produce,
without changing anything. If no database is configured and the default socket
does not respond, only the files are used.`

// analysisInput holds the optional files of an analysis command. It is empty without -f.
type analysisInput struct {
	set      *model.Set
	warnings diag.Diagnostics
}

// runAnalysis is the common start of reach, exposure, verify, trace and explain. It loads the files in
// paths, if any, opens a backend and calls analyze. With files, a database is optional.
func (a *app) runAnalysis(ctx context.Context, paths []string, dbs databases, analyze func(backend, analysisInput) error) error {
	var in analysisInput
	open := a.openBackend
	if len(paths) > 0 {
		var err error
		if in.set, in.warnings, err = a.loadFiles(paths, a.newOnlineValidator(ctx)); err != nil {
			return err
		}
		open = a.openBackendOrEmpty
	}

	b, err := open(ctx, dbs)
	if err != nil {
		return err
	}
	defer b.Close()
	return analyze(b, in)
}
