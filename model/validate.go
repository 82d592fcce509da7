package model

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// Validator checks resources against each other. It sees the desired state, which consists of the
// user's input and the stored resources that the input does not replace. Deletions are checked with Users.
//
// It reports errors only on the input, because that is what the user can correct. If two input
// resources conflict, the later one gets the error. Checks choose the resource to blame with these functions:
//
//	isInput(r)              r is in the input, so it has a Source and can get an error
//	v.isChanged(r)          r is in the input, and is new or differs from its stored spec
//	v.lastInput(vpc, kind)  the resource to blame for a problem of a whole VPC, such as an exceeded limit;
//	                        if there is none, the input cannot have caused the problem
//	isValid(r, field)       r exists, and Resource.Check found no error in the field; a check skips
//	                        other fields, so that one mistake causes one error
//
// For example, a load balancer uses the address of a floating IP, and the user gives that floating IP a
// target. If the user applies a file with both resources, both are input, but only the floating IP is
// changed, so it gets the error. If the target is also malformed, the floating IP is not valid, and
// the conflict is not checked.
type Validator struct {
	// Previous returns the stored version of a resource, or nil.
	Previous func(ID) *Resource
	// Complete reports whether the view holds everything in a scope. If it does
	// not, a missing reference is only a warning. Nil means that it always does.
	Complete func(vpc string) bool

	// SchemaVersion is the version of the northbound schema, or "" if unknown.
	SchemaVersion string
	// ReadChassis returns the host names of the registered chassis by their names, or false if they are unknown. It may be nil.
	ReadChassis func() (map[string]string, bool)
	// FindUnmapped returns those of the chassis that certainly have no bridge mapping for a physical network. It may be nil.
	FindUnmapped func(physicalNetwork string, chassis []string) []string

	// Stored is the state before the operation. It lets a VPC keep what it uses beyond a limit. If it
	// is nil, as for intermediate states, such limits are not checked. See also WithRecovered.
	Stored View

	// Invalidated is a result of Validate: the indexes whose tokens the change must replace, although it writes
	// none of their referrers. Concurrent plans that have read those indexes then fail: see View.
	Invalidated []Ref

	input    map[string][]*Resource // by scope
	position map[ID]int             // in the input, starting at 1; 0 for a stored resource
	warned   map[ID]bool            // resources that already have a warning
	// checkedMappings holds the bridge mappings that checkBridgeMappings has looked for.
	checkedMappings map[bridgeMapping]bool

	view    View
	tables  map[string]*RoutingTable // of the view, by VPC
	holders map[string][]ID          // the cached results of listHolders, by Claim.Key
	diags   diag.Diagnostics

	errors       int  // found in all calls of Validate; see addDiagnostics
	suggested    int  // names that were compared to suggest one, in all calls
	farOverLimit bool // a count exceeds its limit by more than ToleratedExcess, so the slow checks are skipped
}

// maxSuggestionCandidates is the number of compared names after which a Validator makes no more suggestions.
const maxSuggestionCandidates = 20_000

// NewValidator returns a validator for the input resources of one operation.
func NewValidator(input []*Resource, previous func(ID) *Resource) *Validator {
	v := &Validator{Previous: previous, input: ByVPC(input), position: map[ID]int{}, warned: map[ID]bool{}}
	for i, r := range input {
		v.position[r.ID()] = i + 1
		v.farOverLimit = v.farOverLimit || isOversized(r)
	}
	return v
}

// Validate checks a whole desired state, which consists of input and stored resources. For the other
// parameters, see Validator.Previous and Validator.Complete.
func Validate(set []*Resource, previous func(ID) *Resource, complete func(vpc string) bool) diag.Diagnostics {
	input := slices.DeleteFunc(slices.Clone(set), func(r *Resource) bool { return !isInput(r) })
	v := NewValidator(input, previous)
	v.Complete = complete

	stored := NewGraph()
	for _, r := range set {
		if old := previous(r.ID()); old != nil {
			stored.Put(old)
		}
	}
	v.Stored = stored
	return v.validateAll(set)
}

// ValidateOffline checks input resources that may or may not be stored already. So it omits the limits
// that a stored VPC may exceed as long as it does not grow. For complete, see Validator.Complete.
func ValidateOffline(input []*Resource, complete func(vpc string) bool) diag.Diagnostics {
	v := NewValidator(input, func(ID) *Resource { return nil })
	v.Complete = complete
	return v.validateAll(input)
}

// validateAll checks every resource of a desired state.
func (v *Validator) validateAll(set []*Resource) diag.Diagnostics {
	desired := NewGraph(set...)
	if found := v.CheckCounts(desired); v.farOverLimit {
		return found
	}
	found, _ := v.Validate(context.Background(), desired, desired.ResolveRefs(set)) // fails only if the context ends
	return found
}

// ValidateSet checks a set of input resources against each other and against the stored resources,
// which it does not modify. All reads of the desired state go through the view that newView returns
// for it, so that a store can find out what it has yet to load. It fails only if the context ends.
func ValidateSet(ctx context.Context, set *Set, stored *Graph, newView func(desired *Graph) View) (diag.Diagnostics, error) {
	desired := stored.Clone()
	for _, r := range set.Resources {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if old := stored.Get(r.ID()); old != nil {
			r = r.KeepAlways(old).WithState(old.State)
		}
		desired.Put(r)
	}

	view := newView(desired)
	v := NewValidator(set.Resources, stored.Get)
	v.Stored = stored
	if found := v.CheckCounts(view); v.farOverLimit {
		return found, nil
	}

	// Complete the input as the planner would, but allocate nothing.
	desired.ResolveRefs(set.Resources)
	for _, r := range Sort(slices.Clone(set.Resources)) {
		desired.Put(desired.Get(r.ID()).UpdateState(stored, view, stored.Get(r.ID()) == nil, time.Time{}))
	}

	// Check the Shared resources, everything in the VPCs of the input, and the users of its Shared resources.
	affected := desired.InScope(SharedScope)
	for _, vpc := range set.VPCs() {
		affected = append(affected, desired.InScope(vpc)...)
	}
	for _, r := range set.Resources {
		if r.Kind.Lifecycle() == Shared {
			affected = append(affected, view.Referrers(r.ID(), IndexAll)...)
		}
	}
	return v.Validate(ctx, view, SortUnique(affected))
}

// Validate checks some resources of the desired state: input resources, and the
// stored ones that depend on them. It stops after diag.MaxReported errors, or if a count is
// far over its limit (see ToleratedExcess). It fails only if the context ends.
func (v *Validator) Validate(ctx context.Context, desired View, resources []*Resource) (diag.Diagnostics, error) {
	v.start(desired)
	scopes := sortedKeys(ByVPC(resources))
	v.checkCounts(scopes)
	shouldStop := func() bool { return v.farOverLimit || v.hasTooManyErrors() || ctx.Err() != nil }

	// The checks of single resources.
	for _, r := range resources {
		if shouldStop() {
			break
		}
		if isInput(r) {
			v.checkRefs(r)
			v.checkClaims(r)
		}
		r.Spec.validateRelations(v, r)
		v.checkDNSName(r)
	}

	// The checks of whole VPCs, which belong to no single kind.
	for _, vpc := range scopes {
		if vpc != SharedScope && !shouldStop() {
			v.checkTierOverlaps(vpc)
			v.checkServiceLimits(vpc)
			v.checkPublicPorts(vpc)
			v.checkEarlyDropLimit(vpc)
			v.checkGroupLimits(vpc)
			v.checkMemberLimits(vpc)
		}
	}

	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return v.finish(), nil
}

// start prepares for checking a desired state.
func (v *Validator) start(desired View) {
	v.view = desired
	v.tables = map[string]*RoutingTable{}
	v.holders = map[string][]ID{}
	v.diags = nil
	v.Invalidated = nil
}

// finish returns the diagnostics since start.
func (v *Validator) finish() diag.Diagnostics {
	stopped := v.hasTooManyErrors()

	v.diags.Sort()
	seen := map[diag.Diagnostic]bool{} // both sides of a conflict may report it
	found := slices.DeleteFunc(v.diags, func(d diag.Diagnostic) bool {
		isRepeated := seen[d]
		seen[d] = true
		return isRepeated
	})

	if stopped {
		found = append(found, diag.Diagnostic{
			Severity: diag.LevelError,
			Problem:  fmt.Sprintf("too many problems: stopped validating after %d", diag.MaxReported),
			Fix:      "fix the other problems and try again",
		})
	}
	if stopped || v.farOverLimit {
		found.MarkFatal()
	}
	return found
}

// addDiagnostics adds diagnostics to the result, and counts the errors among them.
func (v *Validator) addDiagnostics(found ...diag.Diagnostic) {
	v.diags = append(v.diags, found...)
	v.errors += len(diag.Diagnostics(found).Errors())
}

func (v *Validator) hasTooManyErrors() bool { return v.errors >= diag.MaxReported }

// isComplete reports whether the view holds everything in a scope. See Validator.Complete.
func (v *Validator) isComplete(scope string) bool { return v.Complete == nil || v.Complete(scope) }

// routingTable returns the routing table of a VPC in the desired state, building it on first use.
func (v *Validator) routingTable(vpc string) *RoutingTable {
	if v.tables[vpc] == nil {
		v.tables[vpc] = RoutingTableOf(v.view, vpc)
	}
	return v.tables[vpc]
}

// isInput reports whether a resource is in the input, and not only stored.
func isInput(r *Resource) bool { return r.Source != nil }

// isChanged reports whether a resource is new or gets another spec.
func (v *Validator) isChanged(r *Resource) bool {
	return isInput(r) && !EqualSpecs(v.Previous(r.ID()), r)
}

// sortByNovelty sorts resources in place so that the likely cause of a conflict is last: first those
// that keep their spec, then the others, each in the order of the input.
func (v *Validator) sortByNovelty(resources []*Resource) []*Resource {
	ranks := map[ID]int{}
	for _, r := range resources {
		ranks[r.ID()] = v.position[r.ID()]
		if v.isChanged(r) {
			ranks[r.ID()] += len(v.position)
		}
	}
	slices.SortStableFunc(resources, func(a, b *Resource) int { return cmp.Compare(ranks[a.ID()], ranks[b.ID()]) })
	return resources
}

// lastInput returns the VPC's last input resource of the first kind that has any, or nil.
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

// isValid reports whether the resource exists and no error was found in the field during loading.
func isValid(r *Resource, field string) bool {
	if r == nil || r.Source == nil {
		return r != nil
	}
	return len(r.Source.invalid) == 0 || !fieldpath.OverlapsAny(r.Source.originalPath(field), r.Source.invalid)
}

// fieldRef is a field of a resource.
type fieldRef struct {
	r     *Resource
	field string
}

// reject reports an error if the field is part of the input.
func (v *Validator) reject(at fieldRef, code diag.Code, problem, fix string) {
	if isInput(at.r) && !v.hasTooManyErrors() {
		v.addDiagnostics(at.r.FieldError(at.field, problem, fix).WithCode(code))
	}
}

// warn reports a warning if the field is part of the input.
func (v *Validator) warn(at fieldRef, problem, fix string) {
	if isInput(at.r) {
		v.addDiagnostics(at.r.FieldWarning(at.field, problem, fix))
	}
}

// conflictSide describes a conflict from the point of view of one of the two fields involved.
type conflictSide struct {
	at      fieldRef
	code    diag.Code
	problem string
}

// rejectEither reports a conflict on the first side if that is part of the input, and otherwise on
// the second.
func (v *Validator) rejectEither(first, second conflictSide, fix string) {
	side := second
	if isInput(first.at.r) {
		side = first
	}
	v.reject(side.at, side.code, side.problem, fix)
}

// rejectFirstInput reports a conflict on the first of its causes that is part of the input. The other
// causes belong to resources that the first one uses, so an error on them has the code CodeInUse.
func (v *Validator) rejectFirstInput(problem, fix string, causes ...fieldRef) {
	switch i := slices.IndexFunc(causes, func(at fieldRef) bool { return isInput(at.r) }); {
	case i == 0:
		v.reject(causes[i], "", problem, fix)
	case i > 0:
		v.reject(causes[i], diag.CodeInUse, problem, fix)
	}
}

// rejectFirstChanged is like rejectFirstInput, but prefers the causes whose resources are new or get another spec.
func (v *Validator) rejectFirstChanged(problem, fix string, causes ...fieldRef) {
	switch i := slices.IndexFunc(causes, func(at fieldRef) bool { return v.isChanged(at.r) }); {
	case i < 0:
		v.rejectFirstInput(problem, fix, causes...)
	case i == 0:
		v.reject(causes[i], "", problem, fix)
	default:
		v.reject(causes[i], diag.CodeInUse, problem, fix)
	}
}

// checkRefs reports the references to resources that do not exist. If the VPC is missing, it reports only that.
func (v *Validator) checkRefs(r *Resource) {
	if vpc := VPCID(r.Metadata.VPC); !r.Kind.Global() && v.view.Get(vpc) == nil {
		if vpc.Name != "" {
			v.reportMissing(fieldRef{r, "metadata.vpc"}, vpc)
		}
		return
	}

	for _, ref := range r.Refs() {
		if v.hasTooManyErrors() {
			return
		}
		mustExist := !ref.Optional && ref.To.Name != "" && isValid(r, ref.Field) && ref.isActive(v.view)
		if mustExist && v.view.Get(ref.To) == nil {
			v.reportMissing(fieldRef{r, ref.Field}, cmp.Or(ref.ShadowedBy, ref.To))
		}
	}
}

// reportMissing rejects a reference to a missing resource, and suggests other names. If the view is incomplete,
// the resource may exist in the database, so it only warns.
func (v *Validator) reportMissing(at fieldRef, id ID) {
	if !v.isComplete(id.Scope()) {
		if !v.warned[id] {
			v.warned[id] = true
			v.warn(at, fmt.Sprintf("%s is not in the input", id), "it must exist in the database when you apply")
		}
		return
	}

	var names []string
	if v.suggested < maxSuggestionCandidates {
		names = v.alternativeNames(id, at.r.Scope())
		v.suggested += len(names)
	}

	fix := "create it"
	if len(names) > 0 {
		fix += ", or use one of " + diag.Abbreviate(names)
	}
	v.reject(at, "", fmt.Sprintf("%s not found", id), diag.Suggest(id.Name, names, fix))
}

// alternativeNames returns the names to suggest instead of a missing resource.
// It never reveals a VPC that the input does not mention, or a network that is closed to forVPC.
func (v *Validator) alternativeNames(id ID, forVPC string) []string {
	if id.Kind == KindVPC {
		v.suggested += len(v.input) // most of them may be missing too
		return slices.DeleteFunc(sortedKeys(v.input), func(vpc string) bool { return vpc == SharedScope || v.view.Get(VPCID(vpc)) == nil })
	}

	builtins := slices.DeleteFunc(Builtins(id.VPC), func(r *Resource) bool { return r.Kind != id.Kind })
	isHidden := func(r *Resource) bool { return !isUsableBy(r, forVPC) || isClosedNetwork(r) }
	usable := slices.DeleteFunc(List(v.view, id.VPC, id.Kind), isHidden)
	return namesOf(Sort(append(usable, builtins...)))
}

// checkClaims reports the values that a stored or earlier resource holds.
func (v *Validator) checkClaims(r *Resource) {
	for _, c := range r.Claims() {
		holder, taken := v.earlierHolder(r, c)
		if !taken {
			continue
		}
		if c.derivedFrom != nil && slices.Contains(v.listHolders(*c.derivedFrom), holder) {
			continue // the error about that claim explains this conflict too
		}

		d := r.FieldError(c.Field, fmt.Sprintf(c.problem, c.Value), c.fix).WithCode(diag.CodeTaken)
		isOnlyStored := v.position[holder] == 0
		if isOnlyStored && holder.Scope() != r.Scope() {
			// The holder may belong to another tenant, so do not name it.
			d.Problem = d.Problem + " a resource of VPC " + holder.Scope()
			d.RevealedVPC = holder.Scope()
		} else if other := v.view.Get(holder); other != nil {
			d.Problem += fmt.Sprintf(" %s (%s)", holder, other.describeOrigin())
		} else {
			d.Problem += fmt.Sprintf(" %s, whose record is missing or corrupt", holder)
		}
		v.addDiagnostics(d)
	}
}

// earlierHolder returns another holder of the claim that is stored or precedes r in the input.
func (v *Validator) earlierHolder(r *Resource, c Claim) (ID, bool) {
	if c.Advisory {
		return ID{}, false
	}
	for _, id := range v.listHolders(c) {
		if c.Shareable && id.Scope() == r.Scope() && v.sharesClaim(id, c) {
			continue
		}
		// The holders are sorted, so the first one that does not share the value decides.
		return id, id != r.ID() && v.position[id] <= v.position[r.ID()]
	}
	return ID{}, false
}

// listHolders returns the holders of a claim: first the stored ones, then those of the input, in order.
// It remembers the result, because invalid input can have any number of holders.
func (v *Validator) listHolders(c Claim) []ID {
	key := c.Key()
	holders, known := v.holders[key]
	if !known {
		holders = v.view.Holders(c)
		slices.SortStableFunc(holders, func(a, b ID) int { return cmp.Compare(v.position[a], v.position[b]) })
		v.holders[key] = holders
	}
	return holders
}

// sharesClaim reports whether a holder's claim on the same value is shareable.
func (v *Validator) sharesClaim(holder ID, c Claim) bool {
	r := v.view.Get(holder)
	return r != nil && slices.ContainsFunc(r.Claims(), func(other Claim) bool { return other.Shareable && other.Key() == c.Key() })
}

// isSchemaOlder reports whether a schema version is known to be below major.minor.
// The translation of every rule asks, so fmt.Sscanf would be too slow.
func isSchemaOlder(version string, major, minor int) bool {
	majorText, rest, _ := strings.Cut(version, ".")
	minorText, _, _ := strings.Cut(rest, ".")
	hasMajor, majorErr := strconv.Atoi(majorText)
	hasMinor, minorErr := strconv.Atoi(minorText)
	if majorErr != nil || minorErr != nil {
		return false
	}
	return cmp.Or(cmp.Compare(hasMajor, major), cmp.Compare(hasMinor, minor)) < 0
}

// CanMarkPackets reports whether the QoS rows of a northbound schema can set the mark of a packet. That needs
// OVN 24.03. An unknown version, "", counts as the newest.
func CanMarkPackets(schemaVersion string) bool { return !isSchemaOlder(schemaVersion, 7, 3) }

// checkChassis warns about an unregistered chassis, which OVN accepts silently.
func (v *Validator) checkChassis(at fieldRef, name string) {
	if name == "" || !isInput(at.r) || v.ReadChassis == nil {
		return
	}

	hostnames, isKnown := v.ReadChassis()
	for chassis, hostname := range hostnames {
		if name == chassis || name == hostname {
			return
		}
	}
	if isKnown {
		v.warn(at, fmt.Sprintf("chassis %q is not registered with OVN", name),
			"start ovn-controller on that hypervisor, or correct the name")
	}
}
