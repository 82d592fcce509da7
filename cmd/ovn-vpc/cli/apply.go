package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const applyLong = `Create or update resources from files.

The changes to a VPC are normally committed in one transaction; "ovn-vpc plan"
shows when more are needed. Applying the same files again changes nothing.
The output lists the traffic that the change opened and closed.

A field that the input omits returns to its default, with these exceptions. A VPC
keeps its offering, and an attachment stays suspended. deletionProtection and
logConnections of a VPC, chassis of a gateway, and chassis, migratingTo, interfaceID,
bandwidth and plug of an attachment keep a value that another command or manager
has set.

--prune deletes the resources that the files of the same --manager listed before,
and that are not in the input. It keeps those that the files of another manager
still list, and names them in a warning. A manager lists what its apply creates,
and everything that it applies with --prune.
If the manager has listed a VPC, a prune in that VPC needs the VPC's own document.

--prune affects only the VPCs that the input refers to. If you have set --manager,
it is rejected (exit code 3) if that manager also lists resources in other VPCs.
--prune-in says that the input is all that the manager has in the VPCs that match
its patterns, and prunes those too. Use it only with all of the manager's files
for those VPCs. If all files of a VPC are gone, with the VPC's own document, the
VPC stays with its resources and a warning, unless another named manager lists it.

A prune never deletes a VPC, an offering or an external network. It rejects a file
or a -f directory without resources (exit code 3); write "items: []" in a file that
is meant to be empty. On a terminal, a prune that deletes shows the plan and asks first.
In a VPC with spec.deletionProtection, a prune that deletes attachments or
floating IPs, or releases public addresses, is rejected (exit code 3) unless you
answer that question or set --yes.

Without --prune, if the input contains the VPC itself, a warning names the
resources that --prune would delete.

--keep-closed rejects a change (exit code 3) that allows new traffic inside the
VPC, or with peers or outside. --allow-open does the same, except for the traffic
that it lists. Give it a "+" line of "ovn-vpc plan". A line without "from", "to"
or "via" covers all addresses of both ends, and every way between them, such as
a new floating IP. A line covers only the VPC at its start. It may omit that VPC
if the input concerns no other.

Both flags check only the traffic that a plan shows. One more guest with the same
tier and security groups as another opens nothing.

--keep-connections rejects a change (exit code 3) that would break a connection
that the VPC has recorded; see "ovn-vpc connections". It also rejects the change
if it cannot tell, for example because the VPC does not set spec.logConnections,
no guest is running, an agent does not answer, or an agent's recording is full.
The recording misses the traffic of stateless tiers, and often that inside a
tier. It also cannot tell what a firewall guest does with a connection. Where
there is such traffic, the flag accepts only changes that cannot touch it.

A change that violates an existing or new expectation is rejected (exit code 3).
--override-expectations applies it anyway and records the override.

--confirm-within rolls the change back unless "ovn-vpc confirm" is run in time.
Moved guests move back, but new attachments and floating IPs stay. The command waits,
and exits with 0 after a confirmation, 1 after a rollback, or 4 if the rollback
fails and the change is still in effect. SIGINT and SIGTERM roll back immediately.
If the process is killed, a running server or the next command that changes the
VPC rolls back after the deadline. While a change is unconfirmed, only attachments
and floating IPs can be changed; other changes to the VPC fail with exit code 4.

A corrupt stored record blocks changes to its VPC (exit code 1), except to
unrelated attachments and floating IPs. Other VPCs in the input are still
applied. --overwrite-corrupt replaces the record with the spec from the input.`

const applyExample = `  # Apply all specs in a directory
  ovn-vpc apply -f examples/three-tier/

  # Also delete resources that were removed from the files, and wait for ovn-northd
  ovn-vpc apply -f shop/ --prune --wait sb

  # In the job that applies all files of a team, also notice the removal of its last resource in a VPC
  ovn-vpc apply -f app/ --manager app --prune-in 'shop-*'

  # Apply specs from standard input
  ovn-vpc get tiers -o json | ovn-vpc apply -f -

  # Fail if the change opens anything but MySQL from app to db
  ovn-vpc apply -f shop/ --allow-open 'shop: app -> db tcp 3306'

  # Fail if the change would break a recorded connection
  ovn-vpc apply -f shop/ --keep-connections

  # Roll back unless "ovn-vpc confirm shop" is run within a minute
  ovn-vpc apply -f shop/ --confirm-within 60s`

func (a *app) newApplyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "apply -f FILE",
		Short:   "Create or update resources from files",
		Long:    applyLong,
		Example: applyExample,
		Args:    a.requireNoFileArgs(),
	}

	var prune pruneFlags
	w := a.newWriteCommand(cmd)
	w.addYesFlag()
	cmd.Flags().Lookup("yes").Usage = "Do not ask for approval on a terminal, and approve a prune or a move in a protected VPC"
	paths := addFilenameFlag(cmd)
	prune.addTo(cmd, pruneUsage)
	a.addOverwriteCorruptFlag(cmd, "Overwrite corrupt records")
	cmd.Flags().Var((*confirmTimeout)(&a.flags.confirmWithin), "confirm-within",
		"Roll back the change unless it is confirmed within this time, such as 60s")
	registerCompletion(cmd, "confirm-within", cobra.NoFileCompletions)
	keepConnections := cmd.Flags().Bool("keep-connections", false, "Reject the change if it would break a recorded connection")

	w.setRun(func(ctx context.Context, _ []string) error {
		if *keepConnections {
			w.options.ConnectionCheck = api.KeepConnections
		}
		return a.applyFiles(ctx, w, *paths, prune)
	})
	return cmd
}

// applyFiles applies the specs in paths. The wait for confirmation is not limited by --timeout.
func (a *app) applyFiles(ctx context.Context, w *writeCommand, paths []string, prune pruneFlags) error {
	set, warnings, err := a.loadFilesToApply(ctx, paths, prune)
	if err != nil {
		return err
	}
	if len(set.Resources) == 0 && !prune.enabled {
		return w.reportNoChanges(warnings)
	}

	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()

	apply := change{
		execute: func(ctx context.Context, writer backend) (*api.Result, error) {
			return writer.Apply(ctx, set, prune.enabled, w.wait)
		},
		warnings: warnings,
	}
	if prune.enabled {
		apply.ask = askAboutDeletions
	}

	result, applyErr := w.run(ctx, b, apply)
	if applyErr == nil {
		a.noteNewImplicitDeny(set.Resources, listResultChanges(result))
	}

	if a.flags.confirmWithin == 0 || w.options.DryRun {
		return applyErr
	}

	// An apply that has failed may have committed some VPCs. Those still need a confirmation or a rollback.
	hasUnconfirmed := result != nil && len(result.Unconfirmed) > 0
	if applyErr != nil && !hasUnconfirmed {
		return applyErr
	}

	confirmErr := a.awaitConfirmations(w.cmd.Context(), b, result.Unconfirmed)
	if confirmErr != nil && applyErr != nil {
		// Only confirmErr is wrapped, so that it determines the exit code.
		return fmt.Errorf("%w; earlier error: %s", confirmErr, applyErr.Error())
	}
	return cmp.Or(confirmErr, applyErr)
}
