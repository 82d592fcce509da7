package client

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Error is an error response that has no more specific Go type. Its fields come from the problem
// details (RFC 9457) in the response.
type Error struct {
	Status    int    // HTTP status code
	Type      string // such as [api.ProblemExists]; empty if the response has no such type
	Title     string // summary of the problem type
	Detail    string // explanation of this occurrence
	RequestID string // identifies the request in the server's log
	// RetryAfter is the delay that the server asks for before another attempt, or 0.
	RetryAfter time.Duration
	// Diagnostics names the fields that the credential may not set. It is empty for other errors.
	Diagnostics diag.Diagnostics
}

// Error returns the status code, the problem details and the request ID.
func (e *Error) Error() string {
	text := fmt.Sprintf("server returned %d", e.Status)
	if e.Title != "" {
		text += " " + e.Title
	}
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	if e.RequestID != "" {
		text += " (request " + e.RequestID + ")"
	}
	return text
}

// PreconditionError reports that the stored version differs from WriteOptions.Version, or that the
// resource exists although WriteOptions.CreateOnly is set. Nothing was written.
type PreconditionError struct {
	*api.ConflictError
	exists bool // the failed precondition is CreateOnly
}

// Unwrap returns the [*api.ConflictError], so that code that handles conflicts covers this error.
func (e *PreconditionError) Unwrap() error { return e.ConflictError }

// UnknownOutcomeError reports that a write may or may not have been committed, because the response
// was lost, the server timed out, or a proxy answered with status 502 or 504. Read the resource to
// find out, or repeat the request if it is idempotent.
type UnknownOutcomeError struct{ Err error }

// Error describes the failure and its cause.
func (e *UnknownOutcomeError) Error() string {
	return "the change may or may not have been committed: " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

// IsNotFound reports whether err means that the resource or rule of a request does not exist. It is
// false for a status 404 that says nothing about the resource, such as that of a wrong Options.URL.
func IsNotFound(err error) bool { return errors.As(err, new(*api.NotFoundError)) }

// IsAlreadyExists reports whether Create, AddRule, or Put or Apply with the option CreateOnly failed because
// the resource or rule already exists.
func IsAlreadyExists(err error) bool {
	if failed, ok := errors.AsType[*PreconditionError](err); ok {
		return failed.exists
	}
	response, ok := errors.AsType[*Error](err)
	return ok && response.Type == api.ProblemExists
}

// errorFromResponse converts an error response to the most specific error type.
func errorFromResponse(resp *response) error {
	p := api.Problem{Title: http.StatusText(resp.status)}
	mediaType, _, _ := mime.ParseMediaType(resp.header.Get("Content-Type"))
	if mediaType == api.MediaTypeProblem {
		if err := json.Unmarshal(resp.body, &p); err != nil {
			p.Detail = "invalid problem details: " + err.Error()
		}
	} else if resp.status == http.StatusRequestEntityTooLarge {
		p.Detail = "a proxy has refused the request: split the input, or raise its limit (client_max_body_size in nginx)"
	}

	generic := &Error{Status: resp.status, Title: p.Title, Detail: p.Detail, RequestID: resp.header.Get(api.HeaderRequestID)}
	generic.RetryAfter = parseRetryAfter(resp.header)
	if !strings.HasPrefix(p.Type, api.ProblemPrefix) {
		return generic // not a problem of ovn-vpc; for example, the error page of a proxy
	}
	generic.Type = p.Type

	for reason, problemType := range api.ConflictProblems() {
		if p.Type == problemType {
			return &api.ConflictError{Reason: reason, Err: errors.New(p.Detail)}
		}
	}
	switch {
	case p.Type == api.ProblemForbidden: // even if it carries diagnostics
		generic.Diagnostics = p.Diagnostics
		return generic
	case p.Type == api.ProblemStorageFormat:
		return &api.FormatError{Err: errors.New(p.Detail)}
	case p.Diagnostics.HasErrors():
		return &api.InvalidError{Diagnostics: p.Diagnostics}
	case p.Type == api.ProblemPrecondition:
		return &PreconditionError{ConflictError: &api.ConflictError{Err: errors.New(p.Detail)}}
	case p.Type == api.ProblemNotFound && p.Resource != nil:
		return &api.NotFoundError{ID: model.ID(*p.Resource)}
	case p.Type == api.ProblemNotFound:
		return &api.NotFoundError{Detail: cmp.Or(p.Detail, p.Title)}
	}
	return generic
}

// hidesOutcome reports whether an error response leaves open if a write was committed: the server has run out
// of time, or a proxy has lost the server or stopped waiting for it.
func hidesOutcome(err error) bool {
	response, ok := errors.AsType[*Error](err)
	if !ok || response.Type == api.ProblemNotCommitted {
		return false
	}
	return response.Status == http.StatusBadGateway || response.Status == http.StatusGatewayTimeout
}

// errTooLarge reports a response or event that exceeds maxResponseBytes.
var errTooLarge = errors.New("response is larger than 64 MiB")

// isDialError reports whether a request failed before it could reach the server.
func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// isPermanent reports whether a transport error would recur on a retry.
func isPermanent(err error) bool {
	var certificate *tls.CertificateVerificationError
	var dns *net.DNSError
	var op *net.OpError
	isUntrusted := errors.As(err, &certificate)
	isUnknownHost := errors.As(err, &dns) && dns.IsNotFound
	isTLSAlert := errors.As(err, &op) && op.Op == "remote error"

	return errors.Is(err, errTooLarge) || errors.Is(err, http.ErrSchemeMismatch) || isUntrusted || isUnknownHost || isTLSAlert
}
