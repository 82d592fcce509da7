package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Decision identifies the ACL rule, or the ACL default, that matched traffic.
type Decision struct {
	ACL       string          `json:"acl"` // name of the ACL
	Direction model.Direction `json:"direction"`
	Rule      int             `json:"rule,omitempty"` // rule number; 0 for the default
	Action    model.Action    `json:"action"`
	File      string          `json:"file,omitempty"`
	Line      int             `json:"line,omitempty"`
}

// String returns a text such as "db/rule 20 (db.yaml:14)" or "web/egress default".
func (d Decision) String() string {
	if d.File == "" {
		return d.Name()
	}
	return fmt.Sprintf("%s (%s:%d)", d.Name(), d.File, d.Line)
}

// Name is like String, but omits the file position.
func (d Decision) Name() string {
	if d.Rule == 0 {
		return fmt.Sprintf("%s/%s default", d.ACL, d.Direction)
	}
	return fmt.Sprintf("%s/rule %d", d.ACL, d.Rule)
}

// Field returns the path of the rule in its ACL, such as "spec.rules[2]".
func (d *Decision) Field(acl *model.Resource) string {
	rules := acl.Spec.(*model.ACLSpec).Rules
	if i := slices.IndexFunc(rules, func(r model.Rule) bool { return r.Number == d.Rule }); i >= 0 {
		return fmt.Sprintf("spec.rules[%d]", i)
	}
	return "spec.defaults." + string(d.Direction)
}

// Locate sets File and Line to the position of the rule. It clears them if acl
// is nil or was not read from a document.
func (d *Decision) Locate(acl *model.Resource) {
	d.File, d.Line = "", 0
	if acl != nil && acl.Source != nil {
		d.File = acl.Source.File
		d.Line, _ = acl.Source.Pos(d.Field(acl))
	}
}

func joinDecisions(decisions []Decision) string {
	texts := make([]string, len(decisions))
	for i, d := range decisions {
		texts[i] = d.String()
	}
	return strings.Join(texts, ", ")
}
