package cli

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/aclrules"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const aclRuleCommonHelp = `ACL is VPC/NAME, or NAME if that is unique or --vpc is set. The change is atomic,
and keeps concurrent changes to other rules. It is checked like an apply, and
prints the traffic that it opens or closes. Applying the ACL's original file again
undoes it.`

const aclRuleAddLong = `Add a rule to an ACL. The flags are the fields of a rule; see
"ovn-vpc explain acl.spec.rules". A rule without --cidrs, --tiers and
--address-groups matches any address. Lists are separated by commas, or given by
repeating the flag. An empty value is an error.

` + aclRuleCommonHelp

const aclRuleAddExample = `  # Allow SSH from one network, after the existing rules
  ovn-vpc acl rule add shop/web --protocol tcp --ports 22 --cidrs 192.0.2.0/24

  # Show what an early rule that blocks outgoing mail would close
  ovn-vpc acl rule add shop/web --number 5 --action deny --direction egress --protocol tcp --ports 25,587 --dry-run`

const aclRuleRemoveLong = `Remove rules from an ACL by number. "ovn-vpc describe acl" lists the numbers. If
one of the rules does not exist, none is removed.

` + aclRuleCommonHelp

const aclRuleRemoveExample = `  # Remove two rules
  ovn-vpc acl rule remove shop/web 20 30`

func (a *app) newACLCommand() *cobra.Command {
	return a.newParentCommand("acl", "Change the rules of an ACL", a.newACLRuleCommand())
}

func (a *app) newACLRuleCommand() *cobra.Command {
	return a.newParentCommand("rule", "Add or remove rules of an ACL", a.newACLRuleAddCommand(), a.newACLRuleRemoveCommand())
}

func (a *app) newACLRuleAddCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "add ACL",
		Short:             "Add a rule to an ACL",
		Long:              aclRuleAddLong,
		Example:           aclRuleAddExample,
		Args:              a.requireArgs(1, 1, "expected one ACL, such as shop/web"),
		ValidArgsFunction: completeFirstArgs(1, a.completeACLs),
	}

	vpc := a.addVPCFlag(cmd, "VPC of the ACL")
	document := addRuleFlags(cmd)
	w := a.newWriteCommand(cmd)

	w.setRun(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter([]string{string(model.KindACL), args[0]}, *vpc)
		if err != nil {
			return err
		}
		rule, err := document.load(filterToID(filter))
		if err != nil {
			return err
		}

		return a.changeRules(ctx, w, filter, func(acl *model.Resource) (*model.Resource, error) {
			changed, _, err := aclrules.Add(acl, *rule)
			switch {
			case errors.Is(err, aclrules.ErrExists):
				err = usageErrorf("%w: choose another --number, or remove that rule first", err)
			case errors.Is(err, aclrules.ErrExhausted):
				err = &usageError{err}
			}
			return changed, err
		})
	})
	return cmd
}

func (a *app) newACLRuleRemoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "remove ACL NUMBER...",
		Aliases:           []string{"delete"},
		Short:             "Remove rules from an ACL",
		Long:              aclRuleRemoveLong,
		Example:           aclRuleRemoveExample,
		Args:              a.requireArgs(2, 1+2*model.MaxRules, "expected ACL NUMBER..., such as shop/web 20"),
		ValidArgsFunction: completeFirstArgs(1, a.completeACLs),
	}

	vpc := a.addVPCFlag(cmd, "VPC of the ACL")
	w := a.newWriteCommand(cmd)

	w.setRun(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter([]string{string(model.KindACL), args[0]}, *vpc)
		if err != nil {
			return err
		}

		var numbers []int
		for _, arg := range args[1:] {
			number, err := strconv.Atoi(arg)
			if err != nil || number < 1 {
				return usageErrorf("invalid rule number %q: must be a positive integer", arg)
			}
			numbers = append(numbers, number)
		}

		return a.changeRules(ctx, w, filter, func(acl *model.Resource) (*model.Resource, error) {
			return aclrules.Remove(acl, numbers...)
		})
	})
	return cmd
}

// changeRules replaces an ACL with modify(acl). It starts over if the ACL changes in between.
func (a *app) changeRules(ctx context.Context, w *writeCommand, f api.Filter, modify func(*model.Resource) (*model.Resource, error)) error {
	b, err := a.openBackend(ctx, northboundOnly)
	if err != nil {
		return err
	}
	defer b.Close()

	replaceACL := func(ctx context.Context, writer backend) (*api.Result, error) {
		return a.retryIfModified(ctx, writer, f, func(stored *model.Resource) (*api.Result, error) {
			changed, err := modify(stored)
			if err != nil {
				return nil, err
			}
			return writer.Replace(ctx, changed, model.Version(stored), w.wait)
		})
	}

	_, err = w.run(ctx, b, change{execute: replaceACL})
	return err
}

func (a *app) completeACLs(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeName(cmd, model.KindACL, cmd.Flag("vpc").Value.String(), prefix), cobra.ShellCompDirectiveNoFileComp
}

// ruleDocument collects flags as the fields of a rule, so that they are parsed and checked like a file.
// For example, "--protocol tcp --ports 80,443" becomes {"protocol": "tcp", "ports": ["80", "443"]}.
type ruleDocument map[string]any

// addRuleFlags adds a flag for each field of a rule. The returned document is empty at first: each flag
// has a handler that fills in its field when cobra parses the command line.
func addRuleFlags(cmd *cobra.Command) ruleDocument {
	rule := ruleDocument{}
	add := func(name, usage string, set func(string) error, choices ...string) {
		cmd.Flags().Func(name, usage, set)
		registerCompletion(cmd, name, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp))
	}

	// --icmp-type and --icmp-code share a nested object, which the rule gets only if one of them is used.
	icmp := ruleDocument{}
	setICMP := func(field string) func(string) error {
		return func(text string) error {
			rule["icmp"] = icmp
			return icmp.setInteger(field)(text)
		}
	}

	add("number", "Position in the order of evaluation (default: the highest number plus 1)", rule.setInteger("number"))
	add("action", "allow, deny or reject (default allow)", rule.setText("action"), "allow", "deny", "reject")
	add("direction", "ingress or egress (default ingress)", rule.setText("direction"), "ingress", "egress")
	add("protocol", "all, tcp, udp, sctp, icmp, icmpv6, or an IP protocol number (default all)", rule.setText("protocol"),
		"all", "tcp", "udp", "sctp", "icmp", "icmpv6")
	add("ports", "Destination ports or ranges, such as 80,8000-9000 (default: all ports)", rule.appendList("ports"))
	add("icmp-type", "ICMP type (default: all types)", setICMP("type"))
	add("icmp-code", "ICMP code (default: all codes)", setICMP("code"))
	add("cidrs", "Remote prefixes: the source for ingress, the destination for egress", rule.appendList("cidrs"))
	add("tiers", "Remote tiers", rule.appendList("tiers"))
	add("address-groups", "Remote address groups", rule.appendList("addressGroups"))
	add("log", "Severity at which to log matching packets", rule.setText("log"), "alert", "warning", "notice", "info", "debug")
	add("description", "Description of the rule", rule.setText("description"))
	return rule
}

// errEmptyValue catches unset shell variables: --cidrs "$ADMIN" must not match any address.
var errEmptyValue = errors.New("must not be empty or contain an empty item")

// setText returns a flag handler that stores the value in a field.
func (d ruleDocument) setText(field string) func(string) error {
	return func(text string) error {
		if strings.TrimSpace(text) == "" {
			return errEmptyValue
		}
		d[field] = text
		return nil
	}
}

// setInteger is like setText, for a number.
func (d ruleDocument) setInteger(field string) func(string) error {
	return func(text string) (err error) {
		if d[field], err = strconv.Atoi(text); err != nil {
			return errors.New("must be an integer")
		}
		return nil
	}
}

// appendList returns a flag handler that adds comma-separated items to a field.
func (d ruleDocument) appendList(field string) func(string) error {
	return func(text string) error {
		items, _ := d[field].([]string)
		for item := range strings.SplitSeq(text, ",") {
			items = append(items, strings.TrimSpace(item))
		}
		if slices.Contains(items, "") {
			return errEmptyValue
		}
		d[field] = items
		return nil
	}
}

// load returns the rule. Its number is 0 if --number is not set.
func (d ruleDocument) load(acl model.ID) (*model.Rule, error) {
	// With only its defaults, a rule allows all traffic. The user must ask for that explicitly.
	describesRule := func(field string) bool {
		return !slices.Contains([]string{"number", "direction", "log", "description"}, field)
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(d)), describesRule) {
		return nil, usageErrorf("describe the rule with flags, such as --protocol tcp --ports 443; to allow everything, use --protocol all")
	}

	data, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}

	rule, diags := manifest.LoadRule(manifest.Input{Data: data}, acl)
	// The positions refer to the generated JSON, which the user has never seen.
	for i := range diags {
		diags[i].Line, diags[i].Column = 0, 0
	}
	return rule, api.Invalid(diags)
}
