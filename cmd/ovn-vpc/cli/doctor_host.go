//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/hostcheck"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
)

// addHostCheck adds --host to the doctor command, whose RunE must already be set.
func (a *app) addHostCheck(cmd *cobra.Command) {
	var opts hostcheck.Options
	isHost := cmd.Flags().Bool("host", false, "Check this hypervisor instead of the installation")
	addOVSFlag(cmd, &opts.OVS)
	cmd.Flags().StringVar(&opts.NetnsDir, "netns-dir", defaultNetnsDir, "The agent's --netns-dir, beside which it keeps its lock file")

	checkInstallation := cmd.RunE
	checkHost := a.runOffline(func(ctx context.Context, _ []string) error {
		if err := a.resolveConnection(roleAgent); err != nil {
			return err
		}
		opts.OVS = cmp.Or(opts.OVS, a.findDefaultOVS())
		opts.Controller = a.findControllerDirs()
		opts.Southbound = a.flags.sb // the default is the database that ovn-controller uses
		opts.TLS = vswitchdb.TLSFiles{PrivateKey: a.flags.key, Certificate: a.flags.certificate, CACert: a.flags.caCert}
		opts.Owner = a.flags.owner
		opts.Now = time.Now()

		report := hostcheck.Run(ctx, opts)
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		return a.printDoctorReport(report)
	})

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch isSet := cmd.Flags().Changed; {
		case *isHost && isSet("server"):
			return usageErrorf("--host and --server cannot be used together: run the command on the hypervisor")
		case *isHost:
			return checkHost(cmd, args)
		case isSet("ovs") || isSet("netns-dir"):
			return usageErrorf("--ovs and --netns-dir require --host")
		}
		return checkInstallation(cmd, args)
	}
}
