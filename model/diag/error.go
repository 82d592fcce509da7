package diag

import "errors"

type fixableError struct{ problem, fix string }

func (e *fixableError) Error() string {
	if e.fix == "" {
		return e.problem
	}
	return e.problem + " (" + e.fix + ")"
}

// NewError returns an error that carries a suggested fix. It is meant for parsers of single values,
// which do not know the resource or field. Their callers use SplitError to build a Diagnostic.
func NewError(problem, fix string) error { return &fixableError{problem, fix} }

// SplitError returns the two parts of an error created by NewError. For any other error it returns
// the message and an empty fix.
func SplitError(err error) (problem, fix string) {
	var fixable *fixableError
	if errors.As(err, &fixable) {
		return fixable.problem, fixable.fix
	}
	return err.Error(), ""
}
