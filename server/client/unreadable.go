package client

import (
	"encoding/json"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A resource is unreadable if our types cannot hold one of its values. For example, a later server might allow
// a name where this release expects a port number. One tenant's use of that feature must not stop an orchestrator,
// so Collection.List and Watch skip the resource. All other methods fail: an export, for example, must be complete.

// decodeReadableItems is a pageDecoder that replaces each unreadable item with a diagnostic.
func decodeReadableItems(resp *response) (api.ResourceList, error) {
	var encoded struct {
		api.ResourceList
		Items []json.RawMessage `json:"items"`
	}
	if err := decodeJSON(resp, &encoded); err != nil {
		return api.ResourceList{}, err
	}

	page := encoded.ResourceList
	for _, item := range encoded.Items {
		var d model.Document
		switch err := d.UnmarshalJSON(item); {
		case err == nil:
			page.Items = append(page.Items, d)
		case namesResource(&d):
			page.Diagnostics = append(page.Diagnostics, describeUnreadable(&d, err))
		default:
			return api.ResourceList{}, fmt.Errorf("decoding the response: %w", err)
		}
	}
	return page, nil
}

// namesResource reports whether the metadata of a document was decoded before an error. If not, the response is malformed.
func namesResource(d *model.Document) bool { return d != nil && d.Metadata.Name != "" }

func describeUnreadable(d *model.Document, err error) diag.Diagnostic {
	return diag.Diagnostic{
		Severity: diag.LevelWarning,
		Resource: model.ID{Kind: d.Kind, VPC: d.Metadata.VPC, Name: d.Metadata.Name}.String(),
		Problem:  err.Error(),
		Fix:      "upgrade this client to the server's version",
		Code:     diag.CodeCorrupt,
	}
}
