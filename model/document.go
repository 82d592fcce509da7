package model

import (
	"encoding/json"
	"fmt"
	"time"
)

// Document is the external form of a resource, as used in files and in the REST API.
type Document struct {
	APIVersion string           `json:"apiVersion"`
	Kind       Kind             `json:"kind"`
	Metadata   DocumentMetadata `json:"metadata"`
	Spec       Spec             `json:"spec"`
	Status     any              `json:"status,omitempty"`
}

// DocumentMetadata is the metadata of a Document: that of the resource, read-only fields, which input ignores,
// and the managers in an export.
type DocumentMetadata struct {
	Metadata
	CreationTimestamp time.Time `json:"creationTimestamp,omitzero" readOnly:"true" doc:"When the resource was created, with nanoseconds. It tells the resource from an earlier one with its name. Read-only, and absent in exports."`
	Version           string    `json:"version,omitempty" readOnly:"true" doc:"The ETag without quotes. It changes with the metadata, the spec and the creation time. Read-only, and absent in exports. For a conditional write, send it in If-Match."`
	Managers          *Managers `json:"managers,omitempty" exportOnly:"true" doc:"The managers of the resource. Only an export has this field, so that an apply which creates the resource again restores them. Other writes ignore it. Remove it from documents that you keep as your own files."`
}

// Managers is the form of Resource.Manager and Resource.Ownership in an exported document.
type Managers struct {
	Creator   string       `json:"creator,omitempty" doc:"Manager that created the resource. Default: the manager of the apply."`
	ListedBy  []string     `json:"listedBy,omitempty" doc:"Up to 16 managers whose files list the resource. The prune of the last one deletes it. Default: none."`
	Fields    []FieldOwner `json:"fields,omitempty" doc:"The fields that an apply would otherwise keep, and the managers whose files have set them. Default: none."`
	Tentative bool         `json:"tentative,omitempty" default:"false" doc:"If true, an apply without a manager name has created the resource, and no prune has listed it since. The prune of a named manager then takes the resource over. Default: false."`
}

// CopyTo sets the Manager and Ownership of a resource. It does nothing if m is nil.
func (m *Managers) CopyTo(r *Resource) {
	if m != nil {
		r.Manager = m.Creator
		r.Ownership = &Ownership{ListedBy: m.ListedBy, Fields: m.Fields, IsTentative: m.Tentative}
	}
}

// NewDocument returns the document that describes a resource in a file, without the read-only fields.
func NewDocument(r *Resource) Document {
	return Document{APIVersion: APIVersion, Kind: r.Kind, Metadata: DocumentMetadata{Metadata: r.Metadata}, Spec: r.Spec}
}

// NewExportedDocument is like NewDocument, but includes the managers, so that an apply can restore them.
func NewExportedDocument(r *Resource) Document {
	o := r.ownership()
	d := NewDocument(r)
	d.Metadata.Managers = &Managers{Creator: r.Manager, ListedBy: o.ListedBy, Fields: o.Fields, Tentative: o.IsTentative}
	return d
}

// NewInputDocument returns the document that passes the input of an apply on to a server. The server
// finds the same fields omitted as the input has, and the same managers. The Spec can only be encoded.
func NewInputDocument(r *Resource) Document {
	r = r.WithoutOmittedGateways()
	d := NewDocument(r)
	if r.Ownership != nil {
		d = NewExportedDocument(r)
	}
	d.Spec = newInputSpec(r)
	return d
}

// NewStoredDocument returns the document that shows a stored resource, with the read-only fields. The status may be nil.
func NewStoredDocument(r *Resource, status any) Document {
	d := NewDocument(r)
	d.Metadata.CreationTimestamp = r.CreationTime
	d.Metadata.Version = Version(r)
	d.Status = status
	return d
}

// UnmarshalJSON decodes a document that ovn-vpc has written, such as a response of the REST API. Use
// package manifest for other input, which needs validation.
//
// Because a newer version may have written the document, unknown fields are ignored, and unknown values
// of an [Enum] are kept. An unknown kind is not an error, but leaves Spec and Status nil. If only the spec
// or the status cannot be decoded, Kind and Metadata are set despite the error.
func (d *Document) UnmarshalJSON(data []byte) error {
	// The types of the spec and the status depend on the kind, so decode the other fields first.
	type withoutMethods Document
	var raw struct {
		withoutMethods
		Spec   json.RawMessage `json:"spec"`
		Status json.RawMessage `json:"status"`
	}
	if err := json.Unmarshal(data, &raw); err != nil {
		return err
	}
	*d = Document(raw.withoutMethods)

	info, known := d.Kind.Info()
	if !known {
		return nil
	}

	id := ID{Kind: d.Kind, VPC: d.Metadata.VPC, Name: d.Metadata.Name}
	d.Spec = info.NewSpec()
	if err := json.Unmarshal(raw.Spec, d.Spec); err != nil {
		return fmt.Errorf("decoding the spec of %s: %w", id, err)
	}

	if len(raw.Status) == 0 || info.NewStatus == nil {
		return nil
	}
	d.Status = info.NewStatus()
	if err := json.Unmarshal(raw.Status, d.Status); err != nil {
		return fmt.Errorf("decoding the status of %s: %w", id, err)
	}
	return nil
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
	}{NewDocument(r), metadata{r.Metadata.Name, r.Metadata}})
}
