package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const deleteLong = `Delete resources by name, by label, or all resources that are listed in files. The
resources of one VPC are deleted in one transaction.

-l takes a label selector, as in "ovn-vpc get". It searches all VPCs unless --vpc
is set, and KIND may be "all". On a terminal, it shows the plan and asks first.

A resource that is in use cannot be deleted; the error lists its dependents.
--cascade deletes the dependents too. On a terminal, that shows the plan and asks
first, and so does deleting a VPC together with other resources.

A VPC with spec.deletionProtection cannot be deleted. A deletion that violates a
remaining expectation is rejected (exit code 3) unless --override-expectations is set.
A deletion can also open traffic, for example that of a blackhole route. The output
lists the traffic that opens and closes, and --keep-closed works as for apply.

Deleting an attachment unassigns its floating IPs and removes it from load
balancers and virtual IPs. Deleting a virtual IP unassigns its floating IPs.

With --cascade, a group is removed from the rules and attachments that name it. An
attachment that has no other security group is deleted, not left unfiltered.
A route with spec.tiers that loses its next hop becomes a blackhole. If a public
address leads into one of its tiers, the deletion is rejected instead.

If a NAME does not exist, nothing is deleted. With -f, resources that do not exist
are skipped with a warning. --ignore-not-found skips them silently in both cases.

If a resource's stored record is missing, specify VPC/NAME to delete its remaining
OVN rows. Deleting a corrupt record requires --overwrite-corrupt, even with
--cascade.

To delete thousands of attachments, increase --timeout, for example to 5m.`

const deleteExample = `  # Delete an attachment
  ovn-vpc delete attachment shop/web-1

  # Delete several resources
  ovn-vpc delete attachment web-1 web-2 --vpc shop
  ovn-vpc delete tier/shop/db acl/shop/db

  # Delete the attachments that have a label
  ovn-vpc delete attachments --vpc shop -l env=test

  # Succeed even if the attachment is already gone
  ovn-vpc delete attachment shop/web-1 --ignore-not-found

  # Preview the deletion of a VPC
  ovn-vpc delete vpc shop --cascade --dry-run

  # Delete a VPC and everything in it
  ovn-vpc delete vpc shop --cascade

  # Delete the resources that are listed in a directory
  ovn-vpc delete -f examples/three-tier/`

type deleteOptions struct {
	*writeCommand
	cascade        bool
	ignoreNotFound bool
}

func (a *app) newDeleteCommand() *cobra.Command {
	const expectedArgs = "expected KIND NAME or -f FILE"
	cmd := &cobra.Command{
		Use:               "delete {KIND NAME... | KIND/NAME... | KIND -l SELECTOR | -f FILE}",
		Short:             "Delete resources by name, by label or from files",
		Long:              deleteLong,
		Example:           deleteExample,
		Args:              a.requireArgs(0, math.MaxInt, expectedArgs),
		ValidArgsFunction: a.completeKindsAndNames(kindNames()),
	}

	opts := deleteOptions{writeCommand: a.newWriteCommand(cmd)}
	opts.addYesFlag()
	paths := addFilenameFlag(cmd)
	vpc := a.addVPCFlag(cmd, "VPC of the resources")
	cmd.Flags().BoolVar(&opts.cascade, "cascade", false, "Also delete dependent resources")
	selector := addSelectorFlag(cmd)
	cmd.Flags().BoolVar(&opts.ignoreNotFound, "ignore-not-found", false, "Skip resources that do not exist")
	a.addOverwriteCorruptFlag(cmd, "Allow deleting corrupt records")

	opts.setRun(func(ctx context.Context, args []string) error {
		hasSelector := cmd.Flags().Changed("selector")
		switch {
		case len(*paths) > 0 && hasSelector:
			return usageErrorf("-f and -l cannot be used together")
		case hasSelector:
			return a.deleteByLabel(ctx, args, *vpc, *selector, opts)
		case len(*paths) > 0 && len(args) > 0:
			return usageErrorf("KIND NAME and -f cannot be used together")
		case len(*paths) > 0 && *vpc != "":
			return usageErrorf("-f and --vpc cannot be used together")
		case len(*paths) > 0:
			return a.deleteFromFiles(ctx, *paths, opts)
		case len(args) == 0:
			return usageErrorf(expectedArgs)
		}

		filters, err := parseNamedFilters(args, *vpc)
		if err != nil {
			return err
		}
		return a.deleteByName(ctx, filters, opts)
	})
	return cmd
}

func (a *app) deleteByLabel(ctx context.Context, args []string, vpc, selector string, opts deleteOptions) error {
	if strings.TrimSpace(selector) == "" { // an unset shell variable must not select everything
		return usageErrorf("-l must not be empty")
	}
	if len(args) != 1 || strings.Contains(args[0], "/") || isAddress(args[0]) {
		return usageErrorf("-l needs a KIND and no names, as in: delete attachments -l env=test")
	}
	filters, err := parseLookup(args, vpc, selector, append(kindNames(), kindAll))
	if err != nil {
		return err
	}

	b, err := a.openBackend(ctx, northboundOnly)
	if err != nil {
		return err
	}
	defer b.Close()

	found, err := lookUp(ctx, b, filters)
	if err != nil {
		return err
	}
	if !opts.ignoreNotFound {
		if err := found.checkMissing(ctx, b); err != nil { // the VPC does not exist
			return err
		}
	}

	var ids []model.ID
	for _, o := range found.objects {
		ids = append(ids, o.Resource.ID())
	}

	opts.ignoreNotFound = true // someone else may delete a selected resource first
	deletion := opts.newChange(ids, nil)
	deletion.ask = askAboutDeletions
	_, err = opts.run(ctx, b, deletion)
	return err
}

func (a *app) deleteByName(ctx context.Context, filters []api.Filter, opts deleteOptions) error {
	b, err := a.openBackend(ctx, northboundOnly)
	if err != nil {
		return err
	}
	defer b.Close()

	ids, missing, err := a.resolveNames(ctx, b, filters, opts)
	if err != nil {
		return err
	}

	_, err = opts.run(ctx, b, opts.newChange(ids, nil))
	if notFound, ok := errors.AsType[*api.NotFoundError](err); ok && missing[notFound.ID] != nil {
		return missing[notFound.ID] // includes suggestions
	}
	return err
}

// resolveNames returns the distinct IDs that the filters name. A resource that is not found is included if
// its ID is complete, because it may still have rows or a corrupt record. missing holds the error to show
// for each such ID if the deletion finds nothing either.
func (a *app) resolveNames(ctx context.Context, b backend, filters []api.Filter,
	opts deleteOptions) (ids []model.ID, missing map[model.ID]error, err error) {
	missing = map[model.ID]error{}

	// listed caches all resources of a kind in a VPC.
	type listKey struct {
		kind model.Kind
		vpc  string
	}
	listed := map[listKey][]api.Object{}

	for _, f := range filters {
		key := listKey{f.Kind, f.VPC}
		candidates, isListed := listed[key]
		switch {
		case isListed: // an earlier filter had the same kind and VPC
		case len(filters) > 1: // one list is cheaper than many lookups
			candidates, err = b.Get(ctx, api.Filter{Kind: f.Kind, VPC: f.VPC})
			listed[key] = candidates
		default:
			candidates, err = findCandidates(ctx, b, f)
		}
		if err != nil {
			return nil, nil, err
		}

		object, matchErr := matchObject(f, candidates)
		isNotFound := errors.As(matchErr, new(*api.NotFoundError))
		if matchErr != nil && !isNotFound { // the name is ambiguous
			return nil, nil, matchErr
		}

		// Without a match and without a VPC, there is no ID to pass to the backend.
		hasCompleteID := f.VPC != "" || f.Kind.Global()
		if isNotFound && !hasCompleteID {
			if len(a.skipped) > 0 { // the list has left out corrupt records, and the name may be one of those
				return nil, nil, fmt.Errorf("%w; to delete a resource with a corrupt record, specify VPC/NAME", matchErr)
			}
			if !opts.ignoreNotFound {
				return nil, nil, matchErr
			}
			continue
		}

		var id model.ID
		if isNotFound {
			id = filterToID(f)
			missing[id] = matchErr
		} else {
			id = object.Resource.ID()
		}
		if isBuiltin(id) {
			return nil, nil, usageErrorf("%s is built in and cannot be deleted", id)
		}
		ids = append(ids, id)
	}

	slices.SortFunc(ids, model.CompareIDs)
	return slices.Compact(ids), missing, nil
}

// findCandidates returns the resources that match a filter with a name, or else those whose names can be suggested.
func findCandidates(ctx context.Context, b backend, f api.Filter) ([]api.Object, error) {
	if objects, err := b.Get(ctx, f); err == nil && len(objects) > 0 {
		return objects, nil
	}
	// The list skips a corrupt record, with a warning, and reports any other error again.
	return b.Get(ctx, api.Filter{Kind: f.Kind, VPC: f.VPC})
}

func (a *app) deleteFromFiles(ctx context.Context, paths []string, opts deleteOptions) error {
	set, warnings, err := a.loadFiles(ctx, paths, validateOffline)
	if err != nil {
		return err
	}
	if len(set.Resources) == 0 {
		return opts.reportNoChanges(warnings)
	}

	b, err := a.openBackend(ctx, northboundOnly)
	if err != nil {
		return err
	}
	defer b.Close()

	stored, err := listStoredIn(ctx, b, set)
	if err != nil {
		return err
	}

	// A resource with a corrupt record exists too, but the list has reported it in a.skipped instead.
	var ids []model.ID
	for _, r := range set.Resources {
		corrupt := slices.ContainsFunc(a.skipped, func(d diag.Diagnostic) bool { return d.Resource == r.ID().String() })
		if corrupt || slices.ContainsFunc(stored, func(o api.Object) bool { return o.Resource.ID() == r.ID() }) {
			ids = append(ids, r.ID())
		} else if !opts.ignoreNotFound {
			warnings = append(warnings, r.FieldWarning("metadata.name", "not found", "nothing to delete"))
		}
	}

	_, err = opts.run(ctx, b, opts.newChange(ids, warnings))
	return err
}

// listStoredIn lists the stored resources of the set's VPC, or all stored resources if the set is not confined
// to one VPC. It leaves out those with a corrupt record.
func listStoredIn(ctx context.Context, b backend, set *model.Set) ([]api.Object, error) {
	vpcs := set.VPCs()
	hasShared := slices.ContainsFunc(set.Resources, func(r *model.Resource) bool { return r.Scope() == model.SharedScope })
	if len(vpcs) != 1 || hasShared {
		return b.Get(ctx, api.Filter{})
	}
	return b.Get(ctx, api.Filter{VPC: vpcs[0]})
}

// newChange prepares the deletion of some resources. writeCommand.run then asks for approval if the
// change has an ask function, executes the change, and prints the result.
func (o deleteOptions) newChange(ids []model.ID, warnings diag.Diagnostics) change {
	deletion := change{
		execute: func(ctx context.Context, writer backend) (*api.Result, error) {
			return o.deleteIDs(ctx, writer, ids)
		},
		warnings: warnings,
	}

	deletesVPC := slices.ContainsFunc(ids, func(id model.ID) bool { return id.Kind == model.KindVPC })
	deletesVPCAndMore := deletesVPC && len(ids) > 1
	if o.cascade || deletesVPCAndMore {
		deletion.ask = askAboutDeletions
	}
	return deletion
}

// deleteIDs deletes resources. With ignoreNotFound, it tries again without each one that does not exist.
// Looking the resources up first would not do: a resource without a stored record may still have rows to
// delete, and someone else may delete a resource after the lookup.
func (o deleteOptions) deleteIDs(ctx context.Context, b backend, ids []model.ID) (*api.Result, error) {
	for {
		result, err := b.Delete(ctx, ids, o.cascade, o.wait)
		notFound, isNotFound := errors.AsType[*api.NotFoundError](err)
		if !o.ignoreNotFound || !isNotFound || !slices.Contains(ids, notFound.ID) {
			return result, err
		}
		ids = slices.DeleteFunc(slices.Clone(ids), func(id model.ID) bool { return id == notFound.ID })
	}
}
