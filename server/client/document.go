package client

import (
	"encoding/json"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// toObject converts a decoded document. It returns false if the client does not know the kind.
func toObject(d model.Document) (api.Object, bool) {
	r := &model.Resource{Kind: d.Kind, Metadata: d.Metadata.Metadata, Spec: d.Spec, CreationTime: d.Metadata.CreationTimestamp}
	return api.Object{Resource: r, Status: d.Status, Version: d.Metadata.Version}, d.Spec != nil
}

// resourceList is a list whose items are still encoded, so that one unreadable item does not fail the whole list.
type resourceList struct {
	api.ResourceList
	Items []json.RawMessage `json:"items"`
}

// toObjects decodes the items of a list. It skips and reports those that are unreadable or have unknown kinds.
func (c *Client) toObjects(list resourceList) []api.Object {
	var objects []api.Object
	for i, item := range list.Items {
		var d model.Document
		if err := d.UnmarshalJSON(item); err != nil {
			c.reportUnreadable(d, err)
			continue
		}

		o, known := toObject(d)
		if !known {
			if c.options.OnUnknownKind != nil {
				c.options.OnUnknownKind(o.Resource.ID())
			}
			continue
		}

		// The server sends the managers only on request.
		if len(list.Managers) == len(list.Items) {
			o.Resource.Manager = list.Managers[i]
		}
		objects = append(objects, o)
	}
	return objects
}

// reportUnreadable reports a document with a value that our types cannot hold. For example, a later server
// might allow a name where this release expects a port number.
func (c *Client) reportUnreadable(d model.Document, err error) {
	id := model.ID{Kind: d.Kind, VPC: d.Metadata.VPC, Name: d.Metadata.Name}
	c.log.Warn("cannot read a resource", "resource", id.String(), "error", err)
	c.reportCorrupt(diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Resource: id.String(),
		Problem:  err.Error(),
		Fix:      "upgrade this client to the server's version",
		Code:     diag.CodeCorrupt,
	}})
}

func resourcesOf(objects []api.Object) []*model.Resource {
	var resources []*model.Resource
	for _, o := range objects {
		resources = append(resources, o.Resource)
	}
	return resources
}

func toDocuments(set *model.Set) []model.Document {
	documents := make([]model.Document, len(set.Resources))
	for i, r := range set.Resources {
		documents[i] = model.NewDocument(r)
	}
	return documents
}

// encodeSet encodes the resources of a set as a request body.
func encodeSet(set *model.Set) ([]byte, error) {
	return encodeJSON(api.ResourceList{Items: toDocuments(set)})
}

// encodeItems encodes the resources of a set for the Items field of a request. It returns nil for an
// empty set.
func encodeItems(set *model.Set) (json.RawMessage, error) {
	if len(set.Resources) == 0 {
		return nil, nil
	}
	return encodeJSON(toDocuments(set))
}
