package client

import (
	"encoding/json"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// toObject converts a decoded document. It returns false if the client does not know the kind.
func toObject(d model.Document) (api.Object, bool) {
	r := &model.Resource{Kind: d.Kind, Metadata: d.Metadata.Metadata, Spec: d.Spec, CreationTime: d.Metadata.CreationTimestamp}
	d.Metadata.Managers.CopyTo(r)
	return api.Object{Resource: r, Status: d.Status, Version: d.Metadata.Version}, d.Spec != nil
}

// toObjects converts the items of a list. It skips and reports those of unknown kinds.
func (c *Client) toObjects(list api.ResourceList) []api.Object {
	var objects []api.Object
	for i, d := range list.Items {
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
		documents[i] = model.NewInputDocument(r)
	}
	return documents
}

// encodeSet encodes the resources of a set as a request body.
func encodeSet(set *model.Set) ([]byte, error) {
	return encodeJSON(api.ResourceList{Items: toDocuments(set)})
}

// encodeItems encodes the resources of a set for the Items field of a request. It returns nil for an
// empty set, unless its prune can delete something.
func encodeItems(set *model.Set) (json.RawMessage, error) {
	if len(set.Resources) == 0 && len(set.PruneIn) == 0 {
		return nil, nil
	}
	return encodeJSON(toDocuments(set))
}
