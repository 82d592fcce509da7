package model

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"gopkg.in/yaml.v3"
)

// stored is the form of a resource in the database.
type stored struct {
	Metadata Metadata `json:"metadata"`
	Spec     Spec     `json:"spec"`
}

// MarshalStored returns the resource's metadata and spec as canonical JSON.
func MarshalStored(r *Resource) ([]byte, error) {
	data, err := compactJSON(stored{r.Metadata, r.Spec})
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", r.ID(), err)
	}
	return data, nil
}

// ParseStored parses the result of MarshalStored. It rejects unknown fields, but
// does not validate the resource.
func ParseStored(kind Kind, data []byte) (*Resource, error) {
	document := stored{Spec: NewSpec(kind)}
	if document.Spec == nil {
		return nil, fmt.Errorf("decode stored resource: there is no kind %s", quote(string(kind)))
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&document); err != nil {
		return nil, fmt.Errorf("decode stored %s: %w", kind, err)
	}
	if document.Metadata.Name == "" || document.Spec == nil {
		return nil, fmt.Errorf("decode stored %s: no name or no spec", kind)
	}
	if _, err := decoder.Token(); err != io.EOF {
		return nil, fmt.Errorf("decode stored %s: more follows the document", kind)
	}
	r := &Resource{Kind: kind, Metadata: document.Metadata, Spec: document.Spec}
	r.Spec.complete(r)
	return r, nil
}

// ParseRecord is ParseStored for data that may have been edited by hand. It
// fails unless the data is a valid resource with that ID and all allocated values.
func ParseRecord(id ID, data []byte) (*Resource, error) {
	r, err := ParseStored(id.Kind, data)
	if err != nil {
		return nil, errors.New(Brief(err.Error()))
	}
	if r.ID() != id {
		return nil, fmt.Errorf("it holds %s", Brief(r.ID().String()))
	}
	if found := r.Check().Errors(); len(found) > 0 {
		return nil, errors.New(Brief(found[0].Field + ": " + found[0].Problem))
	}
	if spec, ok := r.Spec.(allocating); ok && !spec.isAllocated() {
		return nil, errors.New("it lacks its allocated addresses")
	}
	return r, nil
}

// Version returns a hash of the resource's metadata and spec. It serves as an
// entity tag (RFC 9110, 8.8.3).
func Version(r *Resource) string {
	data, _ := MarshalStored(r) // specs hold only values that JSON can encode
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}

// Equal reports whether two resources have the same stored form. Either may be nil.
func Equal(a, b *Resource) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	x, errX := MarshalStored(a)
	y, errY := MarshalStored(b)
	return errX == nil && errY == nil && bytes.Equal(x, y) && a.Manager == b.Manager && a.Request == b.Request
}

// MarshalDocument returns the resource's document as JSON. It omits an empty
// name, so that the server generates one.
func MarshalDocument(r *Resource) ([]byte, error) {
	type metadata struct {
		Name string `json:"name,omitempty"`
		Metadata
	}
	return compactJSON(struct {
		Document
		Metadata metadata `json:"metadata"`
	}{Envelope(r, nil), metadata{r.Metadata.Name, r.Metadata}})
}

// Document is a resource as it is printed, and read by Load.
type Document struct {
	APIVersion string   `json:"apiVersion"`
	Kind       Kind     `json:"kind"`
	Metadata   Metadata `json:"metadata"`
	Spec       Spec     `json:"spec"`
	Status     any      `json:"status,omitempty"`
}

// Envelope is the resource as a document; a nil status is left out.
func Envelope(r *Resource, status any) Document {
	return Document{APIVersion: APIVersion, Kind: r.Kind, Metadata: r.Metadata, Spec: r.Spec, Status: status}
}

// EncodeYAML writes documents, or other values that json.Marshal takes, as one
// YAML stream, fields in the order of JSON. Load reads the same resources from it.
func EncodeYAML[T any](w io.Writer, documents ...T) error {
	for i, document := range documents {
		if i > 0 {
			if _, err := io.WriteString(w, "---\n"); err != nil {
				return fmt.Errorf("write YAML: %w", err)
			}
		}
		data, err := compactJSON(document)
		if err != nil {
			return fmt.Errorf("encode YAML: %w", err)
		}
		node, err := newJSONReader(data).value()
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

func compactJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}
