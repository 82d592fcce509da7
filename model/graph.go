package model

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/sorted"
)

// View gives read access to a set of resources. During planning, the results of
// Get, Referrers and Count become preconditions of the transaction.
//
// Get adds a precondition on the version of one record. Referrers and Count add a precondition on the token of
// an index, which a writer of any of those referrers replaces. For example:
//
//  1. Alice plans to delete a tier. She lists its referrers, and finds none.
//  2. Bob commits an attachment in that tier, which replaces the token.
//  3. Alice's transaction fails. She plans again, and learns that the tier is in use.
//
// So read no more than a check needs: a plan that lists all attachments conflicts with every new attachment.
// Some code calls Get or Count only for the precondition, and ignores the result. See
// docs/design/concurrency.md.
type View interface {
	// Get returns a resource, or nil.
	Get(ID) *Resource
	// Referrers returns the resources that refer to a resource, sorted by ID. The index selects a
	// subset, such as IndexOf(KindTier).
	Referrers(to ID, index Index) []*Resource
	// Count returns the number of Referrers without listing them.
	Count(to ID, index Index) int
	// Holders returns the resources that hold a claim.
	Holders(Claim) []ID
}

// PreconditionView is a View whose reads become preconditions. It lets a reader depend on less than a
// whole record, which matters if another tenant can write that record.
type PreconditionView interface {
	View
	// WithoutPreconditions returns the same resources without preconditions.
	WithoutPreconditions() View
	// AddOfferPrecondition adds a precondition on the Offer of a VPC to a peer, or on its absence.
	AddOfferPrecondition(vpc, peer string)
}

// WithoutPreconditions returns a view of the same resources whose reads add no preconditions.
func WithoutPreconditions(v View) View {
	if view, ok := v.(PreconditionView); ok {
		return view.WithoutPreconditions()
	}
	return v
}

// List returns a VPC's resources of one kind, or all resources of a Shared kind.
// The list of a Shared kind adds no preconditions on its records, and detects a concurrent addition only if
// that writer replaces its token: see Validator.Invalidated.
func List(v View, vpc string, kind Kind) []*Resource {
	if kind.Lifecycle() == Shared {
		return v.Referrers(ID{}, IndexOf(kind))
	}
	return v.Referrers(VPCID(vpc), IndexOf(kind))
}

// Structure returns a VPC and its Versioned resources, sorted by ID.
func Structure(v View, vpc string) []*Resource {
	var structure []*Resource
	if r := v.Get(VPCID(vpc)); r != nil {
		structure = append(structure, r)
	}
	for _, info := range registry() {
		if info.Lifecycle == Versioned && !info.Global {
			structure = append(structure, List(v, vpc, info.Kind)...)
		}
	}
	return structure
}

// Graph is an in-memory View. It is built on copy-on-write B-trees, so Clone
// takes constant time. Reads and Clone are safe for concurrent use; Put and
// Delete need exclusive access.
type Graph struct {
	resources sorted.Tree[graphItem] // by scope
	referrers sorted.Tree[graphItem] // by indexKey, such as "Attachment of Tier shop/web"
	holders   sorted.Tree[graphItem] // by Claim.Key
	counts    sorted.Tree[countItem] // the sizes of the indexes, and the sums of memberCounts
}

// graphItem lists a resource under a key. Items sort by key, then by resource ID.
type graphItem struct {
	key      string
	resource *Resource // nil sorts first
}

type countItem struct {
	key   string
	count int
}

func newGraphTree() sorted.Tree[graphItem] {
	return sorted.NewTree(func(a, b graphItem) bool {
		if order := strings.Compare(a.key, b.key); order != 0 {
			return order < 0
		}
		if b.resource == nil {
			return false
		}
		return a.resource == nil || CompareIDs(a.resource.ID(), b.resource.ID()) < 0
	})
}

// NewGraph returns a graph of the resources. Of several resources with the same ID, it keeps the last.
// It is several times faster than a Put of each resource, because it fills the indexes in their order.
func NewGraph(resources ...*Resource) *Graph {
	g := &Graph{resources: newGraphTree(), referrers: newGraphTree(), holders: newGraphTree(),
		counts: sorted.NewTree(func(a, b countItem) bool { return a.key < b.key })}
	for _, r := range resources {
		g.resources.Load(graphItem{r.Scope(), r})
	}

	referrers := map[string][]*Resource{}
	holders := map[string][]*Resource{}
	counts := map[string]int{}
	for _, item := range g.resources.Items() {
		r := item.resource
		for _, key := range indexKeys(r) {
			referrers[key] = append(referrers[key], r)
			counts[key]++
		}
		for key, count := range memberCounts(r) {
			counts[key] += count
		}
		for _, c := range r.Claims() {
			key := c.Key()
			holders[key] = append(holders[key], r)
		}
	}

	loadIndex(g.referrers, referrers)
	loadIndex(g.holders, holders)
	for key, count := range counts {
		g.addCount(key, count)
	}
	return g
}

// loadIndex lists resources under their keys. Load accepts any order, but is fastest for an item that sorts last.
func loadIndex(tree sorted.Tree[graphItem], byKey map[string][]*Resource) {
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		for _, r := range byKey[key] {
			tree.Load(graphItem{key, r})
		}
	}
}

// Clone returns an independent copy that shares the resources.
func (g *Graph) Clone() *Graph {
	return &Graph{g.resources.Copy(), g.referrers.Copy(), g.holders.Copy(), g.counts.Copy()}
}

// Put adds or replaces a resource.
func (g *Graph) Put(r *Resource) {
	g.Delete(r.ID())
	g.resources.Set(graphItem{r.Scope(), r})

	for _, key := range indexKeys(r) {
		g.referrers.Set(graphItem{key, r})
		g.addCount(key, 1)
	}
	for key, count := range memberCounts(r) {
		g.addCount(key, count)
	}
	for _, c := range r.Claims() {
		g.holders.Set(graphItem{c.Key(), r})
	}
}

// Delete removes a resource if it exists.
func (g *Graph) Delete(id ID) {
	old, ok := g.resources.Delete(graphItem{id.Scope(), Placeholder(id)})
	if !ok {
		return
	}

	for _, key := range indexKeys(old.resource) {
		g.referrers.Delete(graphItem{key, old.resource})
		g.addCount(key, -1)
	}
	for key, count := range memberCounts(old.resource) {
		g.addCount(key, -count)
	}
	for _, c := range old.resource.Claims() {
		g.holders.Delete(graphItem{c.Key(), old.resource})
	}
}

func (g *Graph) addCount(key string, delta int) {
	old, _ := g.counts.Get(countItem{key: key})
	if count := old.count + delta; count > 0 {
		g.counts.Set(countItem{key, count})
	} else {
		g.counts.Delete(countItem{key: key})
	}
}

func indexKey(to ID, index Index) string { return string(index) + " of " + to.String() }

// indexKeys returns the distinct keys of the indexes that list r.
func indexKeys(r *Resource) []string {
	var keys []string
	if r.Scope() == SharedScope {
		keys = append(keys, indexKey(ID{}, IndexOf(r.Kind)))
	}
	for _, ref := range r.Refs() {
		keys = append(keys, indexKey(ref.To, ref.Index), indexKey(ref.To, IndexAll))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func resourcesUnder(tree sorted.Tree[graphItem], key string) (found []*Resource) {
	tree.Ascend(graphItem{key: key}, func(item graphItem) bool {
		if item.key == key {
			found = append(found, item.resource)
		}
		return item.key == key
	})
	return found
}

// Get implements View.
func (g *Graph) Get(id ID) *Resource {
	item, _ := g.resources.Get(graphItem{id.Scope(), Placeholder(id)})
	return item.resource
}

// Referrers implements View.
func (g *Graph) Referrers(to ID, index Index) []*Resource {
	return resourcesUnder(g.referrers, indexKey(to, index))
}

// Count implements View.
func (g *Graph) Count(to ID, index Index) int {
	item, _ := g.counts.Get(countItem{key: indexKey(to, index)})
	return item.count
}

// Holders implements View.
func (g *Graph) Holders(c Claim) (ids []ID) {
	for _, r := range resourcesUnder(g.holders, c.Key()) {
		ids = append(ids, r.ID())
	}
	return ids
}

// InScope returns a VPC and all its resources, sorted by ID. For SharedScope it returns the Shared resources.
func (g *Graph) InScope(vpc string) []*Resource { return resourcesUnder(g.resources, vpc) }

// ListAfter yields the resources of one kind in a scope, in the order of their IDs. It omits those up to the ID after.
func (g *Graph) ListAfter(scope string, kind Kind, after ID) iter.Seq[*Resource] {
	return func(yield func(*Resource) bool) {
		start := slices.MaxFunc([]ID{{Kind: kind}, after}, CompareIDs)
		g.resources.Ascend(graphItem{key: scope, resource: Placeholder(start)}, func(item graphItem) bool {
			if item.key != scope || item.resource.Kind != kind {
				return false
			}
			return item.resource.ID() == after || yield(item.resource)
		})
	}
}

// Scopes returns the sorted scopes that have resources, without visiting those.
func (g *Graph) Scopes() (scopes []string) {
	for scope, found := g.findScopeFrom(""); found; {
		scopes = append(scopes, scope)
		scope, found = g.findScopeFrom(scope + "\x00") // the smallest greater string
	}
	return scopes
}

// findScopeFrom returns the first scope that does not sort before start.
func (g *Graph) findScopeFrom(start string) (scope string, found bool) {
	g.resources.Ascend(graphItem{key: start}, func(item graphItem) bool {
		scope = item.key
		found = true
		return false
	})
	return scope, found
}

// All returns all resources, sorted by ID.
func (g *Graph) All() []*Resource {
	byKind := make([][]*Resource, len(registry()))
	for _, item := range g.resources.Items() { // by VPC, so each kind ends up sorted
		rank := item.resource.Kind.rank()
		byKind[rank] = append(byKind[rank], item.resource)
	}
	return slices.Concat(byKind...)
}
