package manifest

import (
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file navigates the node trees of yaml.v3, which keep three things as they were written. The Content of a
// mapping alternates between keys and values. An alias ("*name") is a node that points to its anchor ("&name").
// A merge key ("<<: *name") is an entry whose value has further entries for the mapping.

// document is a parsed YAML or JSON document.
type document struct {
	file       string
	root       *yaml.Node
	lineOffset int // converts the line of a node to a line of the file
}

// lookupKey returns the value of a key, following merge keys. It returns nil if the key is absent or
// node is not a mapping.
func lookupKey(node *yaml.Node, name string) *yaml.Node {
	if node = resolveAlias(node); node.Kind != yaml.MappingNode {
		return nil
	}

	// The mapping's own key wins, even if it comes after the merge key.
	var merged *yaml.Node
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i]
		value := node.Content[i+1]
		if resolveAlias(key).Value == name && !isMergeKey(key) {
			return value
		}
		if isMergeKey(key) && merged == nil {
			for _, source := range mergeSources(value) {
				if merged = lookupKey(source, name); merged != nil {
					break
				}
			}
		}
	}
	return merged
}

// resolveAlias returns the node that an alias refers to. It returns other nodes unchanged.
func resolveAlias(node *yaml.Node) *yaml.Node {
	for node.Kind == yaml.AliasNode && node.Alias != nil {
		node = node.Alias
	}
	return node
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

func isMergeKey(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!merge" }

// mergeSources returns the nodes that the value of a merge key ("<<") includes, in order of
// precedence (https://yaml.org/type/merge.html).
func mergeSources(value *yaml.Node) []*yaml.Node {
	if value = resolveAlias(value); value.Kind == yaml.SequenceNode {
		return value.Content
	}
	return []*yaml.Node{value}
}

// describeNode returns the type and value of a node, for messages.
func describeNode(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case isNull(n):
		return "null"
	}

	types := map[string]string{"!!str": "string", "!!int": "number", "!!float": "number", "!!bool": "boolean", "!!timestamp": "date"}
	if name, ok := types[n.ShortTag()]; ok {
		return name + " " + diag.Quote(n.Value)
	}
	return "a value with tag " + diag.Quote(n.ShortTag())
}
