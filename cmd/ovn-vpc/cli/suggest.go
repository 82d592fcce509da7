package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// addForeignCommandNames makes the command names of kubectl, terraform and ovn-nbctl suggest their equivalents.
func addForeignCommandNames(root *cobra.Command) {
	names := map[string][]string{
		"apply":   {"replace"},
		"delete":  {"destroy", "remove", "rm"},
		"doctor":  {"status"},
		"drain":   {"cordon"},
		"get":     {"list", "ls", "show"},
		"patch":   {"annotate", "label", "set", "update"},
		"undrain": {"uncordon"},
	}
	for _, cmd := range root.Commands() {
		cmd.SuggestFor = append(cmd.SuggestFor, names[cmd.Name()]...)
	}
}

// suggestFlag adds a fix to the error for an unknown flag, if the flag is misspelled or has an
// equivalent. It returns other errors unchanged.
func suggestFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	name := unknown.GetSpecifiedName()

	// Flags that users know from kubectl or terraform. Each fix is offered only if the command has the given flag.
	equivalent := map[string]struct{ flag, fix string }{
		"n":              {"vpc", "select a VPC with --vpc"},
		"namespace":      {"vpc", "select a VPC with --vpc"},
		"A":              {"selector", "omit it: all VPCs are the default"},
		"all-namespaces": {"selector", "omit it: all VPCs are the default"},
		"f":              {"set", "use --set FIELD=VALUE; for files, use ovn-vpc apply -f"},
		"filename":       {"set", "use --set FIELD=VALUE; for files, use ovn-vpc apply -f"},
		"patch":          {"unset", "use --set FIELD=VALUE or --unset FIELD"},
		"R":              {"filename", "omit it: directories are read recursively"},
		"show-labels":    {"watch", "-o wide shows the labels"},
		"auto-approve":   {"yes", "did you mean --yes?"},
	}[name]
	if cmd.Flags().Lookup(equivalent.flag) != nil {
		return fmt.Errorf("%w (%s)", err, equivalent.fix)
	}

	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if closest := diag.Closest(name, names); closest != "" && len(name) > 2 {
		return fmt.Errorf("%w (did you mean --%s?)", err, closest)
	}
	return err
}

// isChassisWord reports whether a word that is not a kind probably refers to chassis.
func isChassisWord(word string) bool {
	return slices.Contains([]string{"chassis", "node", "nodes", "hypervisor", "hypervisors"}, strings.ToLower(word))
}
