package api

import (
	"encoding/json"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// ResourceList is one page of a list of resources. With only Items, it is also the body of a request
// that carries several resources.
type ResourceList struct {
	Items []model.Document `json:"items"`
	// Continue is the token for the next page. It is empty on the last page.
	Continue string `json:"continue,omitempty"`
	// Managers has the manager of each item, if the request asked for them.
	Managers []string `json:"managers,omitempty"`
	// Diagnostics warns about skipped corrupt records. Only the first page has them.
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty"`
}

// WriteReport is the part of a response that describes the write of a single resource or rule.
type WriteReport struct {
	Pending     *Pending         `json:"pending,omitempty" doc:"Set if the change is committed, but the wait for its propagation timed out. The status is then 202."`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the change. Only in the response to a write."`
	Impacts     []Impact         `json:"impacts,omitempty" doc:"Effect of the change on traffic, for each VPC. Only in the response to a write that can affect traffic."`
}

// ResourceBody is the response body for a single resource.
type ResourceBody struct {
	model.Document
	WriteReport
}

// UnmarshalJSON implements json.Unmarshaler. The method of the embedded document would ignore the other fields.
func (b *ResourceBody) UnmarshalJSON(data []byte) error {
	if err := json.Unmarshal(data, &b.WriteReport); err != nil {
		return err
	}
	return b.Document.UnmarshalJSON(data)
}

// ResultBody is the response body that lists the changes made.
type ResultBody struct {
	Result
	Pending *Pending `json:"pending,omitempty" doc:"Set if the change is committed, but the wait for its propagation timed out. The status is then 202."`
}

// DriftBody is the response body of /v1/drift and /v1/drift/repair.
type DriftBody struct {
	DriftReport
	Pending *Pending `json:"pending,omitempty" doc:"Set if the change is committed, but the wait for its propagation timed out. The status is then 202."`
}

// StoredRule is the response body for a single rule of an ACL.
type StoredRule struct {
	model.Rule
	WriteReport
}

// RuleList is the response body for the rules of an ACL.
type RuleList struct {
	Items []model.Rule `json:"items" doc:"The rules, in ascending order of number."`
}

// ValidationBody is the response body of /v1/validate.
type ValidationBody struct {
	Diagnostics diag.Diagnostics `json:"diagnostics" doc:"Warnings about the documents."`
}

// ExplainBody is the response body of /v1/explain.
type ExplainBody struct {
	Items []Explanation `json:"items" doc:"The matching rows."`
}

// ChassisList is the response body of /v1/chassis.
type ChassisList struct {
	Items []Chassis `json:"items" doc:"The chassis, sorted by name."`
}

// The types of the server-sent events of /v1/watch.
const (
	EventAdded    = "added"
	EventModified = "modified"
	EventDeleted  = "deleted"
	EventSynced   = "synced"
	EventReset    = "reset"
)

// WatchEvent is the data of a server-sent event. Its type is also the name of the event.
type WatchEvent struct {
	Type string `json:"type"`
	// Object is set for EventAdded, EventModified and EventDeleted.
	Object *model.Document `json:"object,omitempty"`
	// Reason is set for EventReset.
	Reason string `json:"reason,omitempty"`
}
