package cli

import (
	"context"
	"runtime/debug"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// validator checks the relations between resources, such as references and overlapping prefixes.
type validator func(*model.Set) diag.Diagnostics

// loadFiles reads the resources in paths and returns them with any warnings. If the files contain
// errors, it also runs validate, so that the returned api.InvalidError lists all errors at once.
func (a *app) loadFiles(ctx context.Context, paths []string, validate validator) (*model.Set, diag.Diagnostics, error) {
	return a.loadInput(ctx, paths, inputOptions{validate: validate})
}

// loadFilesToApply is like loadFiles for an apply or its plan. A prune also needs resources in each file and directory.
func (a *app) loadFilesToApply(ctx context.Context, paths []string, prune pruneFlags) (*model.Set, diag.Diagnostics, error) {
	if len(prune.patterns) > 0 && !prune.enabled {
		return nil, nil, usageErrorf("--prune-in cannot be combined with --prune=false")
	}

	set, warnings, err := a.loadInput(ctx, paths, inputOptions{validate: a.newOnlineValidator(ctx), rejectEmpty: prune.enabled})
	if err != nil {
		return nil, nil, err
	}
	set.PruneIn = prune.patterns
	return set, warnings, nil
}

type inputOptions struct {
	validate    validator
	rejectEmpty bool
}

func (a *app) loadInput(ctx context.Context, paths []string, opts inputOptions) (*model.Set, diag.Diagnostics, error) {
	if len(paths) == 0 || slices.Contains(paths, "") {
		return nil, nil, usageErrorf("-f is required: specify a file, a directory, or - for standard input")
	}

	a.status.set("reading the input")
	defer a.status.set(defaultStatus)

	// The time limit is meant for a database that hangs, not for a large file or a slow program before a pipe.
	resume := progress.Suspend(ctx)
	inputs, diags := manifest.ReadPaths(paths, a.stdin)
	a.limitGarbage(inputs)
	set, loadDiags := manifest.Load(inputs...)
	resume()

	diags = append(diags, loadDiags...)
	if opts.rejectEmpty {
		diags = manifest.RejectEmpty(diags)
	}

	if diags.HasErrors() {
		// After a syntax error in the document of a VPC, validation would tell the user to create that VPC.
		if !diags.HasFatal() {
			diags = append(diags, opts.validate(set).Errors()...)
		}
		diags.Sort()
		return nil, nil, &api.InvalidError{Diagnostics: diags}
	}

	if len(set.Resources) == 0 {
		diags = append(diags, diag.Diagnostic{Severity: diag.LevelWarning, Problem: "the input contains no resources"})
	}
	return set, diags, nil
}

// limitGarbage makes the garbage collector run more often if the input is large. By default, the heap grows to twice
// the size of the live data, which is a gigabyte for an export of 30 MB.
func (a *app) limitGarbage(inputs []manifest.Input) {
	const (
		largeInputBytes = 16 << 20
		gcPercent       = 50
	)

	size := 0
	for _, input := range inputs {
		size += len(input.Data)
	}
	if size > largeInputBytes && a.getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
}

// validateOffline validates without a database. It assumes that unresolved references may exist there.
func validateOffline(set *model.Set) diag.Diagnostics {
	return model.ValidateOffline(set.Resources, func(string) bool { return false })
}

// validateCompleteVPCs is like validateOffline, but treats each VPC that the input defines as
// complete and new. So an unresolved reference in that VPC is an error, and all size limits apply.
func validateCompleteVPCs(set *model.Set) diag.Diagnostics {
	return model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(vpc string) bool {
		return vpc != "" && set.Get(model.VPCID(vpc)) != nil
	})
}

// newOnlineValidator returns a validator that also consults the database. It runs only on input that
// is already invalid, so it falls back to validateOffline rather than wait for a slow database.
func (a *app) newOnlineValidator(ctx context.Context) validator {
	return func(set *model.Set) diag.Diagnostics {
		diags, err := a.validateOnline(ctx, set)
		if err != nil {
			a.newLogger().Info("skipping validation against the database", "error", err)
			return validateOffline(set)
		}
		return diags
	}
}

func (a *app) validateOnline(ctx context.Context, set *model.Set) (diag.Diagnostics, error) {
	ctx, cancel := a.withOptionalDialTimeout(ctx)
	defer cancel()
	b, err := a.openBackend(ctx, northboundOnly)
	if err != nil {
		return nil, err
	}
	defer b.Close()
	return b.Validate(ctx, set)
}

// prependWarnings adds the input's warnings to an api.InvalidError. Other errors are unchanged.
func prependWarnings(warnings diag.Diagnostics, err error) error {
	if invalid, ok := err.(*api.InvalidError); ok { //nolint:errorlint // Replacing a wrapped error would lose its context.
		return &api.InvalidError{Diagnostics: mergeDiagnostics(warnings, invalid.Diagnostics)}
	}
	return err
}

// mergeDiagnostics appends the diagnostics of b that are not in a. Duplicates occur because a server
// parses the input again.
func mergeDiagnostics(a, b diag.Diagnostics) diag.Diagnostics {
	merged := slices.Clone(a)
	for _, d := range b {
		if !slices.Contains(a, d) {
			merged = append(merged, d)
		}
	}
	return merged
}
