package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// Exit codes.
const (
	exitOK          = 0
	exitFailure     = 1
	exitCheckFailed = 2 // see errCheckFailed
	exitInvalid     = 3 // invalid input or usage
	exitConflict    = 4 // concurrent change, stale approval or failed rollback
)

var (
	// errCheckFailed reports that a command ran correctly and found pending changes, drift, an
	// unreachable destination or a violated expectation. It sets the exit code and is not printed.
	errCheckFailed = errors.New("check failed")
	errInterrupted = errors.New("interrupted")
	// errRollbackFailed reports that an unconfirmed change stays. Its exit code takes precedence, because
	// exitFailure would tell a script that the change was rolled back.
	errRollbackFailed = errors.New("its rollback failed")
)

// usageError reports an invalid command line.
type usageError struct{ error }

func (e *usageError) Unwrap() error { return e.error }

func usageErrorf(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// partialError reports a failed change of which some transactions may have been committed.
type partialError struct {
	error
	result *api.Result
}

func (e *partialError) Unwrap() error { return e.error }

func exitCodeFor(err error) int {
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errRollbackFailed):
		return exitConflict
	case errors.Is(err, errCheckFailed):
		return exitCheckFailed
	case errors.Is(err, errInterrupted):
		return exitFailure
	case errors.As(err, new(*api.InvalidError)), errors.As(err, new(*usageError)), errors.As(err, new(*nbdb.RemoteError)):
		return exitInvalid
	case errors.As(err, new(*api.ConflictError)):
		return exitConflict
	}
	return exitFailure
}

// errorOutput is the JSON output of a failed command.
type errorOutput struct {
	Error       string           `json:"error"`
	Diagnostics diag.Diagnostics `json:"diagnostics"`
	VPCs        []api.VPCResult  `json:"vpcs,omitempty"` // progress before the failure
}

// finishCommand prints the command's error, flushes the output and returns the exit code.
func (a *app) finishCommand(err error) int {
	code := exitCodeFor(err)
	if code != exitOK && code != exitCheckFailed {
		a.printError(err)
	}

	flushErr := a.printer.Out.Flush()
	if flushErr != nil && code != exitFailure && !errors.Is(err, errRollbackFailed) {
		a.printer.Noticef("error: writing the output: %v", flushErr)
		return exitFailure
	}
	return code
}

func (a *app) printError(err error) {
	out := errorOutput{Error: a.formatError(err), Diagnostics: diag.Diagnostics{}}
	if invalid, ok := errors.AsType[*api.InvalidError](err); ok {
		out.Diagnostics = invalid.Diagnostics
	}
	if partial, ok := errors.AsType[*partialError](err); ok {
		out.VPCs = partial.result.VPCs
	}

	if a.output == outputJSON {
		a.printer.PrintJSON(out)
	} else if len(out.Diagnostics) > 0 {
		a.printer.PrintDiagnostics(out.Diagnostics)
		return
	}

	a.printer.Noticef("error: %s", out.Error)
	if errors.As(err, new(*usageError)) && a.commandPath != "" {
		a.printer.Noticef("Run '%s --help' for usage.", a.commandPath)
	}
}

// formatError formats err on one line and appends a hint if a fix is known.
func (a *app) formatError(err error) string {
	if invalid, ok := errors.AsType[*api.InvalidError](err); ok {
		return "invalid input: " + view.SummarizeDiagnostics(invalid.Diagnostics)
	}

	var lines []string
	for line := range strings.SplitSeq(err.Error(), "\n") {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}

	text := strings.Join(lines, "; ") + suggestConnectionFix(err)
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, errInterrupted) {
		text += fmt.Sprintf(" (--timeout is %s)", a.flags.timeout)
		// Both nbdb and api.Pending use this wording when ovn-northd is behind.
		if strings.Contains(text, "sb_cfg to reach ") {
			text += " (is ovn-northd running?)"
		}
	}
	return text
}

// suggestConnectionFix returns a hint for authentication and TLS errors, and "" for other errors.
func suggestConnectionFix(err error) string {
	response, isResponse := errors.AsType[*client.Error](err)
	switch {
	case isResponse && response.Status == http.StatusUnauthorized:
		return " (specify a valid token with --token-file or $OVN_VPC_TOKEN_FILE, or a client certificate with -c and -p)"
	case isResponse && response.Status == http.StatusBadRequest && response.Type == "":
		// net/http sends a bare 400 in response to plain HTTP on a TLS port.
		return " (use https:// if the server has TLS enabled)"
	case errors.Is(err, http.ErrSchemeMismatch):
		return " (the server does not have TLS enabled: use http://, or start it with --tls-cert and --tls-key)"
	case errors.As(err, new(*tls.CertificateVerificationError)) && errors.As(err, new(x509.UnknownAuthorityError)):
		return " (specify the CA certificate with --ca-cert)"
	}
	return ""
}
