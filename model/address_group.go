package model

import (
	"net/netip"
)

// Size limits that apply with or without an offering.
const (
	MaxAddressGroups        = 256    // per VPC
	MaxAddressGroupPrefixes = 10_000 // per address group
)

// AddressGroupSpec is the spec of an AddressGroup: a named list of prefixes for use in rules.
type AddressGroupSpec struct {
	CIDRs []netip.Prefix `json:"cidrs,omitempty" doc:"Up to 10,000 IPv4 and IPv6 prefixes. Default: none; the group matches nothing."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate
//	status             Resource.Status
var _ statusReporter = (*AddressGroupSpec)(nil)

func (s *AddressGroupSpec) setDefaults()                            {}
func (s *AddressGroupSpec) refs(*Resource) []Ref                    { return nil }
func (s *AddressGroupSpec) validateRelations(*Validator, *Resource) {}

func (s *AddressGroupSpec) normalize(*Resource) {
	s.CIDRs = nilIfEmpty(s.CIDRs)
}

func (s *AddressGroupSpec) checkFields(c *checker) {
	c.checkSize("spec.cidrs", len(s.CIDRs), MaxAddressGroupPrefixes, "prefixes")
	checkUnique(c, "spec.cidrs", s.CIDRs)
}

// AddressGroupStatus is the status of an AddressGroup.
type AddressGroupStatus struct {
	ACLs           []string `json:"acls" doc:"Names of the ACLs that use the group."`
	SecurityGroups []string `json:"securityGroups" doc:"Names of the security groups that use the group."`
}

func (s *AddressGroupSpec) status(r *Resource, v View, _ OVNState) any {
	return &AddressGroupStatus{
		ACLs:           namesOf(v.Referrers(r.ID(), IndexOf(KindACL))),
		SecurityGroups: namesOf(v.Referrers(r.ID(), IndexOf(KindSecurityGroup))),
	}
}
