package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"gopkg.in/yaml.v3"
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
		data, err := json.Marshal(value)
		if err != nil {
			return fmt.Errorf("encode YAML: %w", err)
		}
		node, err := newJSONParser(data).parseValue()
		if err != nil {
			return fmt.Errorf("encode YAML: %w", err)
		}
		// An encoder retains everything that it has written, so each document gets its own.
		encoder := yaml.NewEncoder(w)
		encoder.SetIndent(2)
		if err := errors.Join(encoder.Encode(node), encoder.Close()); err != nil {
			return fmt.Errorf("write YAML: %w", err)
		}
	}
	return nil
}
