package provider

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// objectType maps the resources of one kind to objects. Their attributes are the fields of the metadata
// and of the spec, side by side. The name and the VPC are not among them, because a member has neither.
//
// The server normalizes values: for example, it numbers the rules of an ACL and fills in their defaults. But
// OpenTofu requires that the state repeats the configuration. So the state keeps the user's spelling for as
// long as it means the same as the stored resource. To compare two spellings, normalize both.
//
// Read calls refresh, ModifyPlan calls plan, and Create and Update call load and then complete.
type objectType struct {
	kind           model.Kind
	metadata, spec attribute
}

func newObjectType(kind model.Kind) objectType {
	t := objectType{kind: kind, metadata: newAttribute(lookupField(kind, "metadata")), spec: newAttribute(lookupField(kind, "spec"))}
	t.metadata.children = slices.DeleteFunc(t.metadata.children, func(a attribute) bool {
		return a.ReadOnly || a.IsExportOnly || a.Name == nameKey || a.Name == vpcKey
	})
	for i, a := range t.spec.children {
		hasDefault := a.Default != nil || a.Computed != ""
		t.spec.children[i].isComputed = !a.Required && hasDefault
	}
	return t
}

// lookupField returns the zero Field if the kind has no such field.
func lookupField(kind model.Kind, path ...string) schema.Field {
	field, _ := schema.Describe(kind).Lookup(path...)
	return field
}

func (t objectType) listAttributes() []attribute {
	return slices.Concat(t.metadata.children, t.spec.children)
}

// load returns the resource that an object describes, as the server would decode it.
// It omits the attributes that are unknown, so the server chooses their values. All others must be fully known.
func (t objectType) load(id model.ID, object values) (*model.Resource, diag.Diagnostics) {
	pick := func(part attribute) values {
		picked := values{}
		for _, a := range part.children {
			if _, isUnknown := object[a.Name].(unknown); !isUnknown {
				setValue(picked, a.Name, withoutNullEntries(object[a.Name]))
			}
		}
		return picked
	}

	data, _ := json.Marshal(values{"metadata": pick(t.metadata), "spec": pick(t.spec)}) // values come from JSON types
	r, problems := manifest.LoadOne(manifest.Input{Data: data}, id)
	if r != nil && !problems.HasErrors() && isOpenByOmission(r) {
		problems = append(problems, rejectOpenGroup(r))
	}
	return r, problems
}

// flatten returns the object for a resource, in the server's spelling.
func (t objectType) flatten(r *model.Resource) values {
	object := t.spec.convert(r.Spec).(values)
	maps.Copy(object, t.metadata.convert(r.Metadata).(values))
	for _, a := range t.spec.children {
		if object[a.Name] == nil {
			setValue(object, a.Name, a.convert(a.Default))
		}
	}
	confirmOpenGroup(r, object)
	return object
}

// normalize returns an object in the server's spelling, or nil if it is invalid or not known. If stored is
// not nil, the result has the values that the object would inherit from it.
func (t objectType) normalize(id model.ID, object values, stored *model.Resource) values {
	if object == nil || hasUnknown(object) {
		return nil
	}
	r, problems := t.load(id, object)
	if problems.HasErrors() {
		return nil
	}
	if stored != nil {
		r = r.Inherit(stored)
	}
	return t.flatten(r)
}

// refresh returns the state for a stored resource. prior is nil for a resource that is new to the state.
func (t objectType) refresh(prior values, stored *model.Resource) values {
	current := t.flatten(stored)
	expected := t.normalize(stored.ID(), prior, stored)
	var shortest values
	state := values{}

	for _, a := range t.listAttributes() {
		isUnchanged := expected != nil && isEqual(expected[a.Name], current[a.Name])
		canKeepComputed := isUnchanged && prior[a.Name] != nil
		switch {
		case a.isLeftToOthers(prior):
			// The attribute stays null; see kept.go.
		case a.isComputed && !canKeepComputed:
			setValue(state, a.Name, current[a.Name])
		case isUnchanged: // keep the user's spelling
			setValue(state, a.Name, prior[a.Name])
		default: // imported, or changed by someone else: guess how a user would write it
			if shortest == nil {
				shortest = t.shorten(stored)
			}
			setValue(state, a.Name, shortest[a.Name])
		}
	}
	return state
}

// shorten returns the object for a resource as a user would write it: without the optional values that make no difference.
func (t objectType) shorten(stored *model.Resource) values {
	want := t.flatten(stored)
	object := t.flatten(stored)
	removeRedundant(object, t.listAttributes(), func() bool { return isEqual(t.normalize(stored.ID(), object, stored), want) })
	return object
}

// removeRedundant tries to remove each optional attribute of an object, and keeps the changes after which isEquivalent holds.
func removeRedundant(object values, attributes []attribute, isEquivalent func() bool) {
	for _, a := range attributes {
		value := object[a.Name]
		if value == nil || a.isComputed {
			continue
		}

		delete(object, a.Name)
		if !a.Required && isEquivalent() {
			continue
		}
		object[a.Name] = value

		// The attribute is needed, but parts of it may not be.
		if a.shape == shapeObject {
			removeRedundant(value.(values), a.children, isEquivalent)
		}
		if a.shape == shapeList && a.hasObjectItems() {
			removeRedundantInItems(object, a, isEquivalent)
		}
	}
}

// removeRedundantInItems shortens a list of objects in an object. It changes all items at once, because
// trying each attribute of each item would take quadratic time.
func removeRedundantInItems(object values, list attribute, isEquivalent func() bool) {
	try := func(shorten func(item values) values) {
		before := object[list.Name].([]any)
		items := []any{}
		for _, item := range before {
			items = append(items, shorten(item.(values)))
		}
		object[list.Name] = items
		if !isEqual(items, before) && !isEquivalent() {
			object[list.Name] = before
		}
	}

	try(list.item.withoutDefaults)
	for _, child := range list.item.children { // such as the numbers of rules, if they count from 1
		try(func(item values) values {
			item = maps.Clone(item)
			delete(item, child.Name)
			return item
		})
	}
}

// withoutDefaults returns an object without the attributes that have their constant default, unless nothing would remain.
func (a attribute) withoutDefaults(object values) values {
	shortened := values{}
	for _, child := range a.children {
		value := object[child.Name]
		if nested, isObject := value.(values); isObject && child.shape == shapeObject {
			value = child.withoutDefaults(nested)
		}
		if !isEqual(value, child.convert(child.Default)) {
			setValue(shortened, child.Name, value)
		}
	}
	if len(shortened) == 0 {
		return object
	}
	return shortened
}

// listReplacing returns the immutable attributes that a configuration changes, or may change.
func (t objectType) listReplacing(config, prior values) (changed []attribute) {
	for _, a := range t.spec.children {
		value := config[a.Name]
		if value == nil {
			value = a.convert(a.Default)
		}
		if a.Immutable && !isEqual(value, prior[a.Name]) {
			changed = append(changed, a)
		}
	}
	return changed
}

// plan returns the planned state for a configuration. prior is nil if the object is created or replaced.
// Resolved attributes keep their values; see listResolved.
func (t objectType) plan(id model.ID, config, prior values) values {
	// normalize fails if any attribute is unknown. Assume that such attributes keep their prior values, so that
	// an unknown description, for example, does not make the gateway addresses of a tier unknown too.
	assumed := maps.Clone(config)
	for name, value := range config {
		if hasUnknown(value) && prior != nil {
			setValue(assumed, name, prior[name])
		}
	}
	wanted := t.normalize(id, assumed, nil)
	had := t.normalize(id, prior, nil)
	if wanted != nil && had != nil {
		wanted = t.keepGateways(id, assumed, prior)
	}

	isUnknown := func(name string) bool { return hasUnknown(config[name]) }
	mayChange := func(name string) bool {
		if slices.Contains(t.listResolved(config, prior), name) { // such as the offering that a token supplies
			return false
		}
		return isUnknown(name) || wanted == nil || had == nil || !isEqual(wanted[name], had[name])
	}

	planned := values{}
	for _, a := range t.listAttributes() {
		canDerive := wanted != nil && !slices.ContainsFunc(a.DependsOn, isUnknown)
		canKeep := prior != nil && !slices.ContainsFunc(a.DependsOn, mayChange)
		var value any
		switch {
		case config[a.Name] != nil || !a.isComputed:
			value = config[a.Name]
		case a.Computed == "": // the default is a constant
			value = a.convert(a.Default)
		case a.Computed == schema.Derived && canDerive:
			value = wanted[a.Name]
		case a.Computed != schema.Derived && canKeep:
			value = prior[a.Name] // if an address or MAC became unknown, OpenTofu might replace the VM that uses it
		default:
			value = unknown{}
		}
		setValue(planned, a.Name, value)
	}
	return planned
}

// keepGateways is normalize for two valid objects. A tier gets the gateways that the server would keep from prior.
func (t objectType) keepGateways(id model.ID, object, prior values) values {
	r, _ := t.load(id, object)
	old, _ := t.load(id, prior)
	return t.flatten(r.KeepGateways(old))
}

// respell gives the attributes of a plan their prior spelling if they mean the same, and OpenTofu allows it.
func (t objectType) respell(id model.ID, planned, prior values) {
	wanted := t.normalize(id, planned, nil)
	had := t.normalize(id, prior, nil)
	if wanted == nil || had == nil {
		return
	}
	for _, a := range t.listAttributes() {
		if isEqual(wanted[a.Name], had[a.Name]) && a.canKeepSpelling(planned[a.Name], prior[a.Name]) {
			setValue(planned, a.Name, prior[a.Name])
		}
	}
}

// listResolved returns the attributes whose values the server determines again on a write.
func (t objectType) listResolved(config, planned values) (names []string) {
	for _, a := range t.spec.children {
		if a.Computed == schema.Resolved && config[a.Name] == nil && planned[a.Name] != nil {
			names = append(names, a.Name)
		}
	}
	return names
}

// complete replaces the unknown attributes of a planned state with those of the stored resource. If that is nil, they become null.
func (t objectType) complete(planned values, stored *model.Resource) {
	var current values
	if stored != nil {
		current = t.flatten(stored)
	}
	for _, a := range t.listAttributes() {
		if hasUnknown(planned[a.Name]) {
			setValue(planned, a.Name, current[a.Name])
		}
	}
}
