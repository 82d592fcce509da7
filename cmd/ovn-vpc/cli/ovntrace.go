//go:build linux

package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// maxConntrackLookups exceeds the number of connection tracking lookups on any packet's path.
// ovn-trace consumes one --ct option per lookup.
const maxConntrackLookups = 32

func (a *app) validateOVNFlag(enabled bool) error {
	if enabled && a.flags.server != "" {
		return usageErrorf("--ovn cannot be used with a server: ovn-trace needs direct database access")
	}
	return nil
}

// crossCheck runs the checker's packets through ovn-trace. A planned state has no flows in the
// southbound database yet, so it is applied to a temporary OVN instance first.
func (a *app) crossCheck(ctx context.Context, checker api.CrossChecker, planned bool) error {
	a.status.set("running ovn-trace")
	if planned {
		return a.crossCheckInScratch(ctx, checker)
	}
	if a.flags.sb == "" {
		return usageErrorf("--ovn requires the southbound database: specify it with --sb, or use -f")
	}
	args := []string{"--db=" + a.flags.sb}
	for option, file := range map[string]string{"-p": a.flags.key, "-c": a.flags.certificate, "-C": a.flags.caCert} {
		if file != "" {
			args = append(args, option, file)
		}
	}
	return a.runOVNTrace(ctx, checker, args...)
}

func (a *app) crossCheckInScratch(ctx context.Context, checker api.CrossChecker) (err error) {
	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locating the ovn-vpc executable: %w", err)
	}
	scratch, err := sandbox.NewScratch(ctx, executable, os.Args[0], "sandbox", supervisorCommand)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, scratch.Close()) }()
	if err := a.populateScratch(ctx, scratch, checker.Resources()); err != nil {
		return fmt.Errorf("populating the temporary OVN instance: %w", err)
	}
	return a.runOVNTrace(ctx, checker, "--db="+scratch.SB)
}

// populateScratch applies resources to a temporary OVN instance and waits for its ovn-northd.
func (a *app) populateScratch(ctx context.Context, scratch *sandbox.Scratch, resources []*model.Resource) error {
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: scratch.NB, Logger: a.newLogger()})
	if err != nil {
		return err
	}
	defer nb.Close()
	e := engine.New(nb, a.flags.owner, a.flags.manager)
	e.OverrideExpectations = true
	_, err = e.Apply(ctx, &model.Set{Resources: resources}, false, api.WaitSB)
	return err
}

// runOVNTrace runs ovn-trace once for each of the checker's packets.
func (a *app) runOVNTrace(ctx context.Context, checker api.CrossChecker, dbArgs ...string) error {
	binaries, err := sandbox.FindBinaries("", "", "ovn-trace")
	if err != nil {
		return err
	}
	conntrackArgs := slices.Repeat([]string{"--ct=new"}, maxConntrackLookups)
	return checker.AskOVN(func(microflow string) (string, error) {
		cmd := binaries.Command(ctx, "ovn-trace", slices.Concat(dbArgs, conntrackArgs, []string{"--summary", microflow})...)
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
