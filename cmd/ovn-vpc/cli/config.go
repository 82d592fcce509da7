package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const configViewLong = `Show the connection settings in effect, and the source of each. The command does
not connect, and does not show the content of key and token files.

Flags override variables, which override the configuration file. That file is
named by --config or $OVN_VPC_CONFIG, or is the first of these that exists:

    ~/.config/ovn-vpc/config.yaml
    ` + systemConfigPath + `

Its keys are named like the flags: server and token-file, or nb, sb and owner;
and private-key, certificate, ca-cert and agent-ca-cert. Paths are relative to
the file.`

const configViewExample = `  # Show which server or databases the other commands use
  ovn-vpc config view

  # Check another file
  ovn-vpc config view --config staging.yaml`

func (a *app) newConfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "view",
		Short:   "Show the connection settings and their sources",
		Long:    configViewLong,
		Example: configViewExample,
		Args:    a.requireNoArgs(),
	}
	a.addOutputFlag(cmd, outputTable, outputJSON)

	cmd.RunE = a.runWithTimeout(func(context.Context, []string) error {
		if a.flags.server != "" {
			// client.New rejects a URL that contains a password, which must not be printed.
			if _, err := client.New(client.Options{URL: a.flags.server}); err != nil {
				return &usageError{err}
			}
		}

		settings := a.describeConnection()
		if a.output == outputJSON {
			a.printer.PrintJSONList(settings)
		} else {
			a.printer.PrintSettings(settings)
		}
		return nil
	})
	return a.newParentCommand("config", "Show the connection settings", cmd)
}
