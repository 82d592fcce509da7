package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// EncodeYAML writes values as a stream of YAML documents, with the same fields in the same order as
// json.Marshal. If the values are of type model.Document, Load can read the result.
func EncodeYAML[T any](w io.Writer, values ...T) error {
	for i, value := range values {
		if i > 0 {
			if _, err := io.WriteString(w, "---\n"); err != nil {
				return fmt.Errorf("write YAML: %w", err)
			}
		}

		node, err := buildNode(value)
		if err != nil {
			return err
		}
		if err := writeNode(w, node); err != nil {
			return err
		}
	}
	return nil
}

// EncodeCommentedACL is like EncodeYAML for one ACL, but puts each rule on one line, below a comment.
// comments has one element for each rule. Each is empty, or consists of lines that start with "#".
func EncodeCommentedACL(w io.Writer, acl *model.Resource, comments []string) error {
	document, err := buildNode(model.NewDocument(acl))
	if err != nil {
		return err
	}

	findValue := func(mapping *yaml.Node, key string) *yaml.Node {
		keyIndex := slices.IndexFunc(mapping.Content, func(n *yaml.Node) bool { return n.Value == key })
		return mapping.Content[1+keyIndex]
	}
	for i, comment := range comments {
		rule := findValue(findValue(document, "spec"), "rules").Content[i]
		rule.Style = yaml.FlowStyle
		rule.HeadComment = comment
	}
	return writeNode(w, document)
}

// buildNode converts a value to a YAML tree by way of JSON, so that its json tags and marshalers apply.
func buildNode(value any) (*yaml.Node, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("encode YAML: %w", err)
	}
	node, err := newJSONParser(data).parseValue()
	if err != nil {
		return nil, fmt.Errorf("encode YAML: %w", err)
	}
	adaptToYAML11(node)
	return node, nil
}

// typedInYAML11 matches the plain scalars that are not strings in YAML 1.1 (https://yaml.org/type/).
var typedInYAML11 = regexp.MustCompile(`^(` + strings.Join([]string{
	`[yYnN]|[yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF`,                // booleans, besides true and false
	`[-+]?(0b[01_]+|0x[0-9a-fA-F_]+|\d[\d_]*)`,                      // integers
	`[-+]?(\d[\d_]*)?\.[\d_]*([eE][-+]\d+)?`,                        // floats
	`[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?`,                          // numbers in base 60
	`\d{4}-\d\d?-\d\d?(([Tt]|[ \t]+)\d\d?:\d\d:\d\d[-+:.Z\d \t]*)?`, // timestamps
	`<<|=`, // the keys for merging and for a default value
}, "|") + `)$`)

// adaptToYAML11 makes a tree mean the same in YAML 1.1, which Ansible reads. yaml.v3 quotes only the strings that
// it would misread itself. Without quotes, Ansible reads the MAC 52:54:00:00:01:11 as a number, and "no" as false.
func adaptToYAML11(n *yaml.Node) {
	isNumber := n.Kind == yaml.ScalarNode && n.Tag == ""
	switch {
	case n.Tag == "!!str" && typedInYAML11.MatchString(n.Value):
		n.Style = yaml.DoubleQuotedStyle
	case isNumber && !strings.Contains(n.Value, "."):
		n.Value = strings.Replace(n.Value, "e", ".0e", 1) // 1e-7 would be a string
	}

	for _, child := range n.Content {
		adaptToYAML11(child)
	}
}

// writeNode uses a new encoder, because an encoder retains everything that it has written.
func writeNode(w io.Writer, node *yaml.Node) error {
	encoder := yaml.NewEncoder(w)
	encoder.SetIndent(2)
	if err := errors.Join(encoder.Encode(node), encoder.Close()); err != nil {
		return fmt.Errorf("write YAML: %w", err)
	}
	return nil
}
