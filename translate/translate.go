package translate

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Translator translates the resources of one [model.View]. It is not safe for concurrent use.
type Translator struct {
	// SchemaVersion is the version of the northbound schema that the rows must fit. If it is not set,
	// they fit the newest. Each property of the schema on which rows depend must be in schemaFeatures.
	SchemaVersion string

	owner string
	view  model.View
	// aclRows memoizes the rows of each ACL, to which all of its tiers refer.
	aclRows map[model.ID]aclRows
	// hasReadChange is set if the present fragment may differ before the change; see CompareFragment.
	hasReadChange bool
}

// aclRows identifies the rows of an ACL.
type aclRows struct {
	uuids []string
	// hasReadChange is passed on to each tier that uses the UUIDs, because that tier does not repeat the ACL's reads.
	hasReadChange bool
}

// New returns a Translator that resolves references in v, which must not change afterwards. owner
// names the installation; it is part of every row's labels and UUID.
func New(owner string, v model.View) *Translator {
	return &Translator{owner: owner, view: v, aclRows: map[model.ID]aclRows{}}
}

// Fragment returns the rows that r owns and the elements that it adds to sets. r must be
// valid, and its addresses and MAC must be allocated. Fragment returns an error if the view lacks a
// resource that the rows depend on.
func (t *Translator) Fragment(r *model.Resource) (nbdb.Fragment, error) {
	b := &builder{Translator: t, resource: r}
	if b.requireRefs(r) {
		b.addResource()
		b.applyLogDenied()
	}
	if b.err != nil {
		return nbdb.Fragment{}, fmt.Errorf("cannot translate %s: %w", r.ID(), b.err)
	}
	return b.fragment, nil
}

// builder collects the fragment of one resource. Its add methods extend the fragment, and its build methods
// only return rows or values. A method that fails sets err, and Fragment then discards the rows.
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

// getResource returns another resource of the same VPC.
func (b *builder) getResource(kind model.Kind, name string) *model.Resource {
	return b.view.Get(model.ID{Kind: kind, VPC: b.resource.Scope(), Name: name})
}

func (b *builder) tierSpec(name string) *model.TierSpec {
	return b.getResource(model.KindTier, name).Spec.(*model.TierSpec)
}

func (b *builder) vpcSpec() *model.VPCSpec {
	return b.view.Get(model.VPCID(b.resource.Scope())).Spec.(*model.VPCSpec)
}

// ownerLabels returns the ownership labels of the row with this key.
func (b *builder) ownerLabels(key string) map[string]string {
	return map[string]string{KeyOwner: b.owner, KeyVPC: b.resource.Scope(), KeyResource: b.resource.ID().String(), KeyKey: key}
}

func (b *builder) addRow(r nbdb.Row) { b.fragment.Rows = append(b.fragment.Rows, r) }

// addEdge adds the UUID target to a set column of the row from, which may belong to another
// resource.
func (b *builder) addEdge(table, from, column, target string) {
	b.fragment.Edges = append(b.fragment.Edges, nbdb.Edge{Table: table, From: from, Column: column, Target: target})
}

func (b *builder) rowUUID(table, key string) string { return RowUUID(b.owner, table, key) }

func (b *builder) rowKey(purpose string) string { return resourceKey(b.resource, purpose) }
