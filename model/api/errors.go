package api

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// InvalidError reports why an input was rejected. Nothing was written.
type InvalidError struct {
	Diagnostics diag.Diagnostics
}

func (e *InvalidError) Error() string { return strings.TrimSpace(e.Diagnostics.Errors().String()) }

// Invalid sorts the diagnostics in place and returns them as an *InvalidError.
// It returns nil if none of them is an error.
func Invalid(ds diag.Diagnostics) error {
	ds.Sort()
	if !ds.HasErrors() {
		return nil
	}
	return &InvalidError{Diagnostics: ds}
}

// ConflictError reports that a change conflicts with other changes or with the state of its VPC. Nothing more was committed.
type ConflictError struct {
	Reason ConflictReason
	Err    error
}

// ConflictReason tells a program what to do about a ConflictError.
type ConflictReason int

// The reasons of a conflict. Each has a problem type of its own.
const (
	// ConflictState means that the request does not fit the present state, such as a confirmation when
	// no change awaits one. Repeating it does not help.
	ConflictState ConflictReason = iota
	// ConflictContention means that other writers won every attempt. Repeat the request.
	ConflictContention
	// ConflictUnconfirmed means that an earlier change must first be confirmed or rolled back.
	ConflictUnconfirmed
	// ConflictStalePlan means that the plan no longer has the given digest. Start again with a dry run.
	ConflictStalePlan
)

func (e *ConflictError) Error() string { return e.Err.Error() }
func (e *ConflictError) Unwrap() error { return e.Err }

// ErrModified is the cause of a ConflictError if a resource no longer has the version that a change was based on.
var ErrModified = errors.New("was changed or deleted by someone else")

// Modified returns a *ConflictError that matches ErrModified.
func Modified(id model.ID) error { return &ConflictError{Err: fmt.Errorf("%s %w", id, ErrModified)} }

// NotFoundError reports that a resource does not exist.
type NotFoundError struct {
	ID model.ID
	// Detail replaces ID if the missing thing is not a resource, such as a rule of an ACL.
	Detail string
}

func (e *NotFoundError) Error() string {
	if e.Detail != "" {
		return e.Detail
	}
	return e.ID.String() + " not found"
}

// ExistsError reports that a resource exists although it was to be created. Nothing was written.
type ExistsError struct {
	ID model.ID
}

func (e *ExistsError) Error() string { return e.ID.String() + " already exists" }

// RepeatedError reports that a request with the same idempotency key has already
// created the resource ID.
type RepeatedError struct {
	ID model.ID
}

func (e *RepeatedError) Error() string {
	return "idempotency key was already used to create " + e.ID.String()
}

// UninitializedError reports that the northbound database was not initialized.
type UninitializedError struct {
	Globals int // number of rows in NB_Global
}

func (e *UninitializedError) Error() string {
	return fmt.Sprintf("northbound database is not initialized: found %d rows in NB_Global, expected 1 (run ovn-nbctl init)", e.Globals)
}

// CorruptError reports that stored data is unreadable or inconsistent.
type CorruptError struct {
	VPC string // empty for resources that belong to no VPC
	Err error
	// Diagnostics lists the affected resources, if they are known.
	Diagnostics diag.Diagnostics
}

func (e *CorruptError) Error() string {
	subject := "stored data"
	if e.VPC != model.SharedScope {
		subject += " of VPC " + e.VPC
	}
	return fmt.Sprintf("%s is corrupt (see ovn-vpc drift): %s", subject, e.Err)
}

func (e *CorruptError) Unwrap() error { return e.Err }

// FormatError reports that the storage format prevents an operation: the format
// is too new, or the database was restored with new row UUIDs.
type FormatError struct {
	Err error
}

func (e *FormatError) Error() string { return e.Err.Error() }
func (e *FormatError) Unwrap() error { return e.Err }

// TimeoutError reports that a change ran out of time, and that no part of it was committed.
type TimeoutError struct {
	Err error // matches context.DeadlineExceeded
}

func (e *TimeoutError) Error() string { return "nothing was changed: " + e.Err.Error() }
func (e *TimeoutError) Unwrap() error { return e.Err }
