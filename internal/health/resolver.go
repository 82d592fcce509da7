package health

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Resolver has the facts that decide on which chassis the resolver of a VPC must run.
type Resolver struct {
	VPC model.ID

	// routerChassis routes all traffic, including the queries. It is empty if routing is distributed.
	routerChassis string
	guestPorts    []string
	// destinations are the chassis to which guests are about to migrate.
	destinations []string
}

// ResolverOf returns nil unless the resource is a VPC with DNS enabled.
func ResolverOf(v model.View, r *model.Resource) *Resolver {
	if r.Kind != model.KindVPC || model.DNSDomain(r) == "" {
		return nil
	}

	resolver := &Resolver{VPC: r.ID(), routerChassis: r.Spec.(*model.VPCSpec).Chassis}
	for _, attachment := range model.List(v, r.Scope(), model.KindAttachment) {
		resolver.guestPorts = append(resolver.guestPorts, translate.BindingName(attachment))
		if destination := attachment.Spec.(*model.AttachmentSpec).MigratingTo; destination != "" {
			resolver.destinations = append(resolver.destinations, destination)
		}
	}
	return resolver
}

// listChassis returns the chassis that have guests of the VPC or should get some, or else the one that routes for them.
func (r *Resolver) listChassis(bindings map[string]sbdb.Binding) []string {
	names := slices.Clone(r.destinations)
	for _, port := range r.guestPorts {
		names = append(names, findHost(bindings[port]))
		names = append(names, bindings[port].AdditionalChassis...)
	}
	names = sortNames(names)

	if len(names) > 0 && r.routerChassis != "" {
		return []string{r.routerChassis}
	}
	return names
}

// ListChassisWithoutAgent returns the sorted, registered chassis that must run a resolver, but on which
// no agent has announced its DNS service. The result is nil only if the southbound database is not available.
func (s *Snapshot) ListChassisWithoutAgent(r *Resolver) []string {
	if !s.IsAvailable() {
		return nil
	}

	missing := []string{}
	for _, name := range r.listChassis(s.Bindings) {
		if s.LacksDNSAgent(name) {
			missing = append(missing, name)
		}
	}
	return missing
}

// ListChassisWithSilentAgent returns the sorted chassis that must run a resolver, and whose agent has
// announced its DNS service but does not answer on its API.
func (s *Snapshot) ListChassisWithSilentAgent(r *Resolver) []string {
	return slices.DeleteFunc(r.listChassis(s.Bindings), func(name string) bool {
		_, isSilent := s.Agents.Silent[name]
		return !isSilent || s.LacksDNSAgent(name)
	})
}

// ListChassisWithoutUpstream returns the sorted chassis that must run a resolver, but get no answer from its upstream servers.
func (s *Snapshot) ListChassisWithoutUpstream(r *Resolver) (names []string) {
	for _, name := range r.listChassis(s.Bindings) {
		if s.ExplainUpstreamFailure(name, r.VPC.Name) != "" {
			names = append(names, name)
		}
	}
	return names
}

// ExplainUpstreamFailure returns "" unless the agent of a chassis reports that no upstream DNS server of a VPC answers.
func (s *Snapshot) ExplainUpstreamFailure(chassis, vpc string) string {
	if s.Agents.Find(chassis, api.ConditionDNSUpstream, vpc).State == model.PathDown {
		return fmt.Sprintf("no upstream DNS server answers chassis %q", chassis)
	}
	return ""
}

// LacksDNSAgent reports whether a chassis is in Configs, but no agent has announced its DNS service there.
func (s *Snapshot) LacksDNSAgent(chassis string) bool {
	_, isRegistered := s.Configs[chassis]
	return isRegistered && !s.HasService(chassis, sbdb.ServiceDNS)
}
