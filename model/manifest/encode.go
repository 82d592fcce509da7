package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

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
	return node, nil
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
