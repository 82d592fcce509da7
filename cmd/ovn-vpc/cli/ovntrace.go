//go:build linux

package cli

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// This file implements "trace --ovn", which compares the result of a trace with that of OVN's own ovn-trace.

// maxConntrackLookups exceeds the number of connection tracking lookups on any packet's path.
// ovn-trace consumes one --ct option per lookup.
const maxConntrackLookups = 32

// validateOVNFlag checks that --ovn can be used with the other flags. paths holds the values of -f.
func (a *app) validateOVNFlag(paths []string) error {
	if len(paths) > 0 {
		return usageErrorf(`--ovn cannot be used with -f, because ovn-trace sees only applied resources: ` +
			`run "ovn-vpc sandbox up" and the commands that it prints, then "ovn-vpc apply -f FILE --wait sb", ` +
			`then "ovn-vpc trace --ovn" without -f`)
	}
	if a.flags.server != "" {
		return usageErrorf("--ovn cannot be used with a server: ovn-trace needs direct database access")
	}
	return nil
}

// crossCheck runs ovn-trace on the southbound database for each of the checker's packets.
func (a *app) crossCheck(ctx context.Context, checker api.CrossChecker) error {
	if a.flags.sb == "" {
		return usageErrorf("--ovn requires the southbound database: specify it with --sb")
	}

	a.status.set("running ovn-trace")
	binaries, err := sandbox.FindBinaries("", "ovn-trace")
	if err != nil {
		return err
	}

	remotes, err := nbdb.NormalizeRemotes(a.flags.sb)
	if err != nil {
		return err
	}
	dbArgs := []string{"--db=" + remotes}
	for option, file := range map[string]string{"-p": a.flags.key, "-c": a.flags.certificate, "-C": a.flags.caCert} {
		if file != "" {
			dbArgs = append(dbArgs, option, file)
		}
	}
	conntrackArgs := slices.Repeat([]string{"--ct=new"}, maxConntrackLookups)
	// Friendly names are ambiguous: ovn-trace cuts a UUID in a name to six characters.
	formatArgs := []string{"--summary", "--no-friendly-names"}

	return checker.AskOVN(func(microflow string) (string, error) {
		cmd := binaries.Command(ctx, "ovn-trace", slices.Concat(dbArgs, conntrackArgs, formatArgs, []string{microflow})...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()

		firstLine, _, _ := strings.Cut(strings.TrimSpace(stderr.String()), "\n")
		if err != nil {
			return "", fmt.Errorf("ovn-trace: %w: %s", err, firstLine)
		}
		if firstLine != "" {
			a.printer.Noticef("warning: ovn-trace: %s (is ovn-trace older than ovn-northd?)", firstLine)
		}
		return string(out), nil
	})
}
