package api

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// DriftReport lists the differences between stored specs and northbound rows.
type DriftReport struct {
	Findings []DriftFinding `json:"findings"`
	// Notes lists unmanaged rows, which a repair preserves.
	Notes    []DriftFinding `json:"notes,omitempty"`
	Repaired bool           `json:"repaired"`
	// DryRun is set if a repair was only planned. Repaired then reports whether it would remove all findings.
	DryRun bool `json:"dryRun,omitempty"`
}

// DriftFinding is one difference.
type DriftFinding struct {
	Kind     DriftKind          `json:"kind"`
	Resource string             `json:"resource,omitempty"`
	Table    string             `json:"table,omitempty"`
	Row      string             `json:"row,omitempty"` // UUID
	Key      string             `json:"key,omitempty"`
	Name     string             `json:"name,omitempty"`
	Problem  string             `json:"problem"`
	Columns  []txn.ColumnChange `json:"columns,omitempty"`
	Fix      string             `json:"fix,omitempty" doc:"Suggested fix. Only the reports of verify and trace have it."`
}

// Summary returns the resource, the row and the problem on one line.
func (f DriftFinding) Summary() string {
	var parts []string
	if f.Resource != "" {
		parts = append(parts, f.Resource)
	}
	if f.Table != "" {
		parts = append(parts, f.Table+" "+cmp.Or(f.Name, f.Key, f.Row))
	}
	if len(f.Columns) > 0 {
		var columns []string
		for _, c := range f.Columns {
			columns = append(columns, c.Column)
		}
		f.Problem += fmt.Sprintf(" (%s)", strings.Join(columns, ", "))
	}
	return strings.Join(append(parts, f.Problem), ": ")
}

// DriftKind classifies a finding.
type DriftKind string

// The kinds of drift.
const (
	DriftMissing    DriftKind = "missing"    // a row, reference or key is missing
	DriftChanged    DriftKind = "changed"    // a row has unexpected values
	DriftOrphan     DriftKind = "orphan"     // an owned row, reference or key belongs to no spec
	DriftUnreadable DriftKind = "unreadable" // a stored spec is corrupt
	DriftUnmanaged  DriftKind = "unmanaged"  // an unmanaged row is attached to an owned row, or has its name
)
