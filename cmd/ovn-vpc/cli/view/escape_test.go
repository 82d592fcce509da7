package view

import (
	"bufio"
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// hostile would erase a line, start another, shift a column and reverse the rest.
const hostile = "a\r\x1b[2K\u009b2K\nforged\t\u202e"

func TestValuesCannotControlTheTerminal(t *testing.T) {
	line := api.ChangeLine{Effect: api.EffectOpens, From: []string{hostile}, By: []api.Decision{{ACL: "a", File: hostile}}}
	difference := &api.Difference{Lines: []api.ChangeLine{line}, Notes: []string{hostile}}
	difference.Exposure.Lines = difference.Lines
	impacts := []api.Impact{{VPC: hostile, Reach: difference}}

	vpc := &model.Resource{Kind: model.KindVPC, Spec: &model.VPCSpec{}, Manager: hostile}
	vpc.Metadata = model.Metadata{Name: hostile, Description: hostile, Labels: map[string]string{hostile: hostile}}
	finding := api.DriftFinding{Kind: hostile, Resource: hostile, Table: hostile, Name: hostile, Problem: hostile, Fix: hostile}

	for name, render := range map[string]func(*Printer){
		"values":      func(p *Printer) { p.Printf("%s %v %-*s", []byte(hostile), errors.New(hostile), 30, hostile) },
		"notice":      func(p *Printer) { p.Noticef("error: %s", hostile) },
		"diagnostics": func(p *Printer) { p.PrintDiagnostics(diag.Diagnostics{{File: hostile, Problem: hostile}}) },
		"table":       func(p *Printer) { p.PrintResources([]api.Object{{Resource: vpc}}, TableOptions{}) },
		"describe":    func(p *Printer) { p.Describe(api.Object{Resource: vpc}, nil) },
		"history": func(p *Printer) {
			p.PrintHistory(&api.History{Entries: []api.HistoryEntry{{User: hostile, Message: hostile}}})
		},
		"drift":    func(p *Printer) { p.PrintDrift(&api.DriftReport{Findings: []api.DriftFinding{finding}}) },
		"reach":    func(p *Printer) { p.printReachDiff(impacts[0]) },
		"exposure": func(p *Printer) { p.printExposureDiffs(impacts) },
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			p := &Printer{Out: bufio.NewWriter(&out), Err: &out, Color: true}
			render(p)
			require.NoError(t, p.Out.Flush())

			uncolored := strings.NewReplacer("\x1b[31m", "", "\x1b[32m", "", "\x1b[0m", "").Replace(out.String())
			require.Contains(t, uncolored, `a\r\x1b[2K\u009b2K\nforged\t\u202e`)
			require.NotContains(t, uncolored, "\nforged")
			require.True(t, diag.IsPlainText(strings.ReplaceAll(uncolored, "\n", "")), "%q", uncolored)
		})
	}
}

func TestJSONHasTheExactValue(t *testing.T) {
	text := captureOutput(t, func(p *Printer) { p.PrintJSON(hostile) })
	require.Equal(t, hostile, decodeJSON[string](t, []byte(text)))
}
