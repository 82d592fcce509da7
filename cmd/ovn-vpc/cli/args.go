package cli

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// mergeVPC records that an argument names a VPC. *vpc is the value of --vpc, or of an earlier
// argument. An empty name changes nothing.
func mergeVPC(vpc *string, name string) error {
	switch {
	case name == "":
	case *vpc != "" && *vpc != name:
		return usageErrorf("conflicting VPC names %q and %q: specify the VPC once", name, *vpc)
	default:
		*vpc = name
	}
	return nil
}

// addVPCArg lets a command take a VPC either as its only argument or with --vpc. It returns the
// name, which is empty if the command line has none.
func (a *app) addVPCArg(cmd *cobra.Command, usage string) *string {
	vpc := a.addVPCFlag(cmd, usage)
	cmd.ValidArgsFunction = completeFirstArgs(1, a.completeVPCs)
	cmd.Args = cobra.MatchAll(a.requireArgs(0, 1, "expected one VPC name"), func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0:
			return nil
		case cmd.Flags().Lookup("filename") != nil && looksLikeFile(args[0]):
			return errors.New(fileArgMessage)
		}

		// Accept "vpc/shop" too, which is how "get -o name" prints a VPC.
		name := cmp.Or(strings.TrimPrefix(args[0], "vpc/"), args[0])
		return mergeVPC(vpc, name)
	})
	return vpc
}

// addRequiredVPCArg is like addVPCArg, for a command that cannot run without a VPC.
func (a *app) addRequiredVPCArg(cmd *cobra.Command) *string {
	vpc := a.addVPCArg(cmd, "Name of the VPC, instead of the argument")
	cmd.Args = cobra.MatchAll(cmd.Args, func(*cobra.Command, []string) error {
		if *vpc == "" {
			return errors.New("expected one VPC name")
		}
		return nil
	})
	return vpc
}

const fileArgMessage = "unexpected argument: specify files with -f"

// requireNoFileArgs rejects arguments unless -f is set, in which case all of them are files.
func (a *app) requireNoFileArgs() cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		args, err := takeFileArgs(cmd, args, func(string) bool { return true })
		return errors.Join(err, a.requireArgs(0, 0, fileArgMessage)(cmd, args))
	}
}

// acceptFileArgs makes "-f dir/*.yaml" work in cmd and all commands below it. The shell expands that to
// "-f dir/a.yaml dir/b.yaml", where only the first file is a value of -f. acceptFileArgs moves the other
// files to -f before the command sees its arguments.
func acceptFileArgs(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		acceptFileArgs(sub)
	}
	if cmd.Flags().Lookup("filename") == nil {
		return
	}

	validate, run := cmd.Args, cmd.RunE
	var remaining []string
	cmd.Args = func(cmd *cobra.Command, args []string) (err error) {
		if remaining, err = takeFileArgs(cmd, args, looksLikeFile); err != nil {
			return err
		}
		return validate(cmd, remaining)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return run(cmd, remaining) }
}

// takeFileArgs adds the arguments that are files to -f, if that flag is set, and returns the others.
func takeFileArgs(cmd *cobra.Command, args []string, isFile func(string) bool) (remaining []string, err error) {
	for _, arg := range args {
		if !cmd.Flags().Changed("filename") || !isFile(arg) {
			remaining = append(remaining, arg)
		} else if err := cmd.Flags().Set("filename", arg); err != nil {
			return nil, err
		}
	}
	return remaining, nil
}

// looksLikeFile reports whether an argument is a path. A plain word is always a name, because
// directories are often named after VPCs.
func looksLikeFile(arg string) bool {
	_, err := os.Stat(arg)
	isExistingPath := err == nil && strings.Contains(arg, "/")
	return manifest.HasSpecExtension(arg) || isExistingPath
}

// expandBareWait replaces a --wait that has no value with --wait=sb. pflag's NoOptDefVal cannot do
// that without breaking "--wait hv".
func expandBareWait(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if arg == "--wait" && isBareWait(args[:i], args[i+1:]) {
			args[i] = "--wait=" + string(api.WaitSB)
		}
	}
	return args
}

// isBareWait reports whether a --wait between two parts of the command line has no value:
//
//	apply -f shop.yaml --wait      bare: nothing follows
//	apply --wait -f shop.yaml      bare: a flag follows
//	delete --wait hv tier web      "hv" is the value
//	delete --wait tier web         bare: "tier" is no valid value, and the command still lacks its input
//	delete tier web --wait hvv     "hvv" is the value, so that the misspelling is reported
func isBareWait(before, after []string) bool {
	// Parsing sets flags, so use a command tree of our own.
	root := newApp(nil, io.Discard, io.Discard, os.Getenv).newRootCommand()
	cmd, rest, err := root.Find(before)
	if err != nil || cmd.ParseFlags(rest) != nil || cmd.ArgsLenAtDash() >= 0 {
		return false
	}

	flags := cmd.Flags()
	switch wait := flags.Lookup("wait"); {
	case wait == nil:
		return false
	case len(after) == 0 || strings.HasPrefix(after[0], "-"):
		return true
	default:
		isOtherWord := after[0] != "" && wait.Value.Set(after[0]) != nil
		lacksInput := flags.NArg() == 0 && !flags.Changed("filename")
		return isOtherWord && lacksInput
	}
}
