package api

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// VerifyReport is the result of verifying expectations.
type VerifyReport struct {
	Expectations []Verdict        `json:"expectations"` // sorted by VPC and name
	Drift        []DriftFinding   `json:"drift,omitempty" doc:"Drift and unmanaged rows that prevent the verification of an expectation."`
	Diagnostics  diag.Diagnostics `json:"diagnostics,omitempty"`
}

// Holds reports whether all expectations hold.
func (r *VerifyReport) Holds() bool {
	return !slices.ContainsFunc(r.Expectations, func(v Verdict) bool { return !v.Holds })
}

// Mismatches returns the number of packets on which OVN disagrees with the
// analysis, and the number of cross-checked packets.
func (r *VerifyReport) Mismatches() (n, total int) {
	for _, v := range r.Expectations {
		if v.OVN != nil {
			n, total = n+len(v.OVN.Mismatches), total+v.OVN.Packets
		}
	}
	return n, total
}

// Verdict is the result for one expectation.
type Verdict struct {
	VPC        string       `json:"vpc"`
	Name       string       `json:"name"`
	Expect     model.Action `json:"expect"`
	From       string       `json:"from"`
	To         string       `json:"to"`
	Traffic    string       `json:"traffic"`
	File       string       `json:"file,omitempty"` // of the expectation
	Line       int          `json:"line,omitempty"`
	Holds      bool         `json:"holds"`
	Violations []Violation  `json:"violations,omitempty"`
	Unverified bool         `json:"unverified,omitempty" doc:"True if the specs satisfy the expectation, but OVN's rows differ from them. holds is then false."`
	// Problem explains a failure that no rule causes.
	Problem string `json:"problem,omitempty"`
	// OVN is nil unless the verdict was cross-checked.
	OVN *CrossCheckResult `json:"ovn,omitempty"`
	// Unconnected is set if an endpoint is an outside address, and the VPC has no gateway. A server does not send it.
	Unconnected bool `json:"-"`
	// RemoteScopes lists the peers that contain an endpoint, and "" for an endpoint outside. A server does not send it.
	RemoteScopes []string `json:"-"`
}

// Violation is traffic that contradicts an expectation, with the responsible rules.
type Violation struct {
	Traffic string     `json:"traffic"`
	From    *Addresses `json:"fromAddresses,omitempty"` // nil: all addresses of the endpoint
	To      *Addresses `json:"toAddresses,omitempty"`
	Via     string     `json:"via,omitempty"` // the destination NAT that the traffic passes, if any
	By      []Decision `json:"by"`
	// FromGroups and ToGroups select the members of a tier or the holders of an address; see Endpoint.Groups.
	FromGroups string `json:"fromGroups,omitempty"`
	ToGroups   string `json:"toGroups,omitempty"`
}

// CrossCheckResult compares a verdict with ovn-trace(8) on sample packets.
type CrossCheckResult struct {
	Packets    int      `json:"packets"`              // number of traced samples
	Total      int      `json:"total"`                // number of samples needed for full coverage
	Mismatches []string `json:"mismatches,omitempty"` // samples on which OVN disagrees
}

// Summary returns a text such as "deny outside -> db tcp 5432".
func (v *Verdict) Summary() string {
	return fmt.Sprintf("%s %s -> %s %s", v.Expect, v.From, v.To, v.Traffic)
}

// Reasons explains why the expectation does not hold, in lines such as "tcp 22 is allowed by
// web/rule 20 (acls.yaml:9)".
func (v *Verdict) Reasons() []string {
	if v.Problem != "" {
		return []string{v.Problem}
	}
	actual := "is allowed"
	if v.Expect == model.Allow {
		actual = "is blocked"
	}
	var out []string
	for _, violation := range v.Violations {
		text := formatTraffic(violation.Traffic, violation.From, violation.To, violation.Via)
		if violation.FromGroups != "" || violation.ToGroups != "" {
			text = fmt.Sprintf("%s -> %s %s", appendGroups(v.From, violation.FromGroups), appendGroups(v.To, violation.ToGroups), text)
		}
		cause := "by " + JoinDecisions(violation.By)
		if len(violation.By) == 0 {
			cause = "because a backend can always reach itself"
		}
		out = append(out, fmt.Sprintf("%s %s %s", text, actual, cause))
	}
	return out
}

// Mismatches describes the packets on which OVN disagrees with the analysis.
func (v *Verdict) Mismatches() []string {
	if v.OVN == nil {
		return nil
	}
	return v.OVN.Mismatches
}

// Locate sets the file positions of the expectation and of all decisions. find
// may return nil.
func (v *Verdict) Locate(find func(model.ID) *model.Resource) {
	v.File, v.Line = "", 0
	if r := find(model.ID{Kind: model.KindExpectation, VPC: v.VPC, Name: v.Name}); r != nil && r.Source != nil {
		v.File = r.Source.File
		v.Line, _ = r.Source.Pos("")
	}
	for _, violation := range v.Violations {
		for i := range violation.By {
			violation.By[i].Locate(find(violation.By[i].ID(v.VPC)))
		}
	}
}
