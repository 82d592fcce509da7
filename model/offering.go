package model

import (
	"fmt"
	"strings"
)

// VPCOfferingSpec is the spec of a VPCOffering: the features and quotas granted to VPCs.
type VPCOfferingSpec struct {
	Capabilities Capabilities `json:"capabilities,omitzero" output:"always" absent:"all features" doc:"Features that VPCs with this offering may use. Default: all."`
	Limits       Limits       `json:"limits,omitzero" absent:"no quotas" doc:"Quotas for VPCs with this offering. Default: no quotas."`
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
var _ statusReporter = (*VPCOfferingSpec)(nil)

// Capabilities are the features that an offering permits.
type Capabilities struct {
	DistributedRouting *bool `json:"distributedRouting,omitzero" output:"always" default:"true" absent:"that distributed routing is permitted" doc:"Whether VPCs may use distributed routing. Default: true."`
}

// PermitsDistributedRouting returns the value of DistributedRouting, which is true by default.
func (c Capabilities) PermitsDistributedRouting() bool {
	return c.DistributedRouting == nil || *c.DistributedRouting
}

// OfferingStatus is the status of a VPCOffering.
type OfferingStatus struct {
	UsedBy []string `json:"usedBy" doc:"Names of the VPCs that use the offering."`
}

// The paths of the limits that do not count the resources of a kind.
const (
	logRateField              = "spec.limits.logRate"
	aclRulesField             = "spec.limits.aclRules"
	securityGroupRulesField   = "spec.limits.securityGroupRules"
	addressGroupPrefixesField = "spec.limits.addressGroupPrefixes"
)

// limitField returns the path of a kind's limit, such as spec.limits.vpcs or spec.limits.floatingIPs.
func limitField(kind Kind) string {
	first, _, _ := strings.Cut(kind.Noun(), " ")
	return "spec.limits." + strings.ToLower(first) + string(kind[len(first):]) + "s"
}

func (s *VPCOfferingSpec) setDefaults() { s.Capabilities.DistributedRouting = new(true) }

func (s *VPCOfferingSpec) normalize(*Resource) {
	s.Capabilities.DistributedRouting = new(s.Capabilities.PermitsDistributedRouting())
}

func (s *VPCOfferingSpec) refs(*Resource) []Ref { return nil }

// byField returns the limits by field path.
func (l Limits) byField() map[string]*int {
	limits := map[string]*int{
		logRateField:              l.LogRate,
		aclRulesField:             l.ACLRules,
		securityGroupRulesField:   l.SecurityGroupRules,
		addressGroupPrefixesField: l.AddressGroupPrefixes,
	}
	for kind, limit := range l.byKind() {
		limits[limitField(kind)] = limit
	}
	return limits
}

// Missing returns the sorted names of the limits that are not set, such as "floatingIPs".
func (l Limits) Missing() []string {
	var names []string
	limits := l.byField()
	for _, field := range sortedKeys(limits) {
		if limits[field] == nil {
			names = append(names, strings.TrimPrefix(field, "spec.limits."))
		}
	}
	return names
}

// limits returns the limits that are set, by field path.
func (s *VPCOfferingSpec) limits() map[string]int {
	limits := map[string]int{}
	for field, limit := range s.Limits.byField() {
		if limit != nil {
			limits[field] = *limit
		}
	}
	return limits
}

func (s *VPCOfferingSpec) checkFields(c *checker) {
	limits := s.limits()
	for _, field := range sortedKeys(limits) {
		if limits[field] < 0 {
			c.reject(field, fmt.Sprintf("must not be negative, got %d", limits[field]), "use 0 or more, or remove the field for no quota")
		}
	}
}

func (s *VPCOfferingSpec) validateRelations(*Validator, *Resource) {}

func (s *VPCOfferingSpec) status(r *Resource, v View, _ OVNState) any {
	return &OfferingStatus{UsedBy: namesOf(v.Referrers(r.ID(), IndexOf(KindVPC)))}
}
