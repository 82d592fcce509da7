package manifest

import (
	"fmt"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const (
	// maxDepth limits the nesting of a document, with aliases expanded.
	maxDepth = 100
	// maxAliasNodes limits the nodes that expanding aliases may add ("billion laughs" attack).
	maxAliasNodes = 1_000_000
)

// checkComplexity reports whether the document is safe to traverse. It rejects alias cycles,
// excessive alias expansion and deep nesting.
func (d *decoder) checkComplexity() bool {
	m := &treeMeasurer{anchors: make(map[*yaml.Node]treeSize)}
	size := m.measure(d.doc.root)
	switch {
	case m.cycle != nil:
		d.reject(m.cycle, "", fmt.Sprintf("alias %s refers to itself", diag.Quote(m.cycle.Value)), "replace the alias with a value")
	case m.oversized != nil:
		d.reject(m.oversized, "", fmt.Sprintf("aliases expand to more than %d values", maxAliasNodes), "use fewer aliases")
	case size.depth > maxDepth:
		d.reject(d.doc.root, "", fmt.Sprintf("document is nested more than %d levels deep", maxDepth), "check the brackets")
	default:
		return true
	}
	return false
}

// treeSize is the size of a node and its descendants.
type treeSize struct {
	written  int // number of nodes, counting each alias as one
	expanded int // number of nodes, with aliases expanded
	depth    int // with aliases expanded
}

// treeMeasurer measures a document in linear time by remembering the size of each anchored node.
type treeMeasurer struct {
	anchors   map[*yaml.Node]treeSize // zero while the node is being measured
	cycle     *yaml.Node              // the first alias that refers to one of its ancestors
	oversized *yaml.Node              // the first node that exceeds maxAliasNodes
}

func (m *treeMeasurer) measure(n *yaml.Node) treeSize {
	if n.Kind == yaml.AliasNode {
		size, ok := m.anchors[n.Alias]
		if ok && size.depth == 0 && m.cycle == nil {
			m.cycle = n
		}
		size.written = 1
		return size
	}
	if n.Anchor != "" {
		m.anchors[n] = treeSize{}
	}
	size := treeSize{written: 1, expanded: 1}
	for _, child := range n.Content {
		childSize := m.measure(child)
		size.written += childSize.written
		size.expanded = min(size.expanded+childSize.expanded, 1<<40) // saturate to avoid overflow
		size.depth = max(size.depth, childSize.depth)
	}
	size.depth++
	if size.expanded-size.written > maxAliasNodes && m.oversized == nil {
		m.oversized = n
	}
	if n.Anchor != "" {
		m.anchors[n] = size
	}
	return size
}
