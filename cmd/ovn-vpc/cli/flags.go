package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	defaultTimeout = 30 * time.Second

	// identityPattern matches the values of --owner and --manager.
	identityPattern = model.ManagerPattern
	identityRule    = "must be 1 to 63 letters, digits or . _ / @ : - and start with a letter or digit"

	// noCACert is the value of --ca-cert that turns off the verification of a database, as in ovn-nbctl.
	noCACert = "none"
)

// globalFlags holds the flags that configure the backend and logging. resolveConnection adds
// the values of the variables and the configuration file.
type globalFlags struct {
	nb, sb                   string
	owner, manager           string
	timeout                  time.Duration
	verbose                  int
	key, certificate, caCert string
	agentCACert              string
	server, tokenFile        string
	config                   string

	// These flags exist only on commands that plan or make changes.
	overrideExpectations bool
	overwriteCorrupt     bool
	confirmWithin        time.Duration

	// isSet reports whether a global flag appeared on the command line.
	isSet func(name string) bool
}

func (a *app) addGlobalFlags(cmd *cobra.Command) {
	f, flags := &a.flags, cmd.PersistentFlags()
	flags.StringVar(&f.nb, "nb", "",
		"Northbound database, as in ovn-nbctl; also --db (default $OVN_NB_DB, or ovnnb_db.sock in $OVN_RUNDIR or /var/run/ovn)")
	flags.StringVar(&f.sb, "sb", "",
		"Southbound database, for chassis, port bindings and backend health (default $OVN_SB_DB, or the socket beside the default --nb)")
	flags.StringVar(&f.owner, "owner", "default", "Name of this installation; rows of other owners are never changed")
	flags.StringVar(&f.manager, "manager", model.CLIManager,
		"Name recorded with changes; --prune deletes only what the same manager has listed")
	flags.DurationVar(&f.timeout, "timeout", defaultTimeout, "Time limit for the command; without this flag, for each step of a long command")
	flags.CountVarP(&f.verbose, "verbose", "v", "Log retries to standard error; repeat for debug output")

	flags.StringVarP(&f.key, "private-key", "p", "", "Client private key file (PEM) for ssl: databases or --server")
	flags.StringVarP(&f.certificate, "certificate", "c", "", "Client certificate file (PEM) for ssl: databases or --server")
	flags.StringVar(&f.agentCACert, "agent-ca-cert", "", "CA certificate of the hypervisors; needed to ask their agents over TLS")
	flags.StringVarP(&f.caCert, "ca-cert", "C", "",
		`CA certificate file (PEM) for --server (default: the system's CAs) or ssl: databases ("none" skips their verification)`)

	flags.StringVar(&f.server, "server", "", "URL of an ovn-vpc server (default $OVN_VPC_SERVER, unless --nb, --sb or --owner is set)")
	flags.StringVar(&f.tokenFile, "token-file", "", "File that contains the bearer token for --server (default $OVN_VPC_TOKEN_FILE)")
	flags.StringVar(&f.config, "config", "",
		"File with connection settings (default $OVN_VPC_CONFIG, ~/.config/ovn-vpc/config.yaml or "+systemConfigPath+")")

	cmd.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "db" { // as in ovn-nbctl
			return "nb"
		}
		return pflag.NormalizedName(name)
	})

	f.isSet = flags.Changed
	for _, name := range []string{"server", "nb", "sb", "owner", "manager", "timeout"} {
		registerCompletion(cmd, name, cobra.NoFileCompletions)
	}
}

// directAccessFlags returns the flags that select direct database access instead of a server.
func directAccessFlags() []string { return []string{"nb", "sb", "owner"} }

func (f *globalFlags) validate() error {
	identity := regexp.MustCompile(identityPattern)
	for name, value := range map[string]string{"owner": f.owner, "manager": f.manager} {
		if !identity.MatchString(value) {
			return usageErrorf("invalid --%s %q: %s", name, value, identityRule)
		}
	}

	nonEmpty := map[string]string{"nb": f.nb, "server": f.server, "token-file": f.tokenFile, "ca-cert": f.caCert, "config": f.config}
	for name, value := range nonEmpty {
		if f.isSet(name) && value == "" {
			return usageErrorf("--%s must not be empty: omit the flag to use the default", name)
		}
	}

	for _, name := range directAccessFlags() {
		if f.isSet("server") && f.isSet(name) {
			return usageErrorf("--server and --%s cannot be used together: the server has its own databases and owner", name)
		}
	}
	if f.timeout <= 0 {
		return usageErrorf("invalid --timeout %s: must be positive", f.timeout)
	}
	return nil
}

// rejectEmptyFlags catches unset shell variables: --vpc "$VPC" must not select all VPCs.
func rejectEmptyFlags(cmd *cobra.Command) error {
	for _, name := range []string{"vpc", "out"} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return usageErrorf("--%s must not be empty", name)
		}
	}
	return nil
}

// enumValue is a flag value that accepts a fixed set of strings.
type enumValue[T ~string] struct {
	value   *T
	allowed []string
}

func (e *enumValue[T]) String() string { return string(*e.value) }
func (e *enumValue[T]) Type() string   { return strings.Join(e.allowed, "|") }

func (e *enumValue[T]) Set(value string) error {
	if !slices.Contains(e.allowed, value) {
		return fmt.Errorf("must be one of %s", strings.Join(e.allowed, ", "))
	}
	*e.value = T(value)
	return nil
}

// addEnumFlag adds a flag that accepts and completes the allowed values. *value is the default.
func addEnumFlag[T ~string](cmd *cobra.Command, value *T, name, shorthand, usage string, allowed ...T) {
	enum := &enumValue[T]{value: value}
	for _, v := range allowed {
		enum.allowed = append(enum.allowed, string(v))
	}
	cmd.Flags().VarP(enum, name, shorthand, usage)
	registerCompletion(cmd, name, cobra.FixedCompletions(enum.allowed, cobra.ShellCompDirectiveNoFileComp))
}

// addOutputFlag adds -o. The first format is the default.
func (a *app) addOutputFlag(cmd *cobra.Command, formats ...string) {
	output := formats[0]
	addEnumFlag(cmd, &output, "output", "o", "Output format", formats...)
	if output == outputText || output == outputTable {
		flag := cmd.Flags().Lookup("output")
		flag.Value = plainOutputValue{Value: flag.Value, name: output}
	}

	// All commands share a.output, but their defaults differ. So only the command that runs may set it.
	cmd.PreRun = func(*cobra.Command, []string) { a.output = output }
}

// plainOutputValue is a value of -o that accepts both names of the format for people: text and table.
type plainOutputValue struct {
	pflag.Value
	name string // the name that the command uses
}

func (v plainOutputValue) Set(format string) error {
	if format == outputText || format == outputTable {
		format = v.name
	}
	return v.Value.Set(format)
}

func addWaitFlag(cmd *cobra.Command, wait *api.Wait) {
	*wait = api.WaitNone
	addEnumFlag(cmd, wait, "wait", "",
		"Wait until the change reaches the southbound database (sb, or --wait alone) or the hypervisors concerned (hv)",
		api.WaitNone, api.WaitSB, api.WaitHV)
}

func addFilenameFlag(cmd *cobra.Command) *[]string {
	return cmd.Flags().StringArrayP("filename", "f", nil,
		"Spec file, directory (read recursively), or - for standard input; can be repeated, or followed by more files")
}

func (a *app) addVPCFlag(cmd *cobra.Command, usage string) *string {
	vpc := cmd.Flags().String("vpc", "", usage)
	registerCompletion(cmd, "vpc", a.completeVPCs)
	return vpc
}

func (a *app) addOverrideFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&a.flags.overrideExpectations, "override-expectations", false,
		"Allow a change that violates expectations, and record the override")
}

func (a *app) addOverwriteCorruptFlag(cmd *cobra.Command, usage string) {
	cmd.Flags().BoolVar(&a.flags.overwriteCorrupt, "overwrite-corrupt", false, usage)
}
