// Package translate turns resources into rows of OVN's northbound database.
// It has one file per kind and performs no I/O.
package translate

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Translator translates the resources of one state. It is not safe for concurrent use.
type Translator struct {
	owner string
	view  model.View
	// aclUUIDs memoizes the rows of each ACL, to which all of its tiers refer.
	aclUUIDs map[model.ID][]string
}

// New returns a translator for an installation. The view must not change.
func New(owner string, v model.View) *Translator {
	return &Translator{owner: owner, view: v, aclUUIDs: map[model.ID][]string{}}
}

// Fragment returns the rows that a valid, allocated resource owns, and the elements
// that it adds to sets. It fails if the view lacks a resource that the rows depend on.
func (t *Translator) Fragment(r *model.Resource) (nbdb.Fragment, error) {
	b := &builder{Translator: t, resource: r}
	if b.requireRefs(r) {
		b.build()
	}
	if b.err != nil {
		return nbdb.Fragment{}, fmt.Errorf("cannot translate %s: %w", r.ID(), b.err)
	}
	return b.fragment, nil
}

// builder collects the fragment of one resource.
type builder struct {
	*Translator
	resource *model.Resource
	fragment nbdb.Fragment
	err      error
}

func (b *builder) fail(format string, args ...any) { b.err = fmt.Errorf(format, args...) }

// requireRefs reports whether the references of r exist, and fails the builder otherwise.
func (b *builder) requireRefs(r *model.Resource) bool {
	id, missing := r.MissingRef(b.view)
	if missing {
		b.fail("the record of %s is missing or corrupt", id)
	}
	return !missing
}

// get returns another resource of the same VPC.
func (b *builder) get(kind model.Kind, name string) *model.Resource {
	return b.view.Get(model.ID{Kind: kind, VPC: b.resource.Scope(), Name: name})
}

func (b *builder) tierSpec(name string) *model.TierSpec {
	return b.get(model.KindTier, name).Spec.(*model.TierSpec)
}

func (b *builder) vpcSpec() *model.VPCSpec {
	return b.view.Get(model.VPCID(b.resource.Scope())).Spec.(*model.VPCSpec)
}

// labels returns the ownership labels of the row with this key.
func (b *builder) labels(key string) map[string]string {
	return map[string]string{KeyOwner: b.owner, KeyVPC: b.resource.Scope(), KeyResource: b.resource.ID().String(), KeyKey: key}
}

func (b *builder) addRow(r nbdb.Row) { b.fragment.Rows = append(b.fragment.Rows, r) }

func (b *builder) addEdge(table, from, column, target string) {
	b.fragment.Edges = append(b.fragment.Edges, nbdb.Edge{Table: table, From: from, Column: column, Target: target})
}

func (b *builder) rowUUID(table, key string) string { return RowUUID(b.owner, table, key) }
