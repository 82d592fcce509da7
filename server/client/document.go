package client

import (
	"encoding/json"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// document is the wire form of a resource, with the kind-specific parts still encoded.
type document struct {
	Kind     model.Kind      `json:"kind"`
	Metadata model.Metadata  `json:"metadata"`
	Spec     json.RawMessage `json:"spec"`
	Status   json.RawMessage `json:"status"`
}

// toObject decodes the spec and the status into the types of the document's kind.
func (d *document) toObject() (api.Object, error) {
	info, ok := d.Kind.Info()
	if !ok {
		return api.Object{}, fmt.Errorf("decoding the response: unknown kind %q", d.Kind)
	}
	spec := info.NewSpec()
	o := api.Object{Resource: &model.Resource{Kind: d.Kind, Metadata: d.Metadata, Spec: spec}}
	if err := json.Unmarshal(d.Spec, spec); err != nil {
		return o, fmt.Errorf("decoding the spec of %s: %w", o.Resource.ID(), err)
	}
	if len(d.Status) == 0 || info.NewStatus == nil {
		return o, nil
	}
	o.Status = info.NewStatus()
	if err := json.Unmarshal(d.Status, o.Status); err != nil {
		return o, fmt.Errorf("decoding the status of %s: %w", o.Resource.ID(), err)
	}
	return o, nil
}

// listPage is one page of a resource list.
type listPage struct {
	Items    []document `json:"items"`
	Continue string     `json:"continue"`
	Managers []string   `json:"managers"` // one per item, if requested
	// Diagnostics describes the corrupt resources that the server skipped.
	Diagnostics diag.Diagnostics `json:"diagnostics"`
}

func (l *listPage) toResources() ([]*model.Resource, error) {
	var out []*model.Resource
	for i := range l.Items {
		o, err := l.Items[i].toObject()
		if err != nil {
			return nil, err
		}
		out = append(out, o.Resource)
	}
	return out, nil
}

// documentList is the body of a request that carries several resources.
type documentList struct {
	Items []model.Document `json:"items"`
}

func newDocumentList(resources []*model.Resource) documentList {
	d := documentList{Items: make([]model.Document, len(resources))}
	for i, r := range resources {
		d.Items[i] = model.NewDocument(r, nil)
	}
	return d
}
