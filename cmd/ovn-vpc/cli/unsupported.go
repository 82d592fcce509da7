//go:build !linux

package cli

import (
	"context"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file replaces the files that are built only for Linux.

func (a *app) newAgentCommand() *cobra.Command { return a.newLinuxOnlyCommand("agent") }

func (a *app) newSandboxCommand() *cobra.Command { return a.newLinuxOnlyCommand("sandbox") }

func (a *app) addHostCheck(cmd *cobra.Command) {
	isHost := cmd.Flags().Bool("host", false, "Available only on Linux")

	// A PreRunE would make cobra skip the PreRun that applies --output.
	checkInstallation := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *isHost {
			return newLinuxOnlyError("--host")
		}
		return checkInstallation(cmd, args)
	}
}

func (a *app) validateOVNFlag([]string) error { return newLinuxOnlyError("--ovn") }

func (a *app) crossCheck(context.Context, api.CrossChecker) error {
	return newLinuxOnlyError("--ovn")
}

// newLinuxOnlyCommand returns a command that fails in the same way with all arguments and flags.
func (a *app) newLinuxOnlyCommand(name string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              "Available only on Linux",
		DisableFlagParsing: true,
		RunE:               func(cmd *cobra.Command, _ []string) error { return newLinuxOnlyError(cmd.CommandPath()) },
	}
}

func newLinuxOnlyError(feature string) error {
	return usageErrorf("%s needs Linux, and this is %s: run it on a Linux host or in a virtual machine", feature, runtime.GOOS)
}
