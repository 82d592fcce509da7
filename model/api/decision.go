package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// AnyGroup is the SecurityGroup of a merged Decision that stands for the defaults of several groups.
const AnyGroup = "*"

// Decision identifies the rule or default of an ACL or security group that matched traffic.
type Decision struct {
	VPC           string          `json:"vpc,omitempty" doc:"Set if the rule belongs to a peer. If the caller may not view that VPC, the only other fields are direction and action."`
	ACL           string          `json:"acl,omitempty" doc:"Name of the ACL."`
	SecurityGroup string          `json:"securityGroup,omitempty" doc:"Name of the security group. Set instead of acl."`
	Direction     model.Direction `json:"direction" doc:"Direction of the rule."`
	Rule          int             `json:"rule,omitempty" doc:"Number of the rule, or its position in a security group, starting at 1. Absent for the default action."`
	Action        model.Action    `json:"action" doc:"Action of the rule or default."`
	File          string          `json:"file,omitempty" local:"true" doc:"Name of the input file with the definition."`
	Line          int             `json:"line,omitempty" doc:"Line of the definition in the input, starting at 1."`
}

// String returns a text such as "db/rule 20 (db.yaml:14)", "web/egress default" or "group backend/rule 1".
func (d Decision) String() string {
	if d.File == "" {
		return d.Name()
	}
	return fmt.Sprintf("%s (%s:%d)", d.Name(), d.File, d.Line)
}

// Name is like String, but omits the file position.
func (d Decision) Name() string {
	owner := d.ACL
	if d.SecurityGroup != "" {
		owner = "group " + d.SecurityGroup
	}
	if owner == "" { // a rule of a peer that the caller may not view
		return "VPC " + d.VPC
	}
	if d.VPC != "" {
		owner = "VPC " + d.VPC + ": " + owner
	}

	if d.Rule == 0 {
		return fmt.Sprintf("%s/%s default", owner, d.Direction)
	}
	return fmt.Sprintf("%s/rule %d", owner, d.Rule)
}

// ID returns the ACL or security group of a decision in a report about a VPC.
func (d Decision) ID(vpc string) model.ID {
	if d.SecurityGroup != "" {
		return model.ID{Kind: model.KindSecurityGroup, VPC: cmp.Or(d.VPC, vpc), Name: d.SecurityGroup}
	}
	return model.ID{Kind: model.KindACL, VPC: cmp.Or(d.VPC, vpc), Name: d.ACL}
}

// Field returns the path of the rule in its ACL or security group, such as "spec.rules[2]".
func (d *Decision) Field(owner *model.Resource) string {
	// Rule is a position in a security group, but a rule's number in an ACL. For a default it is 0, and i becomes -1.
	i := d.Rule - 1
	if acl, ok := owner.Spec.(*model.ACLSpec); ok {
		i = slices.IndexFunc(acl.Rules, func(r model.Rule) bool { return r.Number == d.Rule })
	}

	if i >= 0 {
		return fmt.Sprintf("spec.rules[%d]", i)
	}
	return "spec.defaults." + string(d.Direction)
}

// Locate sets File and Line to the position of the rule. It clears them if owner
// is nil or was not read from a document.
func (d *Decision) Locate(owner *model.Resource) {
	d.File = ""
	d.Line = 0
	if owner != nil && owner.Source != nil {
		d.File = owner.Source.File
		d.Line, _ = owner.Source.Pos(d.Field(owner))
	}
}

// ListDecisions returns the decisions that are not nil.
func ListDecisions(decisions ...*Decision) (list []Decision) {
	for _, d := range decisions {
		if d != nil {
			list = append(list, *d)
		}
	}
	return list
}

// OmitBuiltinAllow returns the decisions without the built-in ACL default-allow, unless nothing else decides.
func OmitBuiltinAllow(decisions []Decision) []Decision {
	others := slices.DeleteFunc(slices.Clone(decisions), func(d Decision) bool { return d.ACL == model.ACLDefaultAllow })
	if len(others) == 0 {
		return decisions
	}
	return others
}

// JoinDecisions returns the result of OmitBuiltinAllow as text, separated by commas.
func JoinDecisions(decisions []Decision) string {
	decisions = OmitBuiltinAllow(decisions)
	texts := make([]string, len(decisions))
	for i, d := range decisions {
		texts[i] = d.String()
	}
	return strings.Join(texts, ", ")
}
