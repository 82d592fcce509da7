package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file parses the arguments with which commands such as get, patch and delete select resources,
// and builds the errors for unknown and ambiguous names.

// kindAll is the KIND argument that selects every kind.
const kindAll = "all"

// kindNames returns the lower-case names of all kinds.
func kindNames() []string {
	var names []string
	for _, kind := range model.Kinds() {
		names = append(names, strings.ToLower(string(kind)))
	}
	return names
}

// parseFilters parses the arguments "KIND[,KIND...] [[VPC/]NAME...]" or "KIND/[VPC/]NAME...", the form
// that -o name prints. It returns one filter for each kind and name, in the order of the arguments. vpc
// is the value of --vpc. KIND may be kindAll only if validKinds contains it. args must not be empty.
func parseFilters(args []string, vpc string, validKinds []string) ([]api.Filter, error) {
	pairs, err := splitArgs(args)
	if err != nil {
		return nil, err
	}

	var filters []api.Filter
	for _, pair := range pairs {
		f, err := parseKindAndName(pair[0], pair[1], vpc, validKinds)
		if err != nil {
			return nil, err
		}
		if f.Kind == model.KindVPC && len(pairs) == 1 && vpc != "" { // --vpc names the resource itself
			if err := mergeVPC(&vpc, f.Name); err != nil {
				return nil, err
			}
			f.VPC = ""
			f.Name = vpc
		}
		filters = append(filters, f)
	}

	// A global kind belongs to no VPC, so "get offerings --vpc shop" is a mistake. But in
	// "get offerings,tiers --vpc shop", the flag is meant for the tiers, and the offerings ignore it.
	hasScoped := slices.ContainsFunc(filters, func(f api.Filter) bool { return !f.Kind.Global() })
	var unique []api.Filter
	for _, f := range filters {
		if f.Kind.Global() && f.VPC != "" {
			if !hasScoped || vpc == "" {
				return nil, usageErrorf("kind %s is not scoped to a VPC: specify only its name", f.Kind)
			}
			isVPCList := f.Kind == model.KindVPC && f.Name == "" // --vpc narrows this list to one VPC
			if !isVPCList {
				f.VPC = ""
			}
		}

		if !slices.ContainsFunc(unique, func(other api.Filter) bool { return filterToID(other) == filterToID(f) }) {
			unique = append(unique, f)
		}
	}
	return unique, nil
}

// splitArgs returns a pair of KIND and [VPC/]NAME for each selection. The name may be empty.
func splitArgs(args []string) (pairs [][2]string, err error) {
	// The form "tier/web acl/shop/db".
	if strings.Contains(args[0], "/") {
		for _, arg := range args {
			kind, name, hasSlash := strings.Cut(arg, "/")
			if !hasSlash {
				return nil, usageErrorf("unexpected argument %q: %q already includes a name, so write each as KIND/NAME", arg, args[0])
			}
			if name == "" {
				return nil, usageErrorf("invalid name in %q: must be NAME or VPC/NAME", arg)
			}
			pairs = append(pairs, [2]string{kind, name})
		}
		return pairs, nil
	}

	// The form "tier,acl web db", which selects each name in each kind.
	for kind := range strings.SplitSeq(args[0], ",") {
		if len(args) == 1 {
			pairs = append(pairs, [2]string{kind, ""})
		}
		for _, name := range args[1:] {
			pairs = append(pairs, [2]string{kind, name})
		}
	}
	return pairs, nil
}

// parseKindAndName returns the filter for one pair of splitArgs. For kindAll, the filter's Kind is empty.
func parseKindAndName(kindArg, name, vpc string, validKinds []string) (api.Filter, error) {
	f := api.Filter{VPC: vpc, Name: name}
	if kindArg != kindAll || !slices.Contains(validKinds, kindAll) {
		kind, ok := model.ParseKind(kindArg)
		if !ok {
			return f, newUnknownKindError(kindArg, validKinds)
		}
		f.Kind = kind
	}

	if scope, rest, ok := strings.Cut(name, "/"); ok {
		if scope == "" || rest == "" || strings.Contains(rest, "/") {
			return f, usageErrorf("invalid name %q: must be NAME or VPC/NAME", name)
		}
		if vpc != "" && vpc != scope {
			return f, usageErrorf("the VPC in %q does not match --vpc %s", name, vpc)
		}
		f.VPC = scope
		f.Name = rest
	}

	if f.Kind == "" && f.Name != "" && !isAddress(f.Name) {
		return f, usageErrorf("a name requires a specific kind: one of %s", strings.Join(kindNames(), ", "))
	}
	return f, nil
}

func newUnknownKindError(word string, validKinds []string) error {
	if isChassisWord(word) {
		return usageErrorf("unknown kind %q: chassis are not stored resources; list them with ovn-vpc get chassis", word)
	}

	var words []string
	for _, kind := range model.Kinds() {
		info, _ := kind.Info()
		words = append(words, strings.ToLower(string(kind)), info.Plural)
		words = append(words, info.Aliases...)
	}
	if word == kindAll { // not a misspelling
		words = nil
	}
	return usageErrorf("unknown kind %q: %s", word, diag.Suggest(word, words, "must be one of "+strings.Join(validKinds, ", ")))
}

// parseNamedFilters is like parseFilters, but requires names.
func parseNamedFilters(args []string, vpc string) ([]api.Filter, error) {
	filters, err := parseFilters(args, vpc, kindNames())
	if err == nil && filters[0].Name == "" {
		return nil, usageErrorf("expected a name after %q", args[0])
	}
	return filters, err
}

// parseNamedFilter is like parseNamedFilters, but accepts only one resource.
func parseNamedFilter(args []string, vpc string) (api.Filter, error) {
	filters, err := parseNamedFilters(args, vpc)
	if err != nil {
		return api.Filter{}, err
	}
	if len(filters) > 1 {
		return api.Filter{}, usageErrorf("expected one resource, but got %d", len(filters))
	}
	return filters[0], nil
}

func filterToID(f api.Filter) model.ID { return model.ID{Kind: f.Kind, VPC: f.VPC, Name: f.Name} }

// matchObject returns the only one of the searched resources that has the filter's kind and name.
func matchObject(f api.Filter, searched []api.Object) (api.Object, error) {
	if err := checkUnambiguous(f, searched); err != nil {
		return api.Object{}, err
	}
	for _, o := range searched {
		if o.Resource.Kind == f.Kind && o.Resource.Metadata.Name == f.Name {
			return o, nil
		}
	}
	return api.Object{}, newNotFoundError(f, searched)
}

// checkUnambiguous returns an error if the filter has a name that matches several of the objects.
func checkUnambiguous(f api.Filter, objects []api.Object) error {
	var matches []string
	for _, o := range objects {
		if f.Name != "" && f.Matches(o) {
			matches = append(matches, qualifiedName(o.Resource.ID()))
		}
	}
	if len(matches) > 1 {
		return usageErrorf("%s name %q is ambiguous: specify one of %s", f.Kind, f.Name, strings.Join(matches, ", "))
	}
	return nil
}

// qualifiedName returns VPC/NAME, or NAME for a global resource.
func qualifiedName(id model.ID) string {
	if id.VPC == "" {
		return id.Name
	}
	return id.VPC + "/" + id.Name
}

// newNotFoundError returns an api.NotFoundError that suggests a similar name or, if there is none,
// lists the existing names.
func newNotFoundError(f api.Filter, all []api.Object) error {
	err := &api.NotFoundError{ID: filterToID(f)}
	if isAddress(f.Name) {
		return fmt.Errorf("%w (this command needs a name; to find it, run: ovn-vpc get all %s)", err, f.Name)
	}

	var names, qualified []string
	for _, o := range all {
		id := o.Resource.ID()
		if id.Kind != f.Kind {
			continue
		}
		if f.VPC == "" || id.Kind.Global() || id.VPC == f.VPC {
			names = append(names, id.Name)
			qualified = append(qualified, qualifiedName(id))
		}
	}
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w (%s)", err, diag.Suggest(f.Name, names, "available: "+diag.Abbreviate(qualified)))
}
