package model

import (
	"fmt"
	"math"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A VPC can limit its tracked connections with spec.connectionLimit. The limit of its offering is both the
// default and the maximum of that field. The hooks in vpc.go and offering.go call the checks in this file.

// The paths of the limit on tracked connections in a VPC, and of its maximum in an offering.
const (
	connectionLimitField         = "spec.connectionLimit"
	offeringConnectionLimitField = "spec.limits.connectionLimit"
)

// CanLimitConnections reports whether the OVN of a northbound schema has the option ct-zone-limit. That
// needs OVN 24.09; older versions ignore it. An unknown version, "", counts as the newest.
func CanLimitConnections(schemaVersion string) bool { return !isSchemaOlder(schemaVersion, 7, 6) }

// checkConnectionLimit checks the range of a limit, which may be nil. OVN would take 0, or a number
// that needs more than 32 bits, to mean unlimited.
func (c *checker) checkConnectionLimit(field string, limit *int) {
	if limit != nil {
		c.checkRange(field, *limit, 1, math.MaxInt32)
	}
}

// requireConnectionLimits rejects a field if OVN would ignore the limit in it.
func (v *Validator) requireConnectionLimits(at fieldRef) {
	if !CanLimitConnections(v.SchemaVersion) {
		v.reject(at, "", "requires OVN 24.09 or newer; the database has schema "+v.SchemaVersion, "upgrade OVN, or remove the field")
	}
}

// maxConnections returns limits.connectionLimit of the VPC's offering, or nil if there is no valid one.
func (s *VPCSpec) maxConnections(v View) *int {
	if s.Offering == "" {
		return nil
	}
	offering := v.Get(s.offeringID())
	if !isValid(offering, offeringConnectionLimitField) {
		return nil
	}
	return offering.Spec.(*VPCOfferingSpec).Limits.ConnectionLimit
}

// resolveRefs copies the offering's limit on connections to a VPC that states none. The rows of a VPC
// thus follow from its own records, and a change of an offering rewrites no VPC.
// Resource.ResolveRefs calls this hook.
func (s *VPCSpec) resolveRefs(v View, _ *Resource) Spec {
	if s.ConnectionLimit != nil {
		return s
	}
	resolved := *s
	resolved.ConnectionLimit = s.maxConnections(v)
	return &resolved
}

// validateConnectionLimit checks a VPC's limit against its offering and the version of OVN.
func (s *VPCSpec) validateConnectionLimit(v *Validator, r *Resource) {
	if !isValid(r, connectionLimitField) {
		return
	}

	at := fieldRef{r, connectionLimitField}
	maximum := s.maxConnections(v.view)
	if maximum == nil {
		if s.ConnectionLimit != nil {
			v.requireConnectionLimits(at)
		}
		return
	}

	offering := v.view.Get(s.offeringID())
	if !isInput(offering) { // otherwise the offering gets this error
		v.requireConnectionLimits(at)
	}

	if s.ConnectionLimit != nil && *s.ConnectionLimit <= *maximum {
		return
	}

	usage := "has no connection limit"
	if s.ConnectionLimit != nil {
		usage = fmt.Sprintf("has a limit of %d connections", *s.ConnectionLimit)
	}
	problem := fmt.Sprintf("quota exceeded: %s %s, but %s permits %d", r.ID(), usage, offering.ID(), *maximum)
	v.rejectEither(
		conflictSide{at, diag.CodeLimit, problem},
		conflictSide{fieldRef{offering, offeringConnectionLimitField}, diag.CodeInUse, problem},
		fmt.Sprintf("set the VPC's connectionLimit to at most %d, or raise the limit in the offering", *maximum))
}
