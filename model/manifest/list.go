package manifest

import (
	"slices"

	"gopkg.in/yaml.v3"
)

// kindList is the kind that Kubernetes and its tools give to a list of resources.
const kindList = "List"

// isList reports whether a document is a list of resources. A list has one of three forms:
//
//	[...]
//	{"items": [...]}
//	{"apiVersion": "v1", "kind": "List", "items": [...]}
func isList(root *yaml.Node) bool {
	if kind := lookupKey(root, "kind"); kind != nil {
		return resolveAlias(kind).Value == kindList
	}
	return root.Kind == yaml.SequenceNode || lookupKey(root, "items") != nil
}

// decodeListItems returns the items of a document that is a list, and the path of that list. If the list is
// malformed, it reports an error.
func (d *decoder) decodeListItems() (items []*yaml.Node, path string) {
	root := d.doc.root
	if root.Kind == yaml.SequenceNode {
		return root.Content, ""
	}

	known := []string{"items"}
	if lookupKey(root, "kind") != nil {
		known = append(known, "apiVersion", "kind", "metadata")
	}
	for _, e := range d.mappingEntries(root, "") {
		if !slices.Contains(known, e.name) {
			d.rejectUnknownField(e, "", known)
		}
	}

	list := lookupKey(root, "items")
	if list == nil {
		d.reject(root, "items", "is required", "add the resources, or write items: []")
		return nil, ""
	}
	if list = resolveAlias(list); !d.expectList(list, "items") {
		return nil, ""
	}
	return list.Content, "items"
}

// checkSeparated reports whether the root mapping holds only one resource or list. Without the "---" between two
// resources, their keys are duplicates in one mapping. The usual advice, to remove a duplicate, would delete a resource.
// itemPath is empty unless the mapping is an item of a list.
func (d *decoder) checkSeparated(itemPath string) bool {
	if d.doc.root.Kind != yaml.MappingNode {
		return true
	}

	var firstDuplicate *yaml.Node
	counts := map[string]int{}
	for pair := range slices.Chunk(d.doc.root.Content, 2) {
		key := pair[0]
		counts[key.Value]++
		if counts[key.Value] == 2 && firstDuplicate == nil {
			firstDuplicate = key
		}
	}

	hasTwoResources := counts["kind"] > 1 && counts["metadata"] > 1
	if !hasTwoResources && counts["items"] < 2 {
		return true
	}

	fix := `add a line "---" before this line`
	if itemPath != "" {
		fix = `start each item of the list with "- "`
	}
	d.loader.report(newSyntaxError(d.doc.file, d.doc.lineOffset+firstDuplicate.Line, firstDuplicate.Column,
		"another resource starts here, without a separator", fix))
	return false
}
