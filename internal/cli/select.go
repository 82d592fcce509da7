package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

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

// parseFilter parses the arguments "KIND [[VPC/]NAME]" or "KIND/[VPC/]NAME", the form that -o name
// prints. vpc is the value of --vpc. KIND may be kindAll only if validKinds contains it.
func parseFilter(args []string, vpc string, validKinds []string) (api.Filter, error) {
	kindArg, name, hasSlash := strings.Cut(args[0], "/")
	if len(args) > 1 {
		if hasSlash {
			return api.Filter{}, usageErrorf("unexpected argument %q: %q already includes a name", args[1], args[0])
		}
		name = args[1]
	}
	f := api.Filter{VPC: vpc, Name: name}
	if kindArg != kindAll || !slices.Contains(validKinds, kindAll) {
		kind, ok := model.ParseKind(kindArg)
		if !ok {
			return f, usageErrorf("unknown kind %q: must be one of %s", kindArg, strings.Join(validKinds, ", "))
		}
		f.Kind = kind
	}
	if scope, rest, ok := strings.Cut(name, "/"); ok {
		if vpc != "" && vpc != scope {
			return f, usageErrorf("the VPC in %q does not match --vpc %s", name, vpc)
		}
		f.VPC, f.Name = scope, rest
	}
	switch {
	case f.Name == "" && (hasSlash || len(args) > 1) || strings.Contains(f.Name, "/"):
		return f, usageErrorf("invalid name in %q: must be NAME or VPC/NAME", strings.Join(args, " "))
	case f.Kind == "" && f.Name != "":
		return f, usageErrorf("a name requires a specific kind: one of %s", strings.Join(kindNames(), ", "))
	case f.Kind != "" && f.Kind.Global() && f.VPC != "":
		return f, usageErrorf("kind %s is not scoped to a VPC: specify only its name", f.Kind)
	}
	return f, nil
}

// parseNamedFilter is like parseFilter, but requires a name.
func parseNamedFilter(args []string, vpc string) (api.Filter, error) {
	f, err := parseFilter(args, vpc, kindNames())
	if err == nil && f.Name == "" {
		err = usageErrorf("expected a name after %q", args[0])
	}
	return f, err
}

func filterToID(f api.Filter) model.ID { return model.ID{Kind: f.Kind, VPC: f.VPC, Name: f.Name} }

// findObject returns the only resource with the filter's kind and name. It also returns all
// resources that it searched: those of the filter's VPC, or of every VPC.
func findObject(ctx context.Context, b backend, f api.Filter) (object api.Object, searched []api.Object, err error) {
	searched, err = b.Get(ctx, api.Filter{VPC: f.VPC})
	if err != nil {
		return api.Object{}, nil, err
	}
	var matches []string
	for _, o := range searched {
		if o.Resource.Kind == f.Kind && o.Resource.Metadata.Name == f.Name {
			object = o
			matches = append(matches, qualifiedName(o.Resource.ID()))
		}
	}
	switch len(matches) {
	case 0:
		return api.Object{}, nil, newNotFoundError(f, searched)
	case 1:
		return object, searched, nil
	}
	return api.Object{}, nil, usageErrorf("%s name %q is ambiguous: specify one of %s", f.Kind, f.Name, strings.Join(matches, ", "))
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
	var names, qualified []string
	for _, o := range all {
		if id := o.Resource.ID(); id.Kind == f.Kind && (f.VPC == "" || id.Kind.Global() || id.VPC == f.VPC) {
			names = append(names, id.Name)
			qualified = append(qualified, qualifiedName(id))
		}
	}
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w (%s)", err, diag.Suggest(f.Name, names, "available: "+diag.Abbreviate(qualified)))
}
