package api

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// DriftReport lists the differences between stored specs and northbound rows.
type DriftReport struct {
	Findings []DriftFinding `json:"findings" doc:"Differences between the specs and the northbound rows."`
	Notes    []DriftFinding `json:"notes,omitempty" doc:"Unmanaged rows, which a repair preserves."`
	Repaired bool           `json:"repaired" doc:"Whether a repair removed the findings."`
	DryRun   bool           `json:"dryRun,omitempty" doc:"True if a repair was only planned. repaired then reports whether it would remove all findings."`
	// Result has the changes of a repair. A server does not send it.
	Result Result `json:"-"`
}

// DriftFinding is one difference.
type DriftFinding struct {
	Kind     DriftKind          `json:"kind" doc:"Type of the difference."`
	Resource string             `json:"resource,omitempty" doc:"Affected resource, such as Tier shop/web."`
	Table    string             `json:"table,omitempty" doc:"Name of the northbound table."`
	Row      string             `json:"row,omitempty" doc:"UUID of the northbound row."`
	Key      string             `json:"key,omitempty" doc:"The row's ovn-vpc:key label."`
	Name     string             `json:"name,omitempty" doc:"Name of the row."`
	Problem  string             `json:"problem" doc:"Description of the difference."`
	Columns  []txn.ColumnChange `json:"columns,omitempty" doc:"The columns that differ."`
	Fix      string             `json:"fix,omitempty" doc:"Suggested fix. Only the reports of verify and trace have it."`

	AffectsTraffic bool `json:"affectsTraffic,omitempty" doc:"True if the difference or the unmanaged row can change which packets pass."`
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
