package nbdb

import (
	"errors"
	"fmt"
)

// FeatureError reports that the server's schema is too old for a transaction.
type FeatureError struct {
	Table  string
	Column string // "" if the table is missing
	Schema string // the server's schema version
}

func (e *FeatureError) Error() string {
	missing := "table " + e.Table
	if e.Column != "" {
		missing = "column " + e.Table + "." + e.Column
	}
	return fmt.Sprintf("the database (schema %s) has no %s: upgrade OVN", e.Schema, missing)
}

// ConflictError reports a failed precondition. Plan again. Nothing was written, unless an UnknownOutcomeError wraps it.
type ConflictError struct {
	What string // describes the precondition
	Row  string // the name of its row, as in txn.Precondition; empty if unknown
}

func (e *ConflictError) Error() string { return "concurrent change: " + e.What }

// ConstraintError reports that a transaction violates the schema, for example
// with a duplicate name or a dangling reference. Nothing was written.
type ConstraintError struct {
	Kind    string // OVSDB's name of the error, such as "constraint violation"
	Details string
	What    string // describes the row, or "" if no single operation failed
}

func (e *ConstraintError) Error() string { return formatRejection(e.Kind, e.Details, e.What) }

// RejectedError reports that the server is read-only, cannot write to its disk,
// or denies the client's role. Nothing was written, and a retry will not help.
type RejectedError struct {
	Kind    string // OVSDB's name of the error, such as "not allowed"
	Details string
	What    string // describes the row, or "" if no single operation failed
}

func (e *RejectedError) Error() string { return formatRejection(e.Kind, e.Details, e.What) }

func formatRejection(kind, details, what string) string {
	s := "the database rejected the transaction: " + kind
	if what != "" {
		s += " (" + what + ")"
	}
	if details != "" {
		s += ": " + details
	}
	return s
}

// waitTimedOut is OVSDB's error for a wait operation whose condition is false.
const waitTimedOut = "timed out"

// classifyFailure converts an OVSDB error (RFC 7047, 4.1.3; ovsdb-server(7)).
func classifyFailure(r result, operation label) error {
	what := operation.text
	switch r.Error {
	case waitTimedOut:
		return &ConflictError{What: what, Row: operation.row}
	case "duplicate uuid":
		return &ConflictError{What: what + " already exists"}
	case "constraint violation", "referential integrity violation", "range error", "domain error":
		return &ConstraintError{Kind: r.Error, Details: r.Details, What: what}
	case "not allowed", "I/O error", "permission error":
		return &RejectedError{Kind: r.Error, Details: r.Details, What: what}
	}
	return errors.New(formatRejection(r.Error, r.Details, what))
}

// UnknownOutcomeError reports that a transaction was sent but no reliable
// response arrived. The transaction may have committed, or may still commit.
type UnknownOutcomeError struct{ Err error }

func (e *UnknownOutcomeError) Error() string {
	return "no reliable response to the transaction, it may or may not have been committed: " + e.Err.Error()
}

func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

// RemoteError reports an invalid remote or unusable TLS files.
type RemoteError struct{ Err error }

func (e *RemoteError) Error() string { return e.Err.Error() }
func (e *RemoteError) Unwrap() error { return e.Err }

// UnreachableError reports that connecting failed, or that a request got no response.
type UnreachableError struct{ Err error }

func (e *UnreachableError) Error() string { return e.Err.Error() }
func (e *UnreachableError) Unwrap() error { return e.Err }
