package model

// Document is the external form of a resource, as used in files and in the REST API.
type Document struct {
	APIVersion string   `json:"apiVersion"`
	Kind       Kind     `json:"kind"`
	Metadata   Metadata `json:"metadata"`
	Spec       Spec     `json:"spec"`
	Status     any      `json:"status,omitempty"`
}

// NewDocument returns the document for a resource. The status may be nil.
func NewDocument(r *Resource, status any) Document {
	return Document{APIVersion: APIVersion, Kind: r.Kind, Metadata: r.Metadata, Spec: r.Spec, Status: status}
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
	}{NewDocument(r, nil), metadata{r.Metadata.Name, r.Metadata}})
}
