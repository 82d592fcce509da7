package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

const aclReplaceLong = `Replace the ACL of a tier atomically. The tier is never left without an ACL.

NEWACL is an ACL of the same VPC, or the built-in default-allow or default-deny.

The change is rejected (exit code 3) if it violates an expectation, or if
--confirm-opens is set and it opens traffic that --allow-open does not list.
See "ovn-vpc apply --help" for these checks.`

const aclReplaceExample = `  # Switch tier "web" of VPC "shop" to the ACL "maintenance"
  ovn-vpc acl replace shop web maintenance

  # Switch to the ACL "public" only if that opens nothing but HTTPS
  ovn-vpc acl replace shop web public --confirm-opens --allow-open 'outside -> web tcp 443'`

func (a *app) newACLCommand() *cobra.Command {
	return a.newParentCommand("acl", "Manage the ACLs of tiers", a.newACLReplaceCommand())
}

func (a *app) newACLReplaceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "replace VPC TIER NEWACL",
		Short:             "Replace the ACL of a tier",
		Long:              aclReplaceLong,
		Example:           aclReplaceExample,
		Args:              a.requireArgs(3, 3, "expected VPC TIER NEWACL"),
		ValidArgsFunction: a.completeACLReplace,
	}
	var openings openingFlags
	var wait api.Wait
	addOpeningFlags(cmd, &openings)
	a.addOverrideFlag(cmd)
	addWaitFlag(cmd, &wait)
	a.addOutputFlag(cmd, outputText, outputJSON)
	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		if err := openings.parse(); err != nil {
			return err
		}
		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		defer b.Close()
		vpc, tier, acl := args[0], args[1], args[2]
		if openings.confirm {
			return a.reportResult(b.ReplaceACLConfirmed(ctx, vpc, tier, acl, openings.allowed, wait))
		}
		return a.reportResult(b.ReplaceACL(ctx, vpc, tier, acl, wait))
	})
	return cmd
}
