package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const rootLong = `ovn-vpc manages virtual private clouds (VPCs) on OVN.

You describe VPCs, tiers (subnets), attachments (ports), ACLs, security groups,
gateways and other resources in YAML or JSON. ovn-vpc translates them to rows of
the OVN northbound database, which also stores the specs.

Commands connect directly to the database. With --server or $OVN_VPC_SERVER they
use the REST API of "ovn-vpc serve" instead, with the same output and exit codes.
A configuration file can hold these settings; see "ovn-vpc config view --help".

Exit codes:

    0  success
    1  failure
    2  pending changes or drift (--exit-code), destination not reachable or
       unknown (trace), an expectation does not hold or apply --prune would
       reject the files (verify), or a problem was found (doctor)
    3  invalid input or usage
    4  conflict with another change`

const rootExample = `  # Start a private OVN for experiments
  ovn-vpc sandbox up && eval "$(ovn-vpc sandbox env)"

  # Preview a change, then apply it
  ovn-vpc plan -f examples/three-tier/
  ovn-vpc apply -f examples/three-tier/ --wait sb

  # List all attachments
  ovn-vpc get attachments -o wide

  # List them through a server
  ovn-vpc --server https://net.example:8443 --token-file token get attachments`

// newRootCommand builds the command tree.
func (a *app) newRootCommand() *cobra.Command {
	root := a.newParentCommand("ovn-vpc", "Declarative VPCs on OVN", a.newConfigCommand(), a.newVersionCommand())
	root.Long = rootLong
	root.Example = rootExample
	root.SilenceErrors = true // finishCommand prints them
	root.SilenceUsage = true
	root.Version = formatBuildInfo(root.Name(), readBuildInfo())
	root.SetVersionTemplate("{{.Version}}")
	root.SetHelpCommand(newHelpCommand())

	root.SetIn(a.stdin)
	root.SetOut(a.printer.Out)
	root.SetErr(a.printer.Err)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		a.commandPath = cmd.CommandPath()
		if cmd.HasSubCommands() && cmd.ValidArgsFunction == nil { // the flag may belong to a misspelled subcommand
			return cmp.Or(rejectUnknownCommand(cmd, cmd.Flags().Args()), err)
		}
		return suggestFlag(cmd, err)
	})
	a.commandPath = root.Name()
	a.addGlobalFlags(root)

	addHelpGroup(root, "Resource Commands:", a.newInitCommand(), a.newSchemaCommand(), a.newValidateCommand(),
		a.newPlanCommand(), a.newApplyCommand(), a.addChassisCommand(a.newGetCommand()), a.newDescribeCommand(), a.newWaitCommand(),
		a.newCreateCommand(), a.newPatchCommand(), a.newEditCommand(), a.newDeleteCommand(), a.newExportCommand(), a.newACLCommand())
	addHelpGroup(root, "Change Management Commands:",
		a.newHistoryCommand(), a.newRollbackCommand(), a.newConfirmCommand(), a.newDriftCommand(), a.newDoctorCommand(),
		a.newDrainCommand(), a.newUndrainCommand())
	addHelpGroup(root, "Traffic Analysis Commands:",
		a.newReachCommand(), a.newExposureCommand(), a.newVerifyCommand(), a.newTraceCommand(), a.newExplainCommand(),
		a.newConnectionsCommand(), a.newDropsCommand(), a.newHitsCommand())
	addHelpGroup(root, "Service Commands:", a.newServeCommand(), a.newTokenCommand(), a.newAgentCommand(), a.newSandboxCommand())

	acceptFileArgs(root)
	addForeignCommandNames(root)
	return root
}

// addHelpGroup adds commands to root and lists them under a common title in its help.
func addHelpGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

// addCompletionCommand adds cobra's completion command and makes an unknown shell an error.
// By default, cobra would print the help and succeed.
func (a *app) addCompletionCommand(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		if !cmd.Runnable() {
			a.requireSubcommand(cmd)
		}
	}
}

// newParentCommand returns a command that only contains subcommands.
func (a *app) newParentCommand(use, short string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	a.requireSubcommand(cmd)
	cmd.AddCommand(subcommands...)
	return cmd
}

// requireSubcommand makes cmd print its help when run without arguments, and reject unknown
// subcommands.
func (a *app) requireSubcommand(cmd *cobra.Command) {
	cmd.SuggestionsMinimumDistance = 2 // covers two transposed letters
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		a.commandPath = cmd.CommandPath()
		return rejectUnknownCommand(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
}

// newHelpCommand returns a help command that, unlike cobra's, fails for an unknown command.
func newHelpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Show help for a command",
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			var names []string
			if topic, rest, err := cmd.Root().Find(args); err == nil && len(rest) == 0 {
				for _, sub := range topic.Commands() {
					if sub.IsAvailableCommand() {
						names = append(names, cobra.CompletionWithDesc(sub.Name(), sub.Short))
					}
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, rest, err := cmd.Root().Find(args)
			if err != nil {
				return err
			}
			if err := rejectUnknownCommand(topic, rest); err != nil {
				return err
			}
			topic.InitDefaultHelpFlag()
			return topic.Help()
		},
	}
}

// rejectUnknownCommand returns an error if any arguments remain after cmd was resolved.
func rejectUnknownCommand(cmd *cobra.Command, rest []string) error {
	if len(rest) == 0 {
		return nil
	}
	if cmd.Name() == "rule" && slices.Contains([]string{"list", "ls", "get", "show"}, rest[0]) {
		return fmt.Errorf("unknown command %q for %q (to list the rules of an ACL, run: ovn-vpc describe acl VPC/NAME)",
			rest[0], cmd.CommandPath())
	}
	if suggestions := cmd.SuggestionsFor(rest[0]); len(suggestions) > 0 {
		return fmt.Errorf("unknown command %q for %q (did you mean %s?)", rest[0], cmd.CommandPath(), strings.Join(suggestions, " or "))
	}
	return fmt.Errorf("unknown command %q for %q", rest[0], cmd.CommandPath())
}

// requireArgs accepts minArgs to maxArgs non-empty arguments, and fails with message otherwise.
func (a *app) requireArgs(minArgs, maxArgs int, message string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		a.commandPath = cmd.CommandPath()
		if len(args) < minArgs || len(args) > maxArgs || slices.Contains(args, "") {
			return errors.New(message)
		}
		return nil
	}
}

func (a *app) requireNoArgs() cobra.PositionalArgs {
	return a.requireArgs(0, 0, "this command takes no arguments")
}
