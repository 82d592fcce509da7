// Package problem converts errors to HTTP problem details (RFC 9457).
package problem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// MediaType is the content type of an encoded Problem.
	MediaType = "application/problem+json"
	// RequestIDHeader is the response header from which Write takes Problem.Instance.
	RequestIDHeader = "X-Request-Id"
)

// Kind is the last segment of a problem's type URN. It determines the status and the title.
type Kind string

// Problem kinds. The values are part of the REST API.
const (
	Malformed        Kind = "malformed"
	Unauthenticated  Kind = "unauthenticated"
	Forbidden        Kind = "forbidden"
	NotFound         Kind = "not-found"
	MethodNotAllowed Kind = "method-not-allowed"
	NotAcceptable    Kind = "not-acceptable"
	InUse            Kind = "in-use"
	Taken            Kind = "taken"
	Exists           Kind = "exists"
	Conflict         Kind = "conflict"
	Corrupt          Kind = "corrupt"
	StorageFormat    Kind = "storage-format"
	Precondition     Kind = "precondition"
	TooLarge         Kind = "too-large"
	UnsupportedMedia Kind = "unsupported-media-type"
	Invalid          Kind = "invalid"
	KeyReused        Kind = "key-reused"
	Internal         Kind = "internal"
	Unavailable      Kind = "unavailable"
	Rejected         Kind = "rejected"
	Timeout          Kind = "timeout"
	TooManyWatches   Kind = "too-many-watches"
)

// retryAfterSeconds is the Retry-After header of 429 and 503 responses.
const retryAfterSeconds = 5

func (k Kind) statusAndTitle() (status int, title string) {
	switch k {
	case Malformed:
		return http.StatusBadRequest, "Malformed request"
	case Unauthenticated:
		return http.StatusUnauthorized, "Authentication required"
	case Forbidden:
		return http.StatusForbidden, "Forbidden"
	case NotFound:
		return http.StatusNotFound, "Not found"
	case MethodNotAllowed:
		return http.StatusMethodNotAllowed, "Method not allowed"
	case NotAcceptable:
		return http.StatusNotAcceptable, "Not acceptable"
	case InUse:
		return http.StatusConflict, "Resource in use"
	case Taken:
		return http.StatusConflict, "Name or address already in use"
	case Exists:
		return http.StatusConflict, "Resource already exists"
	case Conflict:
		return http.StatusConflict, "Conflict with the current state"
	case Corrupt:
		return http.StatusConflict, "Stored data is corrupt"
	case StorageFormat:
		return http.StatusConflict, "Unsupported storage format"
	case Precondition:
		return http.StatusPreconditionFailed, "Precondition failed"
	case TooLarge:
		return http.StatusRequestEntityTooLarge, "Request body too large"
	case UnsupportedMedia:
		return http.StatusUnsupportedMediaType, "Unsupported media type"
	case Invalid:
		return http.StatusUnprocessableEntity, "Invalid input"
	case KeyReused:
		return http.StatusUnprocessableEntity, "Idempotency key reused with a different request"
	case Unavailable:
		return http.StatusServiceUnavailable, "Database unavailable"
	case Rejected:
		return http.StatusServiceUnavailable, "Database rejected the change"
	case Timeout:
		return http.StatusGatewayTimeout, "Timed out with unknown outcome"
	case TooManyWatches:
		return http.StatusTooManyRequests, "Too many open watches"
	}
	return http.StatusInternalServerError, "Internal server error"
}

// Problem is the body of an error response. Handlers can return it as an error.
type Problem struct {
	Type        string           `json:"type" doc:"machine-readable problem type: urn:ovn-vpc:problem:<kind>"`
	Title       string           `json:"title" doc:"summary of the problem type"`
	Status      int              `json:"status" doc:"HTTP status code"`
	Detail      string           `json:"detail,omitempty" doc:"explanation of this occurrence"`
	Instance    string           `json:"instance,omitempty" doc:"request ID, also sent in the X-Request-Id header"`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"all errors and warnings about the input"`
	VPCs        []api.VPCResult  `json:"vpcs,omitempty" doc:"result for each VPC, if the change failed partway"`
}

func (p *Problem) Error() string { return p.Title + ": " + p.Detail }

// New returns a problem of the given kind with a formatted detail message.
func New(k Kind, format string, args ...any) *Problem {
	status, title := k.statusAndTitle()
	return &Problem{Type: "urn:ovn-vpc:problem:" + string(k), Title: title, Status: status, Detail: fmt.Sprintf(format, args...)}
}

// NewKeyReused returns the problem for an idempotency key that a different request has already used
// to create a resource.
func NewKeyReused(id model.ID) *Problem {
	return New(KeyReused, "idempotency key was already used to create %s (update it with PUT or PATCH, or use a new key)", id)
}

// FromError maps an error to a new Problem. Unknown errors become Internal, and their text is not
// exposed.
func FromError(err error) *Problem {
	var problem *Problem
	var invalid *api.InvalidError
	var missing *api.NotFoundError
	var repeated *api.RepeatedError
	var conflict *api.ConflictError
	var corrupt *api.CorruptError
	switch {
	case hasType[*nbdb.UnknownOutcomeError](err): // must be first: the change may have been committed
		return New(Timeout, "%s", err)
	case errors.As(err, &problem):
		clone := *problem
		return &clone
	case errors.As(err, &invalid):
		return fromDiagnostics(invalid.Diagnostics)
	case errors.As(err, &corrupt):
		return New(Corrupt, "%s", corrupt)
	case errors.As(err, &missing):
		return New(NotFound, "%s", missing)
	case errors.As(err, &repeated):
		return NewKeyReused(repeated.ID)
	case errors.As(err, &conflict):
		return New(Conflict, "%s", conflict)
	case hasType[*api.FormatError](err):
		return New(StorageFormat, "%s", err)
	case hasType[*nbdb.RejectedError](err):
		return New(Rejected, "%s", err)
	case hasType[*nbdb.UnreachableError](err), hasType[*api.UninitializedError](err):
		return New(Unavailable, "%s", err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return New(Timeout, "%s", err)
	}
	return New(Internal, "search the server log for the request ID")
}

// hasType reports whether an error in err's tree has the type T.
func hasType[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

// fromDiagnostics returns the problem for a rejected input. The status is 409 instead of 422 if all
// errors are conflicts with other resources.
func fromDiagnostics(diags diag.Diagnostics) *Problem {
	// Other diagnostics could reveal the outcome of a change that the caller may not make.
	if denied := diags.FilterByCode(diag.CodeForbidden); len(denied) > 0 {
		p := New(Forbidden, "%s", &api.InvalidError{Diagnostics: denied})
		p.Diagnostics = denied
		return p
	}
	hasCode := func(codes ...diag.Code) func(diag.Diagnostic) bool {
		return func(d diag.Diagnostic) bool { return slices.Contains(codes, d.Code) }
	}
	isConflict := hasCode(diag.CodeInUse, diag.CodeTaken)
	kind, errs := Invalid, diags.Errors()
	switch {
	case slices.ContainsFunc(errs, func(d diag.Diagnostic) bool { return !isConflict(d) }):
	case slices.ContainsFunc(errs, hasCode(diag.CodeInUse)):
		kind = InUse
	case len(errs) > 0:
		kind = Taken
	}
	p := New(kind, "%s", (&api.InvalidError{Diagnostics: diags}).Error())
	p.Diagnostics = diags
	return p
}

// Redact removes the names of VPCs that the caller cannot view from the diagnostics and the detail.
func (p *Problem) Redact(canView func(vpc string) bool) {
	reveals := func(d diag.Diagnostic) bool { return d.RevealedVPC != "" && !canView(d.RevealedVPC) }
	if !slices.ContainsFunc(p.Diagnostics, reveals) {
		return
	}
	p.Diagnostics = slices.Clone(p.Diagnostics)
	for i, d := range p.Diagnostics {
		if reveals(d) {
			p.Diagnostics[i] = d.Redacted()
		}
	}
	p.Detail = (&api.InvalidError{Diagnostics: p.Diagnostics}).Error()
}

// Write sets p.Instance to the request ID and sends p as the response.
func Write(w http.ResponseWriter, p *Problem) {
	p.Instance = w.Header().Get(RequestIDHeader)
	data, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		panic(fmt.Errorf("encoding a problem: %w", err)) // a Problem is always encodable
	}
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", strconv.Itoa(retryAfterSeconds))
	}
	w.Header().Set("Content-Type", MediaType)
	w.WriteHeader(p.Status)
	_, _ = w.Write(append(data, '\n')) // fails only if the client has disconnected
}
