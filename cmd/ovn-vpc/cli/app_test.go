package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// newTestApp returns an app with an empty environment and no input.
func newTestApp(stdout, stderr io.Writer) *app {
	return newApp(strings.NewReader(""), stdout, stderr, func(string) string { return "" })
}

func TestColorAndProgressRequireTerminal(t *testing.T) {
	a := newTestApp(io.Discard, io.Discard)
	require.False(t, a.printer.Color)
	require.Nil(t, a.status.terminal)
}

func TestJSONErrorIncludesPartialResult(t *testing.T) {
	var out, stderr bytes.Buffer
	a := newTestApp(&out, &stderr)
	a.started, a.output = true, outputJSON
	result := &api.Result{VPCs: []api.VPCResult{{VPC: "a", Committed: 1, Planned: 1, Done: true}, {VPC: "b", Planned: 1, Error: "gone"}}}
	require.Equal(t, exitFailure, a.finishCommand(a.reportResult(result, io.ErrUnexpectedEOF)))
	var got errorOutput
	require.NoError(t, json.Unmarshal(out.Bytes(), &got))
	require.Equal(t, "unexpected EOF", got.Error)
	require.Equal(t, result.VPCs, got.VPCs)
	require.Equal(t, "error: unexpected EOF\n", stderr.String())
}

func TestErrorsMapToExitCodes(t *testing.T) {
	for want, err := range map[int]error{
		exitOK: nil, exitFailure: &api.NotFoundError{}, exitCheckFailed: errCheckFailed,
		exitInvalid: usageErrorf("x"), exitConflict: &api.ConflictError{Err: io.EOF},
	} {
		require.Equal(t, want, exitCodeFor(err))
		if err != nil {
			require.Equal(t, want, exitCodeFor(&partialError{err, &api.Result{}}))
		}
	}
	require.Equal(t, exitInvalid, exitCodeFor(&api.InvalidError{}))
}
