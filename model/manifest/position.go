package manifest

import (
	"slices"
	"unique"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// position says where a value and the values inside it are in a file. A resource keeps this tree for later
// diagnostics, because the YAML nodes of its document need eight times as much memory.
type position struct {
	key          unique.Handle[string] // noKey unless the value is in a mapping
	line, column int32
	children     []position
}

// noKey is the key of the root, and of the items of a list.
var noKey unique.Handle[string]

// newSource returns the source of the document's resource. The document must have passed checkComplexity.
func (doc document) newSource() *model.Source {
	root := doc.newPosition(noKey, withoutKeys(doc.root, "status"))
	return &model.Source{File: doc.file, Locator: &root}
}

// newPosition returns the positions of a node and its descendants, with aliases and merge keys expanded.
func (doc document) newPosition(key unique.Handle[string], n *yaml.Node) position {
	p := position{key: key, line: int32(n.Line + doc.lineOffset), column: int32(n.Column)}

	switch n = resolveAlias(n); n.Kind {
	case yaml.SequenceNode:
		p.children = make([]position, len(n.Content))
		for i, item := range n.Content {
			p.children[i] = doc.newPosition(noKey, item)
		}
	case yaml.MappingNode:
		p.children = doc.appendEntryPositions(make([]position, 0, len(n.Content)/2), n)
	}
	return p
}

// appendEntryPositions appends the values of a mapping. The merged values come last, so that the mapping's own are found first.
func (doc document) appendEntryPositions(positions []position, mapping *yaml.Node) []position {
	var merged []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		if key := resolveAlias(pair[0]); isMergeKey(key) {
			merged = append(merged, mergeSources(pair[1])...)
		} else {
			positions = append(positions, doc.newPosition(unique.Make(key.Value), pair[1]))
		}
	}

	for _, source := range merged {
		if source = resolveAlias(source); source.Kind == yaml.MappingNode {
			positions = doc.appendEntryPositions(positions, source)
		}
	}
	return positions
}

// Locate implements model.Locator. For a field that the document omits, it returns the position of the closest parent.
func (p *position) Locate(field string) (line, column int) {
	for _, step := range fieldpath.Split(field) {
		child := p.findChild(step)
		if child == nil {
			break
		}
		p = child
	}
	return int(p.line), int(p.column)
}

// findChild returns the child that step selects, or nil.
func (p *position) findChild(step fieldpath.Step) *position {
	key := noKey
	i := step.Index
	if step.Index < 0 {
		key = unique.Make(step.Key)
		i = slices.IndexFunc(p.children, func(child position) bool { return child.key == key })
	}

	if i < 0 || i >= len(p.children) || p.children[i].key != key {
		return nil
	}
	return &p.children[i]
}
