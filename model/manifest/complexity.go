package manifest

import (
	"fmt"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const (
	// maxDepth limits the nesting of a document, with aliases expanded.
	maxDepth = 100
	// maxMappingKeys limits a mapping, with merge keys expanded. Locating a field searches the keys.
	maxMappingKeys = 10_000
	// maxAliasNodes and maxAliasBytes limit what aliases add to all inputs together ("billion laughs" attack).
	maxAliasNodes = 1_000_000
	maxAliasBytes = 8 << 20
)

// checkComplexity reports whether the document is safe to traverse. It rejects alias cycles,
// excessive alias expansion, huge mappings and deep nesting.
func (d *decoder) checkComplexity() bool {
	m := &treeMeasurer{anchors: make(map[*yaml.Node]treeSize), aliased: d.loader.aliased}
	m.measure(d.doc.root)
	if m.culprit != nil {
		reported := len(d.loader.diags)
		d.reject(m.culprit, "", m.problem, m.fix)
		d.loader.diags[reported:].MarkFatal()
		return false
	}
	d.loader.aliased = m.aliased
	return true
}

// volume is an amount of YAML.
type volume struct {
	nodes int
	bytes int // of the scalars
}

func (v *volume) add(other volume) {
	v.nodes += other.nodes
	v.bytes += other.bytes
}

// treeSize is the size of a node and its descendants, with aliases expanded.
type treeSize struct {
	volume
	depth int
	// keys is the number of keys of a mapping, including merged ones. A list has the sum for its
	// items, because a merge key accepts a list of mappings.
	keys int
}

// treeMeasurer measures a document in linear time by remembering the size of each anchored node.
// It stops at the first problem, so the sizes cannot overflow.
type treeMeasurer struct {
	anchors map[*yaml.Node]treeSize // zero while the node is being measured
	aliased volume                  // what aliases have added so far, including those of earlier documents

	culprit      *yaml.Node
	problem, fix string
}

func (m *treeMeasurer) reject(n *yaml.Node, problem, fix string) {
	m.culprit = n
	m.problem = problem
	m.fix = fix
}

// measure returns the size of a node. If the node or a descendant exceeds a limit, it sets m.culprit.
func (m *treeMeasurer) measure(n *yaml.Node) treeSize {
	if n.Kind == yaml.AliasNode {
		return m.measureAlias(n)
	}
	if n.Anchor != "" {
		m.anchors[n] = treeSize{}
	}

	size := treeSize{volume: volume{nodes: 1, bytes: len(n.Value)}}
	for i, child := range n.Content {
		childSize := m.measure(child)
		if m.culprit != nil {
			return treeSize{}
		}
		size.add(childSize.volume)
		size.depth = max(size.depth, childSize.depth)

		// The children of a mapping alternate between keys and values.
		switch {
		case n.Kind == yaml.SequenceNode:
			size.keys += max(childSize.keys, 1)
		case i%2 == 0:
			size.keys++
		case isMergeKey(resolveAlias(n.Content[i-1])):
			size.keys += childSize.keys
		}
	}
	size.depth++

	switch {
	case size.depth > maxDepth:
		m.reject(n, fmt.Sprintf("document is nested more than %d levels deep", maxDepth), "check the brackets")
	case n.Kind == yaml.MappingNode && size.keys > maxMappingKeys:
		m.reject(n, fmt.Sprintf("mapping has more than %d keys", maxMappingKeys), "check the indentation, or use fewer keys")
	case n.Anchor != "":
		m.anchors[n] = size
	}
	return size
}

func (m *treeMeasurer) measureAlias(n *yaml.Node) treeSize {
	size, known := m.anchors[n.Alias]
	m.aliased.add(size.volume)
	switch {
	case !known: // yaml.v3 keeps the anchors of earlier documents, contrary to YAML 1.2.2, 7.1
		m.reject(n, fmt.Sprintf("alias %s refers to another document", diag.Quote(n.Value)), "define the anchor in this document")
	case size.depth == 0: // the anchored node is still being measured, so it contains this alias
		m.reject(n, fmt.Sprintf("alias %s refers to itself", diag.Quote(n.Value)), "replace the alias with a value")
	case m.aliased.nodes > maxAliasNodes:
		m.reject(n, fmt.Sprintf("aliases expand to more than %d values", maxAliasNodes), "use fewer aliases")
	case m.aliased.bytes > maxAliasBytes:
		m.reject(n, fmt.Sprintf("aliases expand to more than %d MiB", maxAliasBytes>>20), "use fewer aliases")
	}
	return size
}
