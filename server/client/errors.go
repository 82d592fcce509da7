package client

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Error is an error response that has no more specific Go type. Its fields come from the problem
// details (RFC 9457) in the response.
type Error struct {
	Status    int    // HTTP status code
	Type      string // such as "urn:ovn-vpc:problem:exists"; empty if the response has no such type
	Title     string // summary of the problem type
	Detail    string // explanation of this occurrence
	RequestID string // identifies the request in the server's log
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
type PreconditionError struct{ *api.ConflictError }

// Unwrap returns the [*api.ConflictError], so that code that handles conflicts covers this error.
func (e *PreconditionError) Unwrap() error { return e.ConflictError }

// UnknownOutcomeError reports that a write may or may not have been committed, because the response
// was lost or the server timed out. Read the resource to find out, or repeat the request if it is
// idempotent.
type UnknownOutcomeError struct{ Err error }

// Error describes the failure and its cause.
func (e *UnknownOutcomeError) Error() string {
	return "the change may or may not have been committed: " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

const (
	mediaProblem = "application/problem+json"
	problemURN   = "urn:ovn-vpc:problem:"
)

// problem holds the members of a problem details object (RFC 9457) that the client uses.
type problem struct {
	Type        string           `json:"type"`
	Title       string           `json:"title"`
	Detail      string           `json:"detail"`
	Diagnostics diag.Diagnostics `json:"diagnostics"`
}

// errorFromResponse converts an error response to the most specific error type.
func errorFromResponse(resp *response) error {
	p := problem{Title: http.StatusText(resp.status)}
	mediaType, _, _ := mime.ParseMediaType(resp.header.Get("Content-Type"))
	if mediaType == mediaProblem {
		if err := json.Unmarshal(resp.body, &p); err != nil {
			p.Detail = "invalid problem details: " + err.Error()
		}
	}
	slug, isAPIProblem := strings.CutPrefix(p.Type, problemURN)
	conflict := &api.ConflictError{Err: errors.New(p.Detail)}
	switch {
	case !isAPIProblem, resp.status == http.StatusForbidden:
		// These become an *Error even if they carry diagnostics.
	case slug == "storage-format":
		return &api.FormatError{Err: errors.New(p.Detail)}
	case p.Diagnostics.HasErrors():
		return &api.InvalidError{Diagnostics: p.Diagnostics}
	case resp.status == http.StatusPreconditionFailed:
		return &PreconditionError{conflict}
	case slug == "conflict":
		return conflict
	case slug == "not-found":
		if name, found := strings.CutSuffix(p.Detail, " not found"); found {
			if id, ok := model.ParseID(name); ok {
				return &api.NotFoundError{ID: id}
			}
		}
	}
	e := &Error{Status: resp.status, Title: p.Title, Detail: p.Detail, RequestID: resp.header.Get("X-Request-Id")}
	if isAPIProblem {
		e.Type = p.Type
	}
	if slug == "timeout" {
		return &UnknownOutcomeError{e}
	}
	return e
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
	return errors.Is(err, errTooLarge) || errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, &certificate) ||
		errors.As(err, &dns) && dns.IsNotFound || errors.As(err, &op) && op.Op == "remote error" // a TLS alert
}
