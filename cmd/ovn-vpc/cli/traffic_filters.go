package cli

import (
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// trafficFilterOptions has what differs between the filters of "drops" and those of "connections".
type trafficFilterOptions struct {
	// noun is the plural for the listed items.
	noun                   string
	tierUsage, portUsage   string
	defaultLimit, maxLimit int
	maxAge                 time.Duration
}

// trafficFilters holds the flags that select denied packets or connections.
type trafficFilters struct {
	options trafficFilterOptions
	flags   *pflag.FlagSet
	vpc     *string

	query             api.TrafficFilter
	address, protocol string
}

// ageValue is a flag value that accepts a duration or a number of days.
type ageValue time.Duration

func (v *ageValue) Type() string { return "duration" }

func (v *ageValue) String() string { return time.Duration(*v).String() }

func (v *ageValue) Set(text string) error {
	age, err := api.ParseAge(text)
	*v = ageValue(age)
	return err
}

func (a *app) addTrafficFilters(cmd *cobra.Command, vpc *string, options trafficFilterOptions) *trafficFilters {
	flags := cmd.Flags()
	f := &trafficFilters{options: options, flags: flags, vpc: vpc}

	only := "Show only " + options.noun
	flags.IntVar(&f.query.Limit, "last", options.defaultLimit, "Show only this many "+options.noun+", those that were seen last")
	flags.Var((*ageValue)(&f.query.Since), "since", only+" that were seen at most this long ago, such as 5m or 7d")
	flags.Lookup("since").DefValue = "" // there is no limit by default
	flags.StringVar(&f.query.Attachment, "attachment", "", only+" from or to this attachment")
	flags.StringVar(&f.query.Tier, "tier", "", options.tierUsage)
	addEnumFlag(cmd, &f.query.Direction, "direction", "", only+" to (ingress) or from (egress) an attachment", model.Ingress, model.Egress)
	flags.StringVar(&f.address, "address", "", only+" from or to this IP address or CIDR")
	flags.StringVar(&f.protocol, "protocol", "", "Show only this IP protocol, by name or number")
	flags.Uint16Var(&f.query.Port, "port", 0, options.portUsage)

	for name, kind := range map[string]model.Kind{"attachment": model.KindAttachment, "tier": model.KindTier} {
		registerCompletion(cmd, name, func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			scope := *vpc
			if len(args) > 0 {
				scope = args[0]
			}
			return a.listNames(cmd, kind, scope), cobra.ShellCompDirectiveNoFileComp
		})
	}
	protocols := []string{"tcp", "udp", "sctp", "icmp", "icmpv6"}
	registerCompletion(cmd, "protocol", cobra.FixedCompletions(protocols, cobra.ShellCompDirectiveNoFileComp))
	for _, name := range []string{"last", "since", "address", "port"} {
		registerCompletion(cmd, name, cobra.NoFileCompletions)
	}
	return f
}

// findSetExceptSince returns the name of a filter other than --since that is on the command line.
func (f *trafficFilters) findSetExceptSince() (name string, found bool) {
	for _, name := range []string{"last", "attachment", "tier", "direction", "address", "protocol", "port"} {
		if f.flags.Changed(name) {
			return name, true
		}
	}
	return "", false
}

func (f *trafficFilters) buildQuery() (q api.TrafficFilter, err error) {
	q = f.query
	q.VPC = *f.vpc

	isLimitInRange := q.Limit >= 1 && q.Limit <= f.options.maxLimit
	if f.flags.Changed("last") && !isLimitInRange {
		return q, usageErrorf("invalid --last %d: must be from 1 to %d", q.Limit, f.options.maxLimit)
	}
	if q.Since > f.options.maxAge {
		return q, usageErrorf("invalid --since: must be at most %d days", f.options.maxAge/(24*time.Hour))
	}

	if f.address != "" {
		if q.Address, err = api.ParseAddressFilter(f.address); err != nil {
			return q, usageErrorf("invalid --address %q: %w", f.address, err)
		}
	}
	if f.protocol != "" {
		if q.Protocol, err = model.ParseProtocol(f.protocol); err != nil {
			return q, usageErrorf("invalid --protocol: %w", err)
		}
	}
	return q, nil
}
