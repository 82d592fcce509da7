package model

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// storedResource is the form of a resource in the database.
type storedResource struct {
	Metadata Metadata `json:"metadata"`
	Spec     Spec     `json:"spec"`
}

// MarshalStored returns the resource's metadata and spec as canonical JSON.
func MarshalStored(r *Resource) ([]byte, error) {
	data, err := compactJSON(storedResource{r.Metadata, r.Spec})
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", r.ID(), err)
	}
	return data, nil
}

// ParseStored parses the result of MarshalStored. It rejects unknown fields and values, but
// does not validate the resource.
func ParseStored(kind Kind, data []byte) (*Resource, error) {
	document := storedResource{Spec: NewSpec(kind)}
	if document.Spec == nil {
		return nil, fmt.Errorf("decode stored resource: unknown kind %s", diag.Quote(string(kind)))
	}

	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&document); err != nil {
		return nil, fmt.Errorf("decode stored %s: %w", kind, err)
	}
	if document.Metadata.Name == "" || document.Spec == nil {
		return nil, fmt.Errorf("decode stored %s: name or spec is missing", kind)
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("decode stored %s: unexpected data after the document", kind)
	}
	if err := ParseEnums(document.Spec); err != nil {
		return nil, fmt.Errorf("decode stored %s: %w", kind, err)
	}

	r := &Resource{Kind: kind, Metadata: document.Metadata, Spec: document.Spec}
	r.Spec.normalize(r)
	return r, nil
}

// ParseRecord is ParseStored for data that may have been edited by hand. It
// fails unless the data is a valid resource with that ID and all allocated values.
func ParseRecord(id ID, data []byte) (*Resource, error) {
	r, err := ParseStored(id.Kind, data)
	if err != nil {
		return nil, errors.New(diag.Truncate(err.Error()))
	}
	if r.ID() != id {
		return nil, fmt.Errorf("record contains a different resource, %s", diag.Truncate(r.ID().String()))
	}
	if diags := r.Check().Errors(); len(diags) > 0 {
		return nil, errors.New(diag.Truncate(diags[0].Field + ": " + diags[0].Problem))
	}

	port := externalPortOf(r)
	lacksMAC := port.address.IsValid() && port.mac == ""
	if spec, ok := r.Spec.(allocatable); ok {
		if !spec.isAllocated() || lacksMAC {
			return nil, errors.New("allocated addresses are missing")
		}
	}
	return r, nil
}

// NoVersion stands for the Version of a resource that does not exist.
const NoVersion = "none"

// Version returns a hash of the resource's metadata, spec and creation time. It serves as an
// entity tag (RFC 9110, 8.8.3).
func Version(r *Resource) string {
	data, _ := MarshalStored(r) // specs hold only values that JSON can encode
	sum := sha256.Sum256(r.CreationTime.UTC().AppendFormat(data, time.RFC3339Nano))
	return hex.EncodeToString(sum[:8])
}

// Equal reports whether two resources have the same stored form, apart from their State, Ownership and CreationTime.
// It does compare HasDeletedPeer. Either may be nil.
func Equal(a, b *Resource) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	if HasDeletedPeer(a) != HasDeletedPeer(b) {
		return false
	}

	x, errX := MarshalStored(a)
	y, errY := MarshalStored(b)
	return errX == nil && errY == nil && bytes.Equal(x, y) && a.Manager == b.Manager && a.Request == b.Request
}

// EqualSpecs reports whether two versions of a resource differ at most in their metadata. Either may be nil.
func EqualSpecs(a, b *Resource) bool {
	if a == nil || b == nil {
		return a == b
	}
	return Equal(a, a.WithSpec(b.Spec).WithState(b.State))
}

// nilIfEmpty normalizes a list that the stored form omits when it is empty.
func nilIfEmpty[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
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
