package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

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

// The guide for abuse reports sorts the lines of several servers as text.
func TestServiceLogsTimesInUTC(t *testing.T) {
	inTokyo := time.Date(2027, time.January, 9, 0, 30, 0, 0, time.FixedZone("JST", 9*60*60))
	for _, format := range []string{"text", outputJSON} {
		var stderr bytes.Buffer
		log := newTestApp(io.Discard, &stderr).newServiceLogger(format)

		require.NoError(t, log.Handler().Handle(t.Context(), slog.NewRecord(inTokyo, slog.LevelInfo, "address change", 0)))
		require.Regexp(t, `2027-01-08T15:30:00(\.000)?Z`, stderr.String(), format)
	}
}
