package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const aclReplaceLong = `Replace the ACL of a tier atomically. The tier is never left without an ACL.

NEWACL is an ACL of the same VPC, or the built-in default-allow or default-deny.
The tier can also be written as "VPC TIER", or as TIER with --vpc.

The change is rejected (exit code 3) if it violates an expectation, or if
--confirm-opens is set and it opens traffic that --allow-open does not list.
See "ovn-vpc apply --help" for these checks.`

const aclReplaceExample = `  # Switch tier "web" of VPC "shop" to the ACL "maintenance"
  ovn-vpc acl replace shop/web maintenance

  # Switch to the ACL "public" only if that opens nothing but HTTPS
  ovn-vpc acl replace shop/web public --confirm-opens --allow-open 'outside -> web tcp 443'`

const aclReplaceArgs = "expected VPC/TIER NEWACL, or TIER NEWACL with --vpc"

func (a *app) newACLCommand() *cobra.Command {
	return a.newParentCommand("acl", "Change the rules of an ACL, or the ACL of a tier", a.newACLReplaceCommand(), a.newACLRuleCommand())
}

func (a *app) newACLReplaceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "replace VPC/TIER NEWACL",
		Short:             "Replace the ACL of a tier",
		Long:              aclReplaceLong,
		Example:           aclReplaceExample,
		Args:              a.requireArgs(2, 3, aclReplaceArgs),
		ValidArgsFunction: a.completeACLReplace,
	}
	vpcFlag := a.addVPCFlag(cmd, "VPC of the tier")
	w := a.newWriteCommand(cmd)
	w.setRun(func(ctx context.Context, args []string) error {
		vpc, tier, acl, err := parseACLReplaceArgs(args, *vpcFlag)
		if err != nil {
			return err
		}
		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		defer b.Close()
		_, err = w.run(ctx, b, change{execute: func(ctx context.Context, b backend) (*api.Result, error) {
			return b.ReplaceACL(ctx, vpc, tier, acl, w.wait)
		}})
		return err
	})
	return cmd
}

// parseACLReplaceArgs parses "[VPC] TIER NEWACL", where both names can have the prefix "VPC/".
func parseACLReplaceArgs(args []string, vpcFlag string) (vpc, tier, acl string, err error) {
	vpc = vpcFlag
	if len(args) == 3 {
		if err := mergeVPC(&vpc, args[0]); err != nil {
			return "", "", "", err
		}
		args = args[1:]
	}
	names := [2]string(args)
	for i, arg := range names {
		if scope, name, ok := strings.Cut(arg, "/"); ok && scope != "" && name != "" {
			if err := mergeVPC(&vpc, scope); err != nil {
				return "", "", "", err
			}
			names[i] = name
		}
	}
	if vpc == "" || strings.Contains(vpc+names[0]+names[1], "/") {
		return "", "", "", usageErrorf(aclReplaceArgs)
	}
	return vpc, names[0], names[1], nil
}
