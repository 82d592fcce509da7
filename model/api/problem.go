package api

import "github.com/ovn-vpc/ovn-vpc/model/diag"

// Problem is the body of an error response (RFC 9457).
type Problem struct {
	Type        string           `json:"type" doc:"machine-readable problem type: urn:ovn-vpc:problem:<kind>"`
	Title       string           `json:"title" doc:"summary of the problem type"`
	Status      int              `json:"status" doc:"HTTP status code"`
	Detail      string           `json:"detail,omitempty" doc:"explanation of this occurrence"`
	Instance    string           `json:"instance,omitempty" doc:"request ID, also sent in the X-Request-Id header"`
	Resource    *Reference       `json:"resource,omitempty" doc:"for not-found, the missing resource; absent for a rule or a revision"`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"all errors and warnings about the input"`
	VPCs        []VPCResult      `json:"vpcs,omitempty" doc:"result for each VPC, if the change failed partway"`
	Unconfirmed []Unconfirmed    `json:"unconfirmed,omitempty" doc:"the committed changes that are rolled back unless they are confirmed"`
}

// Error returns the title and the detail. It lets the server's handlers return a problem as an error.
func (p *Problem) Error() string { return p.Title + ": " + p.Detail }

// ProblemPrefix starts the type of every problem that the server sends.
const ProblemPrefix = "urn:ovn-vpc:problem:"

// The values of Problem.Type, with their HTTP status codes. Newer servers may add more.
const (
	ProblemMalformed        = ProblemPrefix + "malformed"              // 400
	ProblemUnauthenticated  = ProblemPrefix + "unauthenticated"        // 401
	ProblemForbidden        = ProblemPrefix + "forbidden"              // 403
	ProblemNotFound         = ProblemPrefix + "not-found"              // 404: no such resource, rule or revision
	ProblemUnknownPath      = ProblemPrefix + "unknown-path"           // 404: no such endpoint
	ProblemMethodNotAllowed = ProblemPrefix + "method-not-allowed"     // 405
	ProblemNotAcceptable    = ProblemPrefix + "not-acceptable"         // 406
	ProblemInUse            = ProblemPrefix + "in-use"                 // 409: another resource refers to this one
	ProblemTaken            = ProblemPrefix + "taken"                  // 409: another resource has the address or value
	ProblemExists           = ProblemPrefix + "exists"                 // 409: the resource or rule already exists
	ProblemConflict         = ProblemPrefix + "conflict"               // 409: see ConflictState
	ProblemContention       = ProblemPrefix + "contention"             // 409: see ConflictContention
	ProblemUnconfirmed      = ProblemPrefix + "unconfirmed-change"     // 409: see ConflictUnconfirmed
	ProblemStalePlan        = ProblemPrefix + "stale-plan"             // 409: see ConflictStalePlan
	ProblemCorrupt          = ProblemPrefix + "corrupt"                // 409: see CorruptError
	ProblemStorageFormat    = ProblemPrefix + "storage-format"         // 409: see FormatError
	ProblemPrecondition     = ProblemPrefix + "precondition"           // 412
	ProblemTooLarge         = ProblemPrefix + "too-large"              // 413
	ProblemUnsupportedMedia = ProblemPrefix + "unsupported-media-type" // 415
	ProblemInvalid          = ProblemPrefix + "invalid"                // 422
	ProblemKeyReused        = ProblemPrefix + "key-reused"             // 422: see RepeatedError
	ProblemTooManyRequests  = ProblemPrefix + "too-many-requests"      // 429: the request had no effect
	ProblemTooManyWatches   = ProblemPrefix + "too-many-watches"       // 429
	ProblemInternal         = ProblemPrefix + "internal"               // 500
	ProblemUnavailable      = ProblemPrefix + "unavailable"            // 503: the database is unreachable
	ProblemRejected         = ProblemPrefix + "rejected"               // 503: the database is read-only or full
	ProblemTimeout          = ProblemPrefix + "timeout"                // 504: a write may have been committed
	ProblemNotCommitted     = ProblemPrefix + "not-committed"          // 504: see TimeoutError
)

// ConflictProblems returns the problem type of each ConflictReason.
func ConflictProblems() map[ConflictReason]string {
	return map[ConflictReason]string{
		ConflictState:       ProblemConflict,
		ConflictContention:  ProblemContention,
		ConflictUnconfirmed: ProblemUnconfirmed,
		ConflictStalePlan:   ProblemStalePlan,
	}
}
