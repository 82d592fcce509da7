package view

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// captureOutput returns the standard output of render.
func captureOutput(t *testing.T, render func(*Printer)) string {
	var out bytes.Buffer
	p := &Printer{Out: bufio.NewWriter(&out), Err: io.Discard}
	render(p)
	require.NoError(t, p.Out.Flush())
	return out.String()
}

// The first file of each archive is the input. The other files hold the expected output in one
// variant each: text, rows or color.
func TestOutputMatchesGoldenFiles(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(path)
			require.NoError(t, err)
			for i, want := range archive.Files[1:] {
				got := captureOutput(t, func(p *Printer) { renderInput(t, p, archive.Files[0], want.Name) })
				if testflag.Update() {
					archive.Files[i+1].Data = []byte(got)
					continue
				}
				require.Equal(t, string(want.Data), got, want.Name)
			}
			if testflag.Update() {
				require.NoError(t, os.WriteFile(path, txtar.Format(archive), 0o644))
			}
		})
	}
}

func renderInput(t *testing.T, p *Printer, input txtar.File, variant string) {
	p.Color = variant == "color"
	switch input.Name {
	case "plan.json":
		p.PrintPlan(decodeJSON[*api.Plan](t, input.Data), variant == "rows")
	case "result.json":
		p.PrintResult(decodeJSON[*api.Result](t, input.Data), nil)
	case "drift.json":
		p.PrintDrift(decodeJSON[*api.DriftReport](t, input.Data))
	case "status.json":
		p.PrintAgentStatus(decodeJSON[[]plug.Status](t, input.Data))
	default:
		t.Fatalf("unknown input %s", input.Name)
	}
}

func decodeJSON[T any](t *testing.T, data []byte) (v T) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(&v))
	return v
}

func TestUnknownOutcomeIsNotReportedAsUnchanged(t *testing.T) {
	result := &api.Result{VPCs: []api.VPCResult{{VPC: "a", Planned: 1, Error: "no response"}}}
	err := &api.ConflictError{Err: &nbdb.UnknownOutcomeError{Err: io.EOF}}
	got := captureOutput(t, func(p *Printer) { p.PrintResult(result, err) })
	require.Contains(t, got, "is unknown")
	require.NotContains(t, got, "Nothing")
}

func TestListDiffShowsChangedElements(t *testing.T) {
	require.Equal(t, "+[3] -[1]", formatListDiff([]any{1, 2}, []any{2, 3}))
	require.Equal(t, "(reordered)", formatListDiff([]any{1, 2}, []any{2, 1}))
	require.Equal(t, "+[1, 2, 3, 4, 5, 6, 7, 8, and 1 more]", formatListDiff(nil, []any{1, 2, 3, 4, 5, 6, 7, 8, 9}))
}
