package api

import "github.com/ovn-vpc/ovn-vpc/nbdb/txn"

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
