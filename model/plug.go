package model

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// PlugType is the type of interface that the agent creates for an attachment.
type PlugType string

// The plug types. With PlugNone, another tool creates the interface and sets its iface-id.
const (
	PlugNone     PlugType = "none"
	PlugNetns    PlugType = "netns"
	PlugTap      PlugType = "tap"
	PlugInternal PlugType = "internal"
)

// PlugSpec describes the interface that the agent on the attachment's chassis creates.
type PlugSpec struct {
	Type           PlugType `json:"type" default:"none" doc:"Interface to create: netns (eth0 in a network namespace), tap (a persistent tap device for a VM), internal (an Open vSwitch internal port) or none. Default: none."`
	Name           string   `json:"name,omitempty" doc:"Name of the namespace for netns (default: VPC.NAME), or of the interface for tap and internal (at most 15 characters; default: generated)."`
	PostCreateExec []string `json:"postCreateExec,omitempty" doc:"Absolute program path and arguments to run after the interface is created. ${ifname}, ${address} and ${mac} are expanded in arguments. No shell is used."`
	PostDeleteExec []string `json:"postDeleteExec,omitempty" doc:"Command to run after the interface is taken out of service, in the same format as postCreateExec."`
}

const (
	maxIfNameLen = 15  // IFNAMSIZ of Linux without the final NUL
	maxNetnsLen  = 127 // two DNS labels and a dot
)

// HookVariables returns the variables that the arguments of an exec hook may use as ${name}. An exec hook is the
// user's command in PostCreateExec or PostDeleteExec. It is unrelated to the methods of a Spec that are called hooks.
func HookVariables() []string { return []string{"ifname", "address", "mac"} }

// normalizePlug returns nil for a plug that requests nothing.
func normalizePlug(p *PlugSpec) *PlugSpec {
	if p == nil {
		return nil
	}
	hasType := p.Type != "" && p.Type != PlugNone
	if !hasType && p.Name == "" && len(p.PostCreateExec)+len(p.PostDeleteExec) == 0 {
		return nil
	}
	return p
}

// checkFields is the part of AttachmentSpec.checkFields that checks spec.plug. chassis is the attachment's spec.chassis.
func (p *PlugSpec) checkFields(c *checker, chassis string) {
	const field = "spec.plug"
	switch p.Type {
	case PlugNetns:
		c.checkOptional(field+".name", p.Name, plugNameSyntax("namespace name", maxNetnsLen))
	case PlugTap, PlugInternal:
		c.checkOptional(field+".name", p.Name, plugNameSyntax("interface name", maxIfNameLen))
		if p.Name == "all" || p.Name == "default" {
			c.reject(field+".name", diag.Quote(p.Name)+" is reserved by the kernel for sysctl settings", "choose another name")
		}
	case "", PlugNone:
		p.checkUnused(c)
		return
	default:
		c.reject(field+".type", "unknown plug type "+diag.Quote(string(p.Type)), "use none, netns, tap or internal")
		return
	}

	checkExecHook(c, field+".postCreateExec", p.PostCreateExec)
	checkExecHook(c, field+".postDeleteExec", p.PostDeleteExec)

	// chassis is also empty if the document has a malformed value, which already has its own error.
	if chassis == "" && c.decodedWithoutError("spec.chassis") {
		c.warn(field, "has no effect without spec.chassis", "set spec.chassis to the hypervisor that should create the interface")
	}
}

// validatePluggedInterfaceID rejects an interface ID that the agent cannot plug. A stored attachment
// may keep such an ID. So this is no part of checkFields, whose errors would make its record count as corrupt.
func (s *AttachmentSpec) validatePluggedInterfaceID(v *Validator, r *Resource) {
	if s.Plug == nil || len(s.InterfaceID) <= MaxPluggedInterfaceID || !isValid(r, "spec.interfaceID") {
		return
	}
	if old := v.Previous(r.ID()); old != nil {
		if previous := old.Spec.(*AttachmentSpec); previous.Plug != nil && previous.InterfaceID == s.InterfaceID {
			return
		}
	}

	v.reject(fieldRef{r, "spec.interfaceID"}, "", fmt.Sprintf("has %d characters, too many for the agent to plug", len(s.InterfaceID)),
		fmt.Sprintf("use at most %d characters, or remove spec.plug", MaxPluggedInterfaceID))
}

// checkUnused rejects the fields that have no effect without a plug type.
func (p *PlugSpec) checkUnused(c *checker) {
	rejectIfSet := func(name string, isSet bool) {
		if isSet && c.decodedWithoutError("spec.plug.type") {
			c.reject("spec.plug."+name, "requires a plug type", "set spec.plug.type to netns, tap or internal, or remove the field")
		}
	}
	rejectIfSet("name", p.Name != "")
	rejectIfSet("postCreateExec", len(p.PostCreateExec) > 0)
	rejectIfSet("postDeleteExec", len(p.PostDeleteExec) > 0)
}

// plugNameSyntax returns the rule for the name of a network interface or of a file in /run/netns.
func plugNameSyntax(noun string, maxLen int) syntax.Rule {
	return func(text string) error {
		if len(text) > maxLen {
			return syntax.TooLong(len(text), maxLen)
		}
		if !syntax.IsName(text) {
			return diag.NewError("invalid "+noun+" "+diag.Quote(text), "use "+syntax.NameFormat)
		}
		return nil
	}
}

// checkExecHook checks the command in postCreateExec or postDeleteExec. The agent runs it without a shell.
func checkExecHook(c *checker, field string, argv []string) {
	c.checkSize(field, len(strings.Join(argv, " ")), MaxHookBytes, "bytes")

	variablePattern := regexp.MustCompile(`\$\{[^}]*\}?`)
	for i, arg := range argv {
		argField := fieldpath.Index(field, i)
		isProgram := i == 0
		switch err := syntax.SingleLine(arg); {
		case err != nil:
			c.rejectOnError(argField, err)
		case arg == "":
			c.reject(argField, "must not be empty", "set a value, or remove the argument")
		case isProgram && !isCleanAbsolutePath(arg):
			c.reject(argField, "invalid program path "+diag.Quote(arg), `use an absolute path without ".", ".." or extra slashes`)
		default:
			for _, variable := range variablePattern.FindAllString(arg, -1) {
				name, closed := strings.CutSuffix(variable[len("${"):], "}")
				if !closed || !slices.Contains(HookVariables(), name) || isProgram {
					c.reject(argField, "cannot expand "+diag.Quote(variable), "use ${ifname}, ${address} or ${mac}, and only in arguments")
				}
			}
		}
	}
}

func isCleanAbsolutePath(text string) bool { return path.IsAbs(text) && path.Clean(text) == text }
