package api

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// HitReport says how much each rule of a VPC has been used.
type HitReport struct {
	Rules      []RuleHits   `json:"rules" doc:"The rules and defaults of each ACL, then those of each security group, then the defaults that all members of groups share."`
	Answered   int          `json:"answered" doc:"Number of hypervisors whose agents answered."`
	Unanswered []Unanswered `json:"unanswered,omitempty" doc:"Hypervisors with guests of the VPC whose traffic is not counted."`
	Stopped    int          `json:"stopped,omitempty" doc:"Number of attachments that are on no hypervisor. Their earlier traffic may be missing."`
}

// KeepUnused keeps only the rules that are known to have no hits, and no defaults. It returns the number
// of other rules without hits, which are not counted everywhere.
func (r *HitReport) KeepUnused() (unknown int) {
	r.Rules = slices.DeleteFunc(r.Rules, func(h RuleHits) bool { return h.Rule == 0 || h.Packets > 0 })
	withoutHits := len(r.Rules)
	r.Rules = slices.DeleteFunc(r.Rules, func(h RuleHits) bool { return !h.IsCounted() })
	return withoutHits - len(r.Rules)
}

// RuleHits has the counters of one rule or default, summed over all hypervisors.
//
// If ACL and SecurityGroup are both empty, it stands for the packets of members of security groups
// that no rule allows. OVN denies the routed ones with one row, whether the groups or the ACL's default deny them.
// The default of that ACL therefore counts them too.
type RuleHits struct {
	ACL           string          `json:"acl,omitempty" doc:"Name of the ACL."`
	SecurityGroup string          `json:"securityGroup,omitempty" doc:"Name of the security group. If acl is absent too, the entry counts the packets of all members of groups that no rule allows."`
	Direction     model.Direction `json:"direction" doc:"Direction of the rule."`
	Rule          int             `json:"rule,omitempty" doc:"Number of the rule, or its position in a security group, starting at 1. Absent for the default action."`
	Action        model.Action    `json:"action" doc:"Action of the rule or default."`
	Traffic       string          `json:"traffic" doc:"What the rule matches, such as 'tcp 443 from tier web'."`
	Connections   *uint64         `json:"connections,omitempty" doc:"Packets that opened a connection, including retransmissions. Absent for rules that deny or are stateless."`
	Packets       uint64          `json:"packets" doc:"Packets that matched. The replies of tracked connections match no rule."`
	Bytes         uint64          `json:"bytes" doc:"Size of these packets, including the Ethernet header."`
	Since         time.Time       `json:"since,omitzero" doc:"When counting began. For a rule without hits, the time since which it is known to be unused. Absent if that is unknown: no hypervisor has the rule, or one that has it did not answer."`
	Recent        bool            `json:"recent,omitempty" doc:"True if the rule has no hits, but has been watched for less than a day. That is too short to tell that it is not needed."`
	LastHit       time.Time       `json:"lastHit,omitzero" doc:"When the last packet matched."`
}

// Name returns a text such as "db/rule 20", as Decision.Name does.
func (h RuleHits) Name() string {
	if h.ACL == "" && h.SecurityGroup == "" {
		return fmt.Sprintf("all groups/%s default", h.Direction)
	}
	return Decision{ACL: h.ACL, SecurityGroup: h.SecurityGroup, Direction: h.Direction, Rule: h.Rule}.Name()
}

// IsCounted reports whether the rule has hits, or is known to have none. Otherwise its counters mean nothing.
func (h RuleHits) IsCounted() bool { return !h.Since.IsZero() }
