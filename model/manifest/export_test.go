package manifest

import (
	"bytes"

	"gopkg.in/yaml.v3"
)

// CountValues returns the values that are counted before parsing, and the nodes that the parser then builds.
func CountValues(data []byte) (counted, parsed int) {
	if roots, isJSON := parseJSON(data, len(data)); isJSON && mayBeJSON(data) {
		return countJSONValues(data) + len(roots), countNodes(roots) // the roots have a limit of their own
	}
	roots, _ := parseYAML(bytes.NewReader(data))
	return countYAMLValues(data), countNodes(roots)
}

func countNodes(nodes []*yaml.Node) int {
	count := len(nodes)
	for _, n := range nodes {
		count += countNodes(n.Content)
	}
	return count
}
