package model

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// VPCSpec is the spec of a VPC: an isolated network whose tiers are connected by a router.
type VPCSpec struct {
	CIDRs              []netip.Prefix `json:"cidrs" doc:"IPv4 and IPv6 address space of the VPC. Every tier must be inside these prefixes. Required."`
	DistributedRouting *bool          `json:"distributedRouting,omitzero" output:"always" default:"true" doc:"If true, every hypervisor routes between tiers locally. If false, one chassis routes all traffic. Default: true."`
	Chassis            string         `json:"chassis,omitempty" doc:"Chassis that routes between tiers. Required if distributedRouting is false, and not allowed otherwise."`
	Offering           string         `json:"offering,omitempty" absent:"no quotas" computed:"resolved" kept:"always" doc:"Name of the VPCOffering whose capabilities and quotas apply. Default: none."`
	MTU                int            `json:"mtu,omitzero" output:"always" minimum:"576" maximum:"9000" doc:"MTU announced to guests, in bytes: 576 (1280 with IPv6) to 9000. Default: 1442, which fits Geneve or VXLAN on a 1500-byte IPv4 underlay."`
	DNS                DNSSpec        `json:"dns,omitzero" doc:"Name resolution for the guests of the VPC. Default: disabled."`
	LogDenied          bool           `json:"logDenied,omitempty" doc:"If true, ovn-controller logs the packets that the VPC's ACLs and security groups deny, also by default. Each hypervisor logs at most 100 denied packets of the VPC per second, including those of rules with log. Default: false."`
	LogConnections     bool           `json:"logConnections,omitempty" kept:"unlessOwned" keptByRollback:"true" doc:"If true, the agents record which client connects to which server and port, for 'ovn-vpc connections', 'plan --connections' and 'apply --keep-connections'. Setting it to false deletes the recorded connections. Default: false."`
	DeletionProtection bool           `json:"deletionProtection,omitempty" absent:"no protection" kept:"unlessOwned" doc:"If true, the VPC cannot be deleted, even by a cascading deletion. A prune or a cascading rollback that deletes its attachments or floating IPs, or releases its public addresses, must be approved. So must an apply or a rollback that moves its guests. Default: false."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                             CALLED BY
//	setDefaults                      NewSpec
//	normalize                        Resource.FinishDecoding, ParseStored
//	checkFields                      Resource.FinishDecoding, Resource.Check
//	refs                             Resource.Refs
//	validateRelations                Validator.Validate
//	nextState                        Resource.UpdateState
//	affectedReferrers                Dependents
//	routeEntries                     RoutingTableOf
//	disruptions (disruption_vpc.go)  Transition.Disruptions
//	status                           Resource.Status
var (
	_ dependencyFilter = (*VPCSpec)(nil)
	_ stateKeeper      = (*VPCSpec)(nil)
	_ statusReporter   = (*VPCSpec)(nil)
)

// The default and limits of a VPC's MTU, in bytes. The limits also apply to external networks.
const (
	DefaultMTU = 1442
	minMTU     = 576  // RFC 1122, 3.3.2
	MinMTUv6   = 1280 // RFC 8200, 5; hosts ignore a smaller value in a router advertisement
	maxMTU     = 9000 // the usual jumbo frame
)

func (s *VPCSpec) setDefaults() {
	s.DistributedRouting = new(true)
	s.MTU = DefaultMTU
}

// IsDistributed returns the value of DistributedRouting, which is true by default.
func (s *VPCSpec) IsDistributed() bool { return s.DistributedRouting == nil || *s.DistributedRouting }

func (s *VPCSpec) normalize(*Resource) {
	s.DistributedRouting = new(s.IsDistributed())
	s.DNS.normalize()
}

func (s *VPCSpec) checkFields(c *checker) {
	if len(s.CIDRs) == 0 {
		c.reject("spec.cidrs", "is required", "add at least one prefix, such as 10.0.0.0/16")
	}
	c.checkSize("spec.cidrs", len(s.CIDRs), MaxVPCPrefixes, "prefixes")
	if !c.oversized { // comparing all pairs of a huge list would take too long
		c.checkCIDRs(s.CIDRs, subnetLengths(1, 1))
	}

	if strings.HasPrefix(c.resource.Metadata.Name, "cr-") {
		c.reject("metadata.name", `must not start with "cr-": port names start with the VPC's name, and OVN reserves this prefix`,
			"choose another name")
	}

	if s.IsDistributed() && s.Chassis != "" && c.decodedWithoutError("spec.distributedRouting") {
		c.reject("spec.chassis", "must not be set when distributedRouting is true", "remove the field, or set distributedRouting to false")
	}
	if !s.IsDistributed() && s.Chassis == "" && c.decodedWithoutError("spec.distributedRouting") {
		c.reject("spec.chassis", "is required when distributedRouting is false", "name the chassis that should route the VPC's traffic")
	}
	c.checkOptional("spec.chassis", s.Chassis, syntax.ChassisName)

	c.checkOptional("spec.offering", s.Offering, syntax.DNSLabel)
	c.checkMTU(s.MTU, "a VPC", s.CIDRs)
	s.DNS.checkFields(c)
}

// nextState notes when the recording of connections begins, and that of denied packets.
func (s *VPCSpec) nextState(r *Resource, before, _ View, _ bool, now time.Time) State {
	state := r.State
	switch {
	case !s.LogConnections:
		state.RecordingSince = time.Time{}
	case state.RecordingSince.IsZero():
		state.RecordingSince = now.UTC()
	}

	// A new VPC needs no time, because it has no earlier packets.
	switch old := before.Get(r.ID()); {
	case !s.LogDenied:
		state.LoggingSince = time.Time{}
	case old != nil && !old.Spec.(*VPCSpec).LogDenied:
		state.LoggingSince = now.UTC()
	}
	return state
}

// logsConnections reports whether a VPC sets spec.logConnections. A recording that begins concurrently has no earlier gap.
func logsConnections(v View, vpc string) bool {
	r := WithoutPreconditions(v).Get(VPCID(vpc))
	return r != nil && r.Spec.(*VPCSpec).LogConnections
}

func (s *VPCSpec) offeringID() ID { return ID{Kind: KindVPCOffering, Name: s.Offering} }

func (s *VPCSpec) refs(*Resource) []Ref {
	if s.Offering == "" {
		return nil
	}
	return []Ref{{To: s.offeringID(), Field: "spec.offering"}}
}

// affectedReferrers compares the fields that the agent configures in guests, and those that determine DNS names.
func (s *VPCSpec) affectedReferrers(old Spec) Index {
	previous := old.(*VPCSpec)
	if s.MTU != previous.MTU || !slices.Equal(s.CIDRs, previous.CIDRs) ||
		s.DNS.Enabled != previous.DNS.Enabled || s.DNS.Domain != previous.DNS.Domain {
		return IndexAll
	}
	return indexNone
}

// routeEntries adds the VPC's own prefixes to its routing table. Their type is RouteUnused, because tiers take
// precedence. If the router has no discard routes, these entries only reserve the prefixes, for finding conflicts.
func (s *VPCSpec) routeEntries(v View, r *Resource) []RouteEntry {
	var entries []RouteEntry
	discards := DiscardsUnusedAddresses(v, r.Scope())
	for i, p := range s.CIDRs {
		field := fieldpath.Index("spec.cidrs", i)
		entries = append(entries, RouteEntry{Prefix: p, Type: RouteUnused, Owner: r, field: field, reserved: !discards})
	}

	if HasGateways(v, r.Scope()) {
		entries = append(entries, RouteEntry{Prefix: LinkLocalIPv4(), Type: RouteLinkLocal, Owner: r})
	}
	return append(entries, listResolverEntries(r)...)
}

func (s *VPCSpec) validateRelations(v *Validator, r *Resource) {
	v.checkChassis(fieldRef{r, "spec.chassis"}, s.Chassis)
	s.DNS.validateRelations(v, r)
	v.checkResolverLink(r)
	if isInput(r) && isValid(r, "spec.cidrs") {
		s.checkCoversTiers(v, r)
	}

	// Distributed routing needs the permission of the offering.
	if s.Offering == "" || !s.IsDistributed() || !isValid(r, "spec.distributedRouting") {
		return
	}
	offering := v.view.Get(s.offeringID())
	if isValid(offering, "spec.capabilities") && !offering.Spec.(*VPCOfferingSpec).Capabilities.PermitsDistributedRouting() {
		v.rejectEither(
			conflictSide{fieldRef{r, "spec.distributedRouting"}, diag.CodeLimit,
				fmt.Sprintf("%s does not permit distributed routing", offering.ID())},
			conflictSide{fieldRef{offering, "spec.capabilities.distributedRouting"}, diag.CodeInUse,
				fmt.Sprintf("%s uses distributed routing", r.ID())},
			"set distributedRouting to false and name a chassis in the VPC, or permit it in the offering")
	}
}

// checkCoversTiers reports stored tiers outside the VPC's prefixes. Input tiers report themselves.
func (s *VPCSpec) checkCoversTiers(v *Validator, r *Resource) {
	var uncovered []string
	for _, tier := range List(v.view, r.Metadata.Name, KindTier) {
		for _, p := range tier.Spec.(*TierSpec).CIDRs {
			if !isInput(tier) && !iputil.CoveredBy(p, s.CIDRs) {
				uncovered = append(uncovered, fmt.Sprintf("%s of tier %s", p, tier.Metadata.Name))
			}
		}
	}
	if len(uncovered) == 0 {
		return
	}

	fix := "add prefixes that cover the tiers, or delete the tiers first"
	if old := v.Previous(r.ID()); old != nil {
		fix = "keep " + joinValues(old.Spec.(*VPCSpec).CIDRs) + ", or delete the tiers first"
	}
	v.reject(fieldRef{r, "spec.cidrs"}, diag.CodeInUse, "would no longer cover "+diag.Abbreviate(uncovered), fix)
}

// VPCStatus is the status of a VPC.
type VPCStatus struct {
	Tiers            int        `json:"tiers" doc:"Number of tiers."`
	ACLs             int        `json:"acls" doc:"Number of ACLs, excluding the built-in ones."`
	Attachments      int        `json:"attachments" doc:"Number of attachments."`
	Expectations     int        `json:"expectations,omitempty" doc:"Number of expectations."`
	ExpectationsHeld *int       `json:"expectationsHeld,omitempty" doc:"Number of expectations that hold. Set only when a single VPC is requested."`
	DNS              *DNSStatus `json:"dns,omitempty" doc:"State of the VPC's resolver, if DNS is enabled."`

	Quotas []QuotaStatus `json:"quotas,omitempty" doc:"Usage of each limit that the VPC's offering sets. Set only when the VPC is requested by its name."`
}

func (s *VPCSpec) status(r *Resource, v View, state OVNState) any {
	count := func(kind Kind) int { return v.Count(r.ID(), IndexOf(kind)) }
	status := &VPCStatus{Tiers: count(KindTier), ACLs: count(KindACL), Attachments: count(KindAttachment),
		Expectations: count(KindExpectation)}

	if s.DNS.Enabled {
		status.DNS = &DNSStatus{
			Addresses:              ResolverAddresses(),
			Forwarders:             DNSForwarders(v, r.Scope()),
			ChassisWithoutAgent:    state.ChassisWithoutAgent,
			ChassisWithSilentAgent: state.ChassisWithSilentAgent,
			ChassisWithoutUpstream: state.ChassisWithoutUpstream,
		}
	}
	return status
}

// DiscardsUnusedAddresses reports whether a VPC's router has a discard route for each of the VPC's
// prefixes. Packets to addresses in no tier would otherwise follow a default route.
func DiscardsUnusedAddresses(v View, vpc string) bool {
	return HasGateways(v, vpc) || HasPeerings(v, vpc)
}

// HasGateways reports whether a VPC has a gateway.
func HasGateways(v View, vpc string) bool { return v.Count(VPCID(vpc), IndexOf(KindGateway)) > 0 }
