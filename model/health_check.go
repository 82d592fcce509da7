package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// This file handles spec.healthCheck of a load balancer, for the hooks in load_balancer.go. Most of it concerns
// the source addresses of the probes: OVN needs a spare address in each tier that has a backend.

// The upper limits of a health check's settings.
const (
	maxProbeSeconds   = 3600
	maxProbeThreshold = 100
)

// HealthCheck configures OVN's service monitor (ovn-nb(5), Load_Balancer_Health_Check). Zero
// values are omitted when it is encoded, so the server uses their defaults.
type HealthCheck struct {
	Interval           int           `json:"interval,omitempty" minimum:"1" maximum:"3600" doc:"Seconds between probes. Default: 5."`
	Timeout            int           `json:"timeout,omitempty" minimum:"1" maximum:"3600" doc:"Seconds to wait for a response. Default: 3."`
	HealthyThreshold   int           `json:"healthyThreshold,omitempty" minimum:"1" maximum:"100" doc:"Successful probes after which a backend is healthy. Default: 2."`
	UnhealthyThreshold int           `json:"unhealthyThreshold,omitempty" minimum:"1" maximum:"100" doc:"Failed probes after which a backend is unhealthy. Default: 3."`
	Sources            []ProbeSource `json:"sources,omitempty" computed:"allocated" doc:"Source address of the probes in each tier with backends. Default: allocated, and shared by the VPC's load balancers."`
}

// ProbeSource is a spare address of a tier. Probes cannot use the gateway's address, because guests
// would learn the monitor's MAC for it.
type ProbeSource struct {
	Tier    string     `json:"tier" doc:"Name of the tier. Required."`
	Address netip.Addr `json:"address" doc:"Unused address in the tier. Required."`
}

// SetDefaults resets the health check to the default settings.
func (h *HealthCheck) SetDefaults() {
	*h = HealthCheck{Interval: 5, Timeout: 3, HealthyThreshold: 2, UnhealthyThreshold: 3}
}

// SyntaxHint returns the fix to suggest if a health check is not written as a mapping.
func (HealthCheck) SyntaxHint() string {
	return "use {} for the default settings, or remove the field to turn health checks off"
}

// secondsUntilHealthy returns the time after which OVN finds a new, working backend healthy. It sends the first probe at once.
func (h *HealthCheck) secondsUntilHealthy(protocol Protocol) int {
	seconds := (h.HealthyThreshold - 1) * h.Interval
	if protocol == ProtoUDP {
		// A UDP probe succeeds only when its timeout has passed without an ICMP error.
		seconds += h.HealthyThreshold * h.Timeout
	}
	return seconds
}

// Source returns the source of the probes in a tier. The result is invalid if there is none.
func (h *HealthCheck) Source(tier string) netip.Addr {
	for _, source := range h.listSources() {
		if source.Tier == tier {
			return source.Address
		}
	}
	return netip.Addr{}
}

// hasHealthCheck reports whether a resource is a load balancer with a health check.
func hasHealthCheck(r *Resource) bool {
	spec, isBalancer := r.Spec.(*LoadBalancerSpec)
	return isBalancer && spec.HealthCheck != nil
}

// listSources returns Sources, or nil if h is nil.
func (h *HealthCheck) listSources() []ProbeSource {
	if h == nil {
		return nil
	}
	return h.Sources
}

// withDefaultSources returns a copy with additional sources for the tiers that have none.
func (h HealthCheck) withDefaultSources(sources ...ProbeSource) *HealthCheck {
	for _, source := range sources {
		if source.Address.IsValid() && !h.Source(source.Tier).IsValid() {
			h.Sources = append(slices.Clone(h.Sources), source)
		}
	}
	return &h
}

func (h HealthCheck) withoutSources(remove func(ProbeSource) bool) *HealthCheck {
	h.Sources = slices.DeleteFunc(slices.Clone(h.Sources), remove)
	return &h
}

// WithoutAllocatedSources returns a stored load balancer as a user would write it, so that allocation may drop
// the sources that it no longer needs. Only State.FixedSources stay. Other kinds are returned as they are.
func (r *Resource) WithoutAllocatedSources() *Resource {
	stored, isBalancer := r.Spec.(*LoadBalancerSpec)
	if !isBalancer || stored.HealthCheck == nil {
		return r
	}

	spec := *stored
	isAllocated := func(source ProbeSource) bool { return !slices.Contains(r.State.FixedSources, source) }
	spec.HealthCheck = stored.HealthCheck.withoutSources(isAllocated)
	return r.WithSpec(&spec)
}

func probeSourceField(i int) string { return fieldpath.Index("spec.healthCheck.sources", i) }

func (h *HealthCheck) checkFields(c *checker, listeners []Listener) {
	c.checkRange("spec.healthCheck.interval", h.Interval, 1, maxProbeSeconds)
	c.checkRange("spec.healthCheck.timeout", h.Timeout, 1, maxProbeSeconds)
	c.checkRange("spec.healthCheck.healthyThreshold", h.HealthyThreshold, 1, maxProbeThreshold)
	c.checkRange("spec.healthCheck.unhealthyThreshold", h.UnhealthyThreshold, 1, maxProbeThreshold)

	var tiers []string
	for i, source := range h.Sources {
		tiers = append(tiers, source.Tier)
		c.checkRequired(probeSourceField(i)+".tier", source.Tier, syntax.DNSLabel)
		if !source.Address.IsValid() {
			c.reject(probeSourceField(i)+".address", "is required", "use an unused address of the tier")
		}
	}
	checkUnique(c, "spec.healthCheck.sources", tiers)

	if slices.ContainsFunc(listeners, func(l Listener) bool { return l.Protocol == ProtoUDP }) {
		c.warn("spec.healthCheck", "a UDP health check detects a closed port, but not an unresponsive backend",
			"monitor the UDP service separately")
	}
}

// allocateProbeSources returns a load balancer's health check with a source for each backend's tier.
// It replaces inherited sources that no longer fit, because no guest depends on their address. written is the
// health check as the user wrote it. Its sources always stay, so that validation can report a wrong one.
func allocateProbeSources(a *Allocator, r *Resource, written *HealthCheck) (*HealthCheck, diag.Diagnostics) {
	service := ServiceOf(a.View, r)
	family := familyOf(service.Address)
	fits := func(source ProbeSource) bool {
		tier := a.View.Get(r.siblingID(KindTier, source.Tier))
		return tier != nil && family.contains(source.Address) && source.Address != service.Address &&
			tier.Spec.(*TierSpec).hasHostAddress(source.Address)
	}

	// New or moved backends also drop the sources of the tiers that they leave. Otherwise, reverting
	// a commit that added a backend in another tier would leave that tier's source behind.
	// The members of a backend group can change at any time.
	old := a.Previous(r.ID())
	hasNewList := old != nil && !slices.Equal(old.Spec.(*LoadBalancerSpec).Backends, r.Spec.(*LoadBalancerSpec).Backends)
	hasMovedBackend := slices.ContainsFunc(service.Backends, func(b Backend) bool {
		id := r.siblingID(KindAttachment, b.Name)
		return ChangesTier(a.Previous(id), WithoutPreconditions(a.View).Get(id)) // ServiceOf has added the preconditions
	})
	hasNewBackends := hasNewList || hasMovedBackend || HasBackendGroup(old) || HasBackendGroup(r)
	isLeft := func(source ProbeSource) bool { return hasNewBackends && !service.hasBackendIn(source.Tier) }

	check := service.HealthCheck.withoutSources(func(source ProbeSource) bool {
		isObsolete := !fits(source) || isLeft(source)
		return isObsolete && !slices.Contains(written.Sources, source)
	})

	for _, backend := range service.Backends {
		tier := backend.Attachment.Tier
		if check.Source(tier).IsValid() {
			continue
		}

		// OVN has one monitor for each backend port, so load balancers must agree on its source.
		for _, other := range List(a.View, r.Scope(), KindLoadBalancer) {
			if source := (ProbeSource{tier, other.Spec.(*LoadBalancerSpec).HealthCheck.Source(tier)}); fits(source) {
				check = check.withDefaultSources(source)
			}
		}

		if !check.Source(tier).IsValid() {
			addr, diags := a.allocateVirtualAddress(r, "spec.healthCheck", tier, roleProbe, family)
			if diags != nil {
				return check, diags
			}
			check = check.withDefaultSources(ProbeSource{tier, addr})
		}
	}
	return check, nil
}

func validateProbeSources(v *Validator, r *Resource, s *LoadBalancerSpec) {
	for i, source := range s.HealthCheck.listSources() {
		at := fieldRef{r, probeSourceField(i) + ".address"}
		validateVirtualAddress(v, at, source.Address, source.Tier)
		isUnsuitable := source.Address == s.Address || familyOf(source.Address) != familyOf(s.Address)
		if s.Address.IsValid() && isUnsuitable {
			v.reject(at, "", "must be in the family of spec.address, and differ from it", "remove the entry to allocate an address")
		}

		// All load balancers must probe a tier from the same address in each IP family: see allocateProbeSources.
		if !isInput(r) {
			continue
		}
		for _, other := range List(v.view, r.Scope(), KindLoadBalancer) {
			used := other.Spec.(*LoadBalancerSpec).HealthCheck.Source(source.Tier)
			isSameFamily := used.BitLen() == source.Address.BitLen()
			if isSameFamily && used != source.Address {
				v.reject(at, "", fmt.Sprintf("%s probes tier %s from %s", other.ID(), source.Tier, used), "use the same address")
				break
			}
		}
	}
}

// warnAboutSharedProbes finds a load balancer that checks the same backend port with other settings. OVN has one monitor
// for that port, and gives it the settings of either. An error would make it impossible to change them one after the other.
func warnAboutSharedProbes(v *Validator, r *Resource, s *LoadBalancerSpec) {
	if s.HealthCheck == nil {
		return
	}

	view := WithoutPreconditions(v.view)
	backends := s.listBackends(view, r)
	if !isInput(r) {
		backends = slices.DeleteFunc(backends, func(attachment *Resource) bool { return !v.joinsGroup(r, attachment) })
	}

	for _, other := range List(view, r.Scope(), KindLoadBalancer) {
		spec := other.Spec.(*LoadBalancerSpec)
		if !isValid(other, "spec") || spec.HealthCheck == nil || spec.HealthCheck.hasSettingsOf(s.HealthCheck) {
			continue
		}

		if spec.Address.Is6() != s.Address.Is6() || !slices.ContainsFunc(spec.Listeners, s.hasTargetOf) {
			continue
		}

		// The input may lack the attachments, and a group may have no members yet.
		isListedByBoth := slices.ContainsFunc(s.Backends, func(name string) bool { return slices.Contains(spec.Backends, name) })
		sharesGroup := s.BackendGroup != "" && s.BackendGroup == spec.BackendGroup
		shared := slices.IndexFunc(backends, spec.HasBackend)
		sharesBackend := shared >= 0 || isListedByBoth || sharesGroup

		const fix = "use the same interval, timeout and thresholds"
		if isInput(r) && sharesBackend {
			v.warn(fieldRef{r, "spec.healthCheck"},
				fmt.Sprintf("%s checks the same backend and port with other settings, and OVN may use either for both", other.ID()), fix)
			return
		}
		if shared >= 0 && !sharesGroup { // with one group, the load balancers have had the warning
			both := namesOf(Sort([]*Resource{r, other}))
			v.warn(fieldRef{backends[shared], "spec.securityGroups"},
				fmt.Sprintf("the load balancers %s and %s check its port with different settings, and OVN may use either", both[0], both[1]), fix)
			return
		}
	}
}

func (h *HealthCheck) hasSettingsOf(other *HealthCheck) bool {
	return h.Interval == other.Interval && h.Timeout == other.Timeout &&
		h.HealthyThreshold == other.HealthyThreshold && h.UnhealthyThreshold == other.UnhealthyThreshold
}

func (s *LoadBalancerSpec) hasTargetOf(other Listener) bool {
	return slices.ContainsFunc(s.Listeners, func(l Listener) bool { return l.Protocol == other.Protocol && l.TargetPort == other.TargetPort })
}
