package audit

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const labelClass = nbdb.KeyPrefix + "class"

// parseEntryName splits the name of a store row: ovn-vpc/OWNER/TYPE/PATH. For
// any other row it returns empty strings.
func parseEntryName(r *row) (owner, entryType, path string) {
	rest, ok := strings.CutPrefix(r.name(), "ovn-vpc/")
	if !ok || r.table != nbdb.CoppTable {
		return "", "", ""
	}
	escaped, rest, _ := strings.Cut(rest, "/")
	entryType, path, _ = strings.Cut(rest, "/")
	owner, _ = url.PathUnescape(escaped) // an empty owner does not match the label
	return owner, entryType, path
}

func entryUUID(name string) string { return uuid.NewSHA1(uuid.NameSpaceURL, []byte(name)).String() }

// buildClaimRow returns the row that a resource must have for a claim.
func buildClaimRow(owner string, r *model.Resource, claim model.Claim) *row {
	name := "ovn-vpc/" + url.PathEscape(owner) + "/claim/" + claim.Key()
	return &row{nbdb.CoppTable, entryUUID(name), map[string]value{
		"name":         {name: ""},
		"external_ids": {translate.KeyOwner: owner, translate.KeyVPC: r.Scope(), labelClass: "claim", "holder": r.ID().String()},
	}}
}

// resourceKey identifies a resource across installations.
type resourceKey struct {
	owner string
	id    model.ID
}

// record is a record row without its version and tokens. It is zero for any other row.
type record struct {
	resourceKey
	name, uuid             string
	labels                 [3]string // owner, VPC and class
	spec, manager, request string
	state                  string
}

func recordOf(r *row) record {
	owner, entryType, path := parseEntryName(r)
	if entryType != "record" {
		return record{}
	}
	id, _ := model.ParseID(strings.Replace(path, "/", " ", 1)) // decode rejects an unknown kind
	return record{resourceKey{owner, id}, r.name(), r.uuid, [3]string{r.owner(), r.label(translate.KeyVPC), r.label(labelClass)},
		r.label("spec"), r.label("manager"), r.label("request"), r.label("state")}
}

func (r record) decode() (*model.Resource, error) {
	resource, err := model.ParseRecord(r.id, []byte(r.spec))
	switch {
	case err != nil:
		return nil, err
	case r.uuid != entryUUID(r.name):
		return nil, errors.New("the UUID does not follow from the name")
	case r.labels != [3]string{r.owner, r.id.Scope(), "state"}:
		return nil, errors.New("the labels do not match the name")
	}
	resource.Manager, resource.Request = r.manager, r.request
	resource.State, err = model.ParseState(r.state)
	return resource, err
}

// checkRecords updates the graphs and the expected rows, and checks the invariants of records.
func (c *checker) checkRecords(changes []change) {
	written := map[resourceKey]record{}
	for _, x := range changes {
		before, after := recordOf(x.before), recordOf(x.after)
		if before != after {
			c.setFindings(before, nil)
			if _, moved := written[before.resourceKey]; !moved {
				written[before.resourceKey] = record{}
			}
			written[after.resourceKey] = after
		}
	}
	delete(written, resourceKey{})
	affected := map[resourceKey]bool{}
	for key, r := range written {
		affected[key] = true
		for _, read := range c.putRecord(key, r) {
			for id := range c.readers[read] {
				affected[resourceKey{key.owner, id}] = true
			}
		}
	}
	for key := range affected {
		c.checkResource(key)
	}
}

// putRecord replaces a resource in its graph, and returns the reads that this invalidates.
func (c *checker) putRecord(key resourceKey, r record) []readKey {
	if c.graphs[key.owner] == nil {
		c.graphs[key.owner] = model.NewGraph()
	}
	graph := c.graphs[key.owner]
	reads := readsFinding(key.owner, graph.Get(key.id))
	graph.Delete(key.id)
	if r == (record{}) {
		return reads
	}
	resource, err := r.decode()
	if err != nil {
		c.setFindings(r, findings{{Record, r.name + ": " + err.Error()}})
		return reads
	}
	graph.Put(resource)
	return append(reads, readsFinding(key.owner, resource)...)
}

// checkResource checks a resource, which may have been deleted, and replaces its expected rows.
func (c *checker) checkResource(key resourceKey) {
	c.indexFragment(key, false)
	delete(c.fragments, key)
	r := c.graphs[key.owner].Get(key.id)
	if r == nil {
		c.setFindings(key, nil)
		return
	}
	view := &trackingView{owner: key.owner, graph: c.graphs[key.owner]}
	found := append(checkQuotas(view, r), checkSharedAddress(view, r)...)
	translator := translate.New(key.owner, view)
	translator.SchemaVersion = c.schema.Version
	translated, err := translator.Fragment(r)
	if id, missing := r.MissingRef(view); missing {
		found.add(Reference, "%s refers to the missing %s", key.id, id)
	} else if err != nil {
		found.add(Rows, "%v", err)
	}
	c.setFindings(key, found)

	f := &fragment{edges: translated.Edges}
	f.addMemberMACs(view, r)
	for _, translatedRow := range translated.Rows {
		f.rows = append(f.rows, convertRow(translatedRow))
	}
	for _, claim := range r.Claims() {
		if !claim.Advisory && !sharesRow(view, r, claim) {
			f.rows = append(f.rows, buildClaimRow(key.owner, r, claim))
		}
	}
	f.reads, c.fragments[key] = view.reads, f
	c.indexFragment(key, true)
}

// sharesRow reports whether the row of a claim belongs to an earlier resource of the same VPC.
func sharesRow(v model.View, r *model.Resource, claim model.Claim) bool {
	if !claim.Shareable {
		return false
	}
	first := v.Get(v.Holders(claim)[0])
	return first != r && first.Scope() == r.Scope() &&
		slices.ContainsFunc(first.Claims(), func(other model.Claim) bool { return other.Shareable && other.Key() == claim.Key() })
}

// fragment holds the expected rows of one resource, and the reads that its checks depend on.
type fragment struct {
	rows           []*row
	edges          []nbdb.Edge
	forbiddenEdges []nbdb.Edge
	reads          []readKey
}

// indexFragment adds a resource's fragment to the indexes, or removes it.
func (c *checker) indexFragment(key resourceKey, present bool) {
	f := cmp.Or(c.fragments[key], &fragment{})
	for _, r := range f.rows {
		c.wantRows.set(r.uuid, r, present)
		c.dirty[r.uuid] = true
	}
	for i, e := range f.edges {
		c.wantEdges.set(e.From, &f.edges[i], present)
		c.dirty[e.From] = true
	}
	for i, e := range f.forbiddenEdges {
		c.forbiddenEdges.set(e.From, &f.forbiddenEdges[i], present)
		c.dirty[e.From] = true
	}
	for _, read := range f.reads {
		c.readers.set(read, key.id, present)
	}
}
