package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file finds the resources that the arguments of get, describe and wait select. Those commands call
// parseLookup, resolveAddresses and lookUp, and then checkMissing to report what was not found.

func isAddress(text string) bool {
	_, err := api.ParseAddress(text)
	return err == nil
}

// parseLookup is like parseFilters for the commands that only read. They also accept addresses with
// the kind "all" or without a kind, and a label selector.
func parseLookup(args []string, vpc, selector string, validKinds []string) ([]api.Filter, error) {
	if isAddress(args[0]) {
		args = slices.Concat([]string{kindAll}, args)
	}
	if len(args) > 1 {
		name := args[1][strings.LastIndex(args[1], "/")+1:] // without "VPC/"
		if isAddress(name) && !slices.Contains(validKinds, kindAll) {
			validKinds = append(validKinds, kindAll)
		}
	}

	labels, err := api.ParseSelector(selector)
	if err != nil {
		return nil, &usageError{err}
	}
	filters, err := parseFilters(args, vpc, validKinds)
	for i := range filters {
		filters[i].Selector = labels
	}
	return filters, err
}

// resolveAddresses moves each name that is an address to Filter.Address. A MAC address with hyphens is
// also a valid name; it remains a name if a resource has it.
func resolveAddresses(ctx context.Context, b backend, filters []api.Filter) error {
	for i, f := range filters {
		address, err := api.ParseAddress(f.Name)
		if err != nil {
			continue
		}

		if f.Kind != "" && model.VPCID(f.Name).HasValidNames() {
			named, err := b.Get(ctx, f)
			if err != nil {
				return err
			}
			if len(named) > 0 {
				continue
			}
		}

		filters[i].Name = ""
		filters[i].Address = address
	}
	return nil
}

// lookupResult holds the resources that a list of filters selects.
type lookupResult struct {
	objects   []api.Object // without duplicates, grouped by kind, otherwise in the order of the filters
	unmatched []api.Filter
}

// lookUp reads the resources of each filter. Built-in ACLs are selected only by name.
func lookUp(ctx context.Context, b backend, filters []api.Filter) (result lookupResult, err error) {
	seen := map[model.ID]bool{}
	ranks := map[model.Kind]int{} // the order in which the kinds first appear
	for _, f := range filters {
		objects, err := b.Get(ctx, f)
		if err != nil {
			return result, err
		}
		if len(objects) == 0 {
			result.unmatched = append(result.unmatched, f)
		}

		for _, o := range objects {
			id := o.Resource.ID()
			isHidden := f.Name == "" && isBuiltin(id)
			if seen[id] || isHidden {
				continue
			}

			if _, ranked := ranks[id.Kind]; !ranked {
				ranks[id.Kind] = len(ranks)
			}
			seen[id] = true
			result.objects = append(result.objects, o)
		}
	}

	slices.SortStableFunc(result.objects, func(x, y api.Object) int { return ranks[x.Resource.Kind] - ranks[y.Resource.Kind] })
	return result, nil
}

// checkMissing returns an error for each name, address or VPC that was not found.
func (r lookupResult) checkMissing(ctx context.Context, b backend) error {
	var errs []error
	for _, f := range r.unmatched {
		if f.Address != "" && slices.ContainsFunc(r.objects, func(o api.Object) bool { return o.Resource.HasAddress(f.Address) }) {
			continue // another of the requested kinds has the address
		}
		err := checkEmptyResult(ctx, b, f)
		if err != nil && !slices.ContainsFunc(errs, func(other error) bool { return other.Error() == err.Error() }) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// checkEmptyResult is called for a filter that matched nothing. It returns a not-found error if the
// filter has a name, an address, or a VPC that does not exist.
func checkEmptyResult(ctx context.Context, b backend, filter api.Filter) error {
	if filter.Address != "" {
		return newAddressNotFoundError(filter)
	}

	// An empty list is no error, unless its VPC does not exist. Then the VPC is reported as not found.
	if filter.Name == "" {
		if filter.VPC == "" {
			return nil
		}
		filter = api.Filter{Kind: model.KindVPC, Name: filter.VPC}
		if vpc, err := b.Get(ctx, filter); err != nil || len(vpc) != 0 {
			return err
		}
	}

	// List the other resources of the kind, to suggest a name.
	all, err := b.Get(ctx, api.Filter{Kind: filter.Kind, VPC: filter.VPC})
	if err != nil {
		return err
	}
	return newNotFoundError(filter, all)
}

func newAddressNotFoundError(f api.Filter) error {
	where := ""
	if f.VPC != "" {
		where = " in VPC " + f.VPC
	}
	if f.Kind == "" {
		return fmt.Errorf("resource with address %s not found%s", f.Address, where)
	}
	return fmt.Errorf("%s with address %s not found%s (to search all kinds, run: ovn-vpc get all %[2]s)", f.Kind, f.Address, where)
}

// formatRef returns KIND/[VPC/]NAME, which parseFilters accepts.
func formatRef(id model.ID) string { return strings.ToLower(string(id.Kind)) + "/" + qualifiedName(id) }
