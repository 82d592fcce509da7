package api

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// VerifyReport is the result of verifying expectations.
type VerifyReport struct {
	Expectations []Verdict        `json:"expectations" doc:"The result for each expectation, sorted by VPC and name."`
	Drift        []DriftFinding   `json:"drift,omitempty" doc:"Drift and unmanaged rows that prevent the verification of an expectation."`
	Diagnostics  diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the input or the stored resources."`
}

// Holds reports whether all expectations hold.
func (r *VerifyReport) Holds() bool {
	return !slices.ContainsFunc(r.Expectations, func(v Verdict) bool { return !v.Holds })
}

// Verdict is the result for one expectation.
type Verdict struct {
	VPC        string       `json:"vpc" doc:"Name of the VPC."`
	Name       string       `json:"name" doc:"Name of the expectation."`
	Expect     model.Action `json:"expect" doc:"Whether the traffic must be allowed or denied."`
	From       string       `json:"from" doc:"Source of the traffic."`
	To         string       `json:"to" doc:"Destination of the traffic."`
	Traffic    string       `json:"traffic" doc:"Protocols and ports, such as 'tcp 80, 443; icmp echo'."`
	Protocols  Protocols    `json:"protocols" doc:"The same traffic as lists of protocols and port ranges."`
	File       string       `json:"file,omitempty" local:"true" doc:"Name of the input file with the definition."`
	Line       int          `json:"line,omitempty" doc:"Line of the definition in the input, starting at 1."`
	Holds      bool         `json:"holds" doc:"Whether the expectation holds."`
	Violations []Violation  `json:"violations,omitempty" doc:"Traffic that contradicts the expectation."`
	Unverified bool         `json:"unverified,omitempty" doc:"True if the specs satisfy the expectation, but OVN's rows differ from them, or ovn-northd has not processed them. holds is then false."`
	Problem    string       `json:"problem,omitempty" doc:"Explains a failure that no rule causes."`
	Note       string       `json:"note,omitempty" doc:"A remark on the result, such as that it assumes that a guest which DHCP announces as a router forwards the packets."`
	// RemoteScopes lists the peers that contain an endpoint, and model.SharedScope for an endpoint outside.
	// A server does not send it.
	RemoteScopes []string `json:"-"`
}

// Violation is traffic that contradicts an expectation, with the responsible rules.
type Violation struct {
	Traffic   string     `json:"traffic" doc:"Protocols and ports, such as 'tcp 80, 443; icmp echo'."`
	Protocols Protocols  `json:"protocols" doc:"The same traffic as lists of protocols and port ranges."`
	From      *Addresses `json:"fromAddresses,omitempty" doc:"Source addresses. Absent for all addresses of the endpoint."`
	To        *Addresses `json:"toAddresses,omitempty" doc:"Destination addresses. Absent for all addresses of the endpoint."`
	Via       string     `json:"via,omitempty" doc:"The destination NAT or the Route with tiers that the traffic passes, if any, or the VPC's resolver."`
	By        []Decision `json:"by" doc:"The responsible rules."`
	Reply     bool       `json:"reply,omitempty" doc:"True if the traffic passes, but the rules of a stateless ACL block its replies."`
	Forger    string     `json:"forger,omitempty" doc:"A guest that can cause this traffic by forging an address, such as attachment web-1. Absent for regular traffic."`
	// FromGroups and ToGroups select the members of a tier or the holders of an address; see Endpoint.Groups.
	FromGroups string `json:"fromGroups,omitempty" doc:"Selects the sources by their security groups, such as admin+web."`
	ToGroups   string `json:"toGroups,omitempty" doc:"Selects the destinations by their security groups."`
}

// Summary returns a text such as "deny outside -> db tcp 5432".
func (v *Verdict) Summary() string {
	return fmt.Sprintf("%s %s -> %s %s", v.Expect, v.From, v.To, v.Traffic)
}

// Reasons explains why the expectation does not hold, in lines such as "tcp 22 is allowed by
// web/rule 20 (acls.yaml:9)". It shortens long lists of addresses.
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
		text := ShortenAddresses(formatTraffic(violation.Traffic, violation.From, violation.To, violation.Via, joinPrefixes))
		if violation.FromGroups != "" || violation.ToGroups != "" {
			text = fmt.Sprintf("%s -> %s %s", selectMembers(v.From, violation.FromGroups), selectMembers(v.To, violation.ToGroups), text)
		}
		verb := actual
		if violation.Reply {
			verb = "gets no reply, which is blocked"
		}
		out = append(out, fmt.Sprintf("%s %s %s", text, verb, violation.describeCause()))
	}
	return out
}

// selectMembers narrows an endpoint of an expectation to the guests with exactly these groups.
func selectMembers(endpoint, groups string) string {
	if name, isGroup := model.CutGroupEndpoint(endpoint); isGroup && name == groups {
		return endpoint
	}
	return appendGroups(endpoint, groups)
}

func (v Violation) describeCause() string {
	var cause string
	switch {
	case len(v.By) > 0:
		cause = "by " + JoinDecisions(v.By)
	case v.Via == ViaResolver && v.To != nil: // To has the servers that get the forwarded queries
		cause = "whatever the rules say, unless spec.dns.forward of the VPC is false"
	case v.Via == ViaResolver:
		cause = "because no rule applies to it"
	case v.Via != "":
		cause = "because a backend can always reach itself"
	default:
		cause = "inside the tier"
	}

	if v.Forger != "" {
		cause += ", if " + v.Forger + " forges an address"
	}
	return cause
}

// Locate sets the file positions of the expectation and of all decisions. find
// may return nil.
func (v *Verdict) Locate(find func(model.ID) *model.Resource) {
	v.File = ""
	v.Line = 0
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
