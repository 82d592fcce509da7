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

// Kind is the type of a problem. It determines the status and the title.
type Kind string

// The problem types of package api.
const (
	Malformed        Kind = api.ProblemMalformed
	Unauthenticated  Kind = api.ProblemUnauthenticated
	Forbidden        Kind = api.ProblemForbidden
	NotFound         Kind = api.ProblemNotFound
	UnknownPath      Kind = api.ProblemUnknownPath
	MethodNotAllowed Kind = api.ProblemMethodNotAllowed
	NotAcceptable    Kind = api.ProblemNotAcceptable
	InUse            Kind = api.ProblemInUse
	Taken            Kind = api.ProblemTaken
	Exists           Kind = api.ProblemExists
	Conflict         Kind = api.ProblemConflict
	Contention       Kind = api.ProblemContention
	Unconfirmed      Kind = api.ProblemUnconfirmed
	StalePlan        Kind = api.ProblemStalePlan
	Corrupt          Kind = api.ProblemCorrupt
	StorageFormat    Kind = api.ProblemStorageFormat
	Precondition     Kind = api.ProblemPrecondition
	TooLarge         Kind = api.ProblemTooLarge
	UnsupportedMedia Kind = api.ProblemUnsupportedMedia
	Invalid          Kind = api.ProblemInvalid
	KeyReused        Kind = api.ProblemKeyReused
	Internal         Kind = api.ProblemInternal
	Unavailable      Kind = api.ProblemUnavailable
	Rejected         Kind = api.ProblemRejected
	Timeout          Kind = api.ProblemTimeout
	NotCommitted     Kind = api.ProblemNotCommitted
	TooManyRequests  Kind = api.ProblemTooManyRequests
	TooManyWatches   Kind = api.ProblemTooManyWatches
)

// The Retry-After header of 429 and 503 responses, and of Contention.
const (
	retryAfterSeconds = 5
	// retryRequestAfterSeconds is for Contention and TooManyRequests. A rate limit allows at least one request per second.
	retryRequestAfterSeconds = 1
)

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
	case UnknownPath:
		return http.StatusNotFound, "Unknown path"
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
	case Contention:
		return http.StatusConflict, "Too many concurrent changes"
	case Unconfirmed:
		return http.StatusConflict, "A change awaits confirmation"
	case StalePlan:
		return http.StatusConflict, "The plan is stale"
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
	case NotCommitted:
		return http.StatusGatewayTimeout, "Timed out before the commit"
	case TooManyRequests:
		return http.StatusTooManyRequests, "Too many requests"
	case TooManyWatches:
		return http.StatusTooManyRequests, "Too many open watches"
	}
	return http.StatusInternalServerError, "Internal server error"
}

// New returns a problem of the given kind with a formatted detail message.
func New(k Kind, format string, args ...any) *api.Problem {
	status, title := k.statusAndTitle()
	return &api.Problem{Type: string(k), Title: title, Status: status, Detail: fmt.Sprintf(format, args...)}
}

// NewKeyReused returns the problem for an idempotency key that a different request has already used
// to create a resource.
func NewKeyReused(id model.ID) *api.Problem {
	return New(KeyReused, "idempotency key was already used to create %s (update it with PUT or PATCH, or use a new key)", id)
}

// FromError maps an error to a new Problem. Unknown errors become Internal, and their text is not
// exposed.
func FromError(err error) *api.Problem {
	var problem *api.Problem
	var invalid *api.InvalidError
	var missing *api.NotFoundError
	var repeated *api.RepeatedError
	var conflict *api.ConflictError
	var corrupt *api.CorruptError

	switch {
	case hasType[*nbdb.UnknownOutcomeError](err): // must be first: the change may have been committed
		// A timeout that has been converted before may list the VPCs that are known to be committed.
		timeout := New(Timeout, "%s", err)
		if errors.As(err, &problem) && problem.Type == timeout.Type {
			*timeout = *problem
		}
		return timeout
	case errors.As(err, &problem):
		clone := *problem
		return &clone
	case errors.As(err, &invalid):
		return fromDiagnostics(invalid.Diagnostics)
	case errors.As(err, &corrupt):
		return New(Corrupt, "%s", corrupt)
	case errors.As(err, &missing):
		p := New(NotFound, "%s", missing)
		p.Resource = new(api.Reference(missing.ID))
		return p
	case hasType[*api.ExistsError](err):
		return New(Exists, "%s", err)
	case errors.As(err, &repeated):
		return NewKeyReused(repeated.ID)
	case errors.As(err, &conflict):
		return New(Kind(api.ConflictProblems()[conflict.Reason]), "%s", conflict)
	case hasType[*api.FormatError](err):
		return New(StorageFormat, "%s", err)
	case hasType[*nbdb.RejectedError](err):
		return New(Rejected, "%s", err)
	case hasType[*api.TimeoutError](err): // whichever step noticed the deadline, also a read from the database
		return New(NotCommitted, "%s", err)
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
func fromDiagnostics(diags diag.Diagnostics) *api.Problem {
	// Other diagnostics could reveal the outcome of a change that the caller may not make.
	if denied := diags.FilterByCode(diag.CodeForbidden); len(denied) > 0 {
		denied = denied.Limit()
		p := New(Forbidden, "%s", &api.InvalidError{Diagnostics: denied})
		p.Diagnostics = denied
		return p
	}

	hasCode := func(codes ...diag.Code) func(diag.Diagnostic) bool {
		return func(d diag.Diagnostic) bool { return slices.Contains(codes, d.Code) }
	}
	isConflict := hasCode(diag.CodeInUse, diag.CodeTaken)
	kind := Invalid
	errs := diags.Errors()
	switch {
	case slices.ContainsFunc(errs, func(d diag.Diagnostic) bool { return !isConflict(d) }):
		// The input would be invalid even without the conflicts.
	case slices.ContainsFunc(errs, hasCode(diag.CodeInUse)):
		kind = InUse
	case len(errs) > 0:
		kind = Taken
	}

	diags = diags.Limit()
	p := New(kind, "%s", (&api.InvalidError{Diagnostics: diags}).Error())
	p.Diagnostics = diags
	return p
}

// Redact removes the names of VPCs that the caller cannot view from the diagnostics and the detail.
func Redact(p *api.Problem, canView func(vpc string) bool) {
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
func Write(w http.ResponseWriter, p *api.Problem) {
	p.Instance = w.Header().Get(api.HeaderRequestID)
	data, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		panic(fmt.Errorf("encoding a problem: %w", err)) // a Problem is always encodable
	}
	data = append(data, '\n')

	if Kind(p.Type) == TooManyRequests || Kind(p.Type) == Contention {
		w.Header().Set("Retry-After", strconv.Itoa(retryRequestAfterSeconds))
	} else if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", strconv.Itoa(retryAfterSeconds))
	}

	w.Header().Set("Content-Type", api.MediaTypeProblem)
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.WriteHeader(p.Status)
	_, _ = w.Write(data) // fails only if the client has disconnected
}
