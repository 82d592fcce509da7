package api

import (
	"encoding/json"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The media types of the REST API, other than plain JSON and YAML.
const (
	MediaTypeProblem    = "application/problem+json"     // a Problem
	MediaTypeMergePatch = "application/merge-patch+json" // RFC 7396
	MediaTypeHTTP       = "application/http"             // a sequence of responses (RFC 9112); see PreferProgress
)

// The HTTP headers of the REST API that RFC 9110 does not define.
const (
	HeaderRequestID           = "X-Request-Id"
	HeaderIdempotencyKey      = "Idempotency-Key"
	HeaderIdempotencyReplayed = "Idempotency-Replayed"
	HeaderPrefer              = "Prefer"
	HeaderProgress            = "Progress"
)

// TokenPrefix starts every bearer token, so that secret scanners and the audit trail can recognize tokens.
const TokenPrefix = "ovt_"

// Reference is the JSON form of a model.ID. The two types can be converted to each other.
type Reference struct {
	Kind model.Kind `json:"kind" doc:"Kind of the resource. Required."`
	VPC  string     `json:"vpc,omitempty" doc:"VPC of the resource. Omit it for kinds that belong to no VPC."`
	Name string     `json:"name" doc:"Name of the resource. Required."`
}

// DeleteRequest is the request body of /v1/delete.
type DeleteRequest struct {
	Items []Reference `json:"items" doc:"The resources to delete. Required."`
}

// TraceRequest is the request body of /v1/trace.
type TraceRequest struct {
	TraceQuery
	// Items is an optional array of documents to treat as applied. It stays encoded, because only
	// package manifest applies the defaults and reports positions.
	Items json.RawMessage `json:"items,omitempty"`
}

// ExplainRequest is the request body of /v1/explain.
type ExplainRequest struct {
	Text string `json:"text"`
	// VPC restricts the search to one VPC, unless it is empty.
	VPC string `json:"vpc,omitempty"`
	// Items is like TraceRequest.Items.
	Items json.RawMessage `json:"items,omitempty"`
}

// PreferProgress is the value of HeaderPrefer that asks for the progress of a long request. The server may then
// answer with status 200 and MediaTypeHTTP. That body has interim responses with status 102, and then the final
// response. An interim response describes the current step in HeaderProgress, unless it is a mere heartbeat.
const PreferProgress = "progress"
