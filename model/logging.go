package model

import "github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"

// LogRate is the number of allowed packets that a VPC can log on one hypervisor, per second. It can log as many
// denied packets. The two are separate because OVN logs every packet of an allowed connection, so a single
// busy rule would otherwise hide the denials.
const LogRate = 100

// Logging says which packets a VPC logs.
type Logging struct {
	Allowed bool // an allow rule has log
	Denied  bool // another rule has log, or the VPC has logDenied
}

// LoggingOf returns which packets a VPC logs. It includes the ACLs that no tier uses.
func LoggingOf(v View, vpc *Resource) Logging {
	logging := Logging{Denied: vpc.Spec.(*VPCSpec).LogDenied}
	for _, acl := range List(v, vpc.Scope(), KindACL) {
		for _, rule := range acl.Spec.(*ACLSpec).Rules {
			switch {
			case rule.Log == "":
			case rule.Action == Allow:
				logging.Allowed = true
			default:
				logging.Denied = true
			}
		}
	}
	return logging
}

// rate returns how much of Limits.LogRate a VPC uses.
func (l Logging) rate() (rate int) {
	if l.Allowed {
		rate += LogRate
	}
	if l.Denied {
		rate += LogRate
	}
	return rate
}

// logRateCause returns the input that checkQuotas blames if the VPC exceeds Limits.LogRate, if there is any. It
// prefers a changed resource.
func (v *Validator) logRateCause(vpc string) (cause fieldRef) {
	for _, r := range v.input[vpc] {
		field := findLogField(r)
		if field == "" {
			continue
		}
		if cause.r == nil || v.isChanged(r) {
			cause = fieldRef{r, field}
		}
	}
	return cause
}

// findLogField returns the path of the last field with which a resource turns on logging, or "" if there is none.
func findLogField(r *Resource) (field string) {
	switch spec := r.Spec.(type) {
	case *VPCSpec:
		if spec.LogDenied {
			field = "spec.logDenied"
		}
	case *ACLSpec:
		for i, rule := range spec.Rules {
			if rule.Log != "" {
				field = fieldpath.Index("spec.rules", i) + ".log"
			}
		}
	}
	return field
}
