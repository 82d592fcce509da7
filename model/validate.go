package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Validator checks resources against each other. It reports errors only on
// input resources, which are those with a Source. If two of them conflict, the
// later one gets the error. Deletions are checked with Users.
type Validator struct {
	// Previous returns the stored version of a resource, or nil.
	Previous func(ID) *Resource
	// Complete reports whether the view holds everything in a scope. If it does
	// not, a missing reference is only a warning. Nil means that it always does.
	Complete func(vpc string) bool
	// SchemaVersion is the version of the northbound schema, or "" if unknown.
	SchemaVersion string
	// UnknownChassis reports whether OVN certainly has no such chassis. It may be nil.
	UnknownChassis func(name string) bool

	input    map[string][]*Resource // by scope
	position map[ID]int             // in the input, from 1
	warned   map[ID]bool

	view  View
	found Diagnostics
}

// NewValidator returns a validator for the input resources of one operation.
func NewValidator(input []*Resource, previous func(ID) *Resource) *Validator {
	v := &Validator{Previous: previous, input: ByVPC(input), position: map[ID]int{}, warned: map[ID]bool{}}
	for i, r := range input {
		v.position[r.ID()] = i + 1
	}
	return v
}

// Check validates a whole desired state, which consists of input and stored
// resources. See Validator for the other parameters.
func Check(set []*Resource, previous func(ID) *Resource, complete func(vpc string) bool) Diagnostics {
	v := NewValidator(slices.DeleteFunc(slices.Clone(set), func(r *Resource) bool { return !fromInput(r) }), previous)
	v.Complete = complete
	return v.Validate(NewGraph(set...), set)
}

// Validate checks some resources of the desired state: input resources, and the
// stored ones that depend on them.
func (v *Validator) Validate(desired View, resources []*Resource) Diagnostics {
	v.view, v.found = desired, nil
	for _, r := range resources {
		if fromInput(r) {
			v.checkRefs(r)
			v.checkClaims(r)
		}
		r.Spec.validate(v, r)
	}
	for _, vpc := range sortedKeys(ByVPC(resources)) {
		if vpc != "" {
			v.checkQuotas(vpc)
			v.checkTierOverlaps(vpc)
			v.checkVPCSize(vpc)
		}
	}
	v.found.Sort()
	return v.found
}

func fromInput(r *Resource) bool { return r.Source != nil }

// lastInput returns the VPC's last input resource of one of the kinds, or nil.
func (v *Validator) lastInput(vpc string, kinds ...Kind) *Resource {
	for _, kind := range kinds {
		for _, r := range slices.Backward(v.input[vpc]) {
			if r.Kind == kind {
				return r
			}
		}
	}
	return nil
}

// lastCreated returns the VPC's last new resource of a kind, or nil.
func (v *Validator) lastCreated(vpc string, kind Kind) *Resource {
	for _, r := range slices.Backward(v.input[vpc]) {
		if r.Kind == kind && v.Previous(r.ID()) == nil {
			return r
		}
	}
	return nil
}

// isValid reports whether the resource exists and Load found no error in the field.
func isValid(r *Resource, field string) bool {
	if r == nil || r.Source == nil {
		return r != nil
	}
	return !slices.ContainsFunc(r.Source.faulty, func(invalid string) bool {
		written := r.Source.written(field)
		return within(invalid, written) || within(written, invalid)
	})
}

// fieldRef is a field of a resource.
type fieldRef struct {
	r     *Resource
	field string
}

// reject reports an error if the field is part of the input.
func (v *Validator) reject(at fieldRef, code Code, problem, fix string) {
	if fromInput(at.r) {
		v.found = append(v.found, at.r.Fault(at.field, problem, fix).Coded(code))
	}
}

// warn reports a warning if the field is part of the input.
func (v *Validator) warn(at fieldRef, problem, fix string) {
	if fromInput(at.r) {
		v.found = append(v.found, at.r.Warning(at.field, problem, fix))
	}
}

// rejectEither reports a conflict on the first field if that is part of the
// input, and otherwise on the second.
func (v *Validator) rejectEither(first fieldRef, code Code, problem string, second fieldRef, secondCode Code, secondProblem, fix string) {
	if fromInput(first.r) {
		v.reject(first, code, problem, fix)
	} else {
		v.reject(second, secondCode, secondProblem, fix)
	}
}

func (v *Validator) checkRefs(r *Resource) {
	if vpc := VPCID(r.Metadata.VPC); !r.Kind.Global() && v.view.Get(vpc) == nil {
		if vpc.Name != "" {
			v.reportMissing(fieldRef{r, "metadata.vpc"}, vpc)
		}
		return
	}
	for _, ref := range r.Refs() {
		if !ref.Optional && ref.To.Name != "" && isValid(r, ref.Field) && ref.isActive(v.view) && v.view.Get(ref.To) == nil {
			v.reportMissing(fieldRef{r, ref.Field}, cmp.Or(ref.ShadowedBy, ref.To))
		}
	}
}

func (v *Validator) reportMissing(at fieldRef, id ID) {
	if v.Complete != nil && !v.Complete(id.Scope()) {
		if !v.warned[id] {
			v.warned[id] = true
			v.warn(at, fmt.Sprintf("%s is not in the input", id), "it is looked up in the database on apply")
		}
		return
	}
	names, fix := v.alternativeNames(id), "create it"
	if len(names) > 0 {
		fix += ", or use one of " + Abbreviate(names)
	}
	v.reject(at, "", fmt.Sprintf("there is no %s", id), suggest(id.Name, names, fix))
}

// alternativeNames returns the names to suggest instead of a missing resource.
// It never reveals a VPC that the input does not mention.
func (v *Validator) alternativeNames(id ID) []string {
	if id.Kind == KindVPC {
		return slices.DeleteFunc(sortedKeys(v.input), func(vpc string) bool { return vpc == "" || v.view.Get(VPCID(vpc)) == nil })
	}
	builtins := slices.DeleteFunc(Builtins(id.VPC), func(r *Resource) bool { return r.Kind != id.Kind })
	return namesOf(Sort(append(List(v.view, id.VPC, id.Kind), builtins...)))
}

// Abbreviate joins at most five names and counts the rest.
func Abbreviate(names []string) string {
	const limit = 5
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}

// checkClaims reports the values that a stored or earlier resource holds.
func (v *Validator) checkClaims(r *Resource) {
	for _, c := range r.Claims() {
		holder, taken := v.earlierHolder(r, c)
		if !taken || c.derivedFrom != nil && slices.Contains(v.view.Holders(*c.derivedFrom), holder) {
			continue
		}
		d := r.Fault(c.Field, fmt.Sprintf(c.problem, c.Value), c.fix).Coded(CodeTaken)
		if v.position[holder] == 0 && holder.Scope() != r.Scope() {
			d.Problem, d.Reveals = d.Problem+" a resource of VPC "+holder.Scope(), holder.Scope()
		} else if other := v.view.Get(holder); other != nil {
			d.Problem += fmt.Sprintf(" %s (%s)", holder, other.place())
		} else {
			d.Problem += fmt.Sprintf(" %s, whose record is missing or corrupt", holder)
		}
		v.found = append(v.found, d)
	}
}

func (v *Validator) earlierHolder(r *Resource, c Claim) (ID, bool) {
	if c.Advisory {
		return ID{}, false
	}
	holders := append(v.view.Holders(c), r.ID())
	first := slices.MinFunc(holders, func(a, b ID) int { return cmp.Compare(v.position[a], v.position[b]) })
	return first, first != r.ID()
}

// requireSchema rejects a field unless the northbound schema is at least major.minor.
func (v *Validator) requireSchema(at fieldRef, major, minor int, problem, fix string) {
	var hasMajor, hasMinor int
	_, err := fmt.Sscanf(v.SchemaVersion, "%d.%d", &hasMajor, &hasMinor)
	if err == nil && cmp.Or(cmp.Compare(hasMajor, major), cmp.Compare(hasMinor, minor)) < 0 {
		v.reject(at, "", problem+"; the database has schema "+v.SchemaVersion, fix)
	}
}

// checkChassis warns about an unregistered chassis, which OVN accepts silently.
func (v *Validator) checkChassis(at fieldRef, name string) {
	if name != "" && fromInput(at.r) && v.UnknownChassis != nil && v.UnknownChassis(name) {
		v.warn(at, fmt.Sprintf("no chassis %q is registered with OVN", name), "start ovn-controller there, or correct the name")
	}
}
