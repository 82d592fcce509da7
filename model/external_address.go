package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Gateways, floating IPs, port forwards and public load balancers all take their addresses from the pools of an
// external network. This file has the claims, the allocation and the checks that their hooks share.

// externalAddressClaim returns the claim on an address of an external network. Offline validation
// may not know the network, and then finds duplicates only within the VPC.
func externalAddressClaim(r *Resource, network string, addr netip.Addr, field string) Claim {
	within := NetworkID(network)
	if network == "" {
		within = VPCID(r.Scope())
	}
	c := addressClaim(within, addr)
	c.Type = "external-address"
	c.Field = field
	c.fix = "choose another address"
	return c
}

// allocateExternalAddress returns a free address of the first of the families that the network has.
// The address is invalid if the network is missing or closed to the VPC, which validation reports.
func (a *Allocator) allocateExternalAddress(r *Resource, field, name string, families ...IPFamily) (netip.Addr, diag.Diagnostics) {
	network := getNetwork(a.View, name)
	if network == nil || !isUsableBy(network, r.Scope()) {
		return netip.Addr{}, nil
	}

	taken := func(addr netip.Addr) bool {
		c := externalAddressClaim(r, name, addr, field)
		// A gateway whose record was lost gets its address again, even if services share it.
		isThisClaim := func(held string) bool { return strings.HasSuffix(held, c.Key()) }
		return a.isTaken(r, c) && !slices.ContainsFunc(a.Held[r.ID()], isThisClaim) && !a.canShareAgain(r, c)
	}

	var addr netip.Addr
	err := fmt.Errorf("%s has no pool for %s", network.ID(), joinValues(families))
	for _, family := range families {
		if pools := network.Spec.(*ExternalNetworkSpec).poolsOf(family); len(pools) > 0 {
			addr, err = a.pickAddress(r, addressRequest{within: network.ID(), pools: pools, taken: taken, role: roleOwn})
			break
		}
	}

	// A service of the same VPC may have asked for the last free address. The gateway can share that address.
	if err != nil && r.Kind == KindGateway {
		if shared := findServiceAddress(a.View, r, families); shared.IsValid() {
			return shared, nil
		}
	}

	if err != nil {
		d := r.FieldError(field, err.Error(), "release an address, or extend the network's pools")
		return addr, diag.Diagnostics{d.WithCode(diag.CodeLimit)}
	}
	return addr, nil
}

// getNetwork returns nil if the external network is missing or has errors.
func getNetwork(v View, name string) *Resource {
	if name == "" {
		return nil
	}
	if network := v.Get(NetworkID(name)); isValid(network, "spec") {
		return network
	}
	return nil
}

// isUsableBy returns false for an external network that does not admit the VPC. Diagnostics must not
// suggest such a network or reveal its addresses.
func isUsableBy(r *Resource, vpc string) bool {
	network, ok := r.Spec.(*ExternalNetworkSpec)
	return !ok || network.Admits(vpc)
}

// isClosedNetwork reports whether r is an external network that tenants do not see. r may be nil.
func isClosedNetwork(r *Resource) bool {
	if r == nil {
		return false
	}
	network, ok := r.Spec.(*ExternalNetworkSpec)
	return ok && network.IsClosed()
}

// NeedsAdminToConnect reports whether id is a closed external network on which the VPC has no gateway yet.
// See ExternalNetworkSpec.IsClosed.
func NeedsAdminToConnect(v View, vpc string, id ID) bool {
	if id.Kind != KindExternalNetwork || !isClosedNetwork(v.Get(id)) {
		return false
	}
	isOnNetwork := func(gateway *Resource) bool { return gateway.Spec.(*GatewaySpec).Network == id.Name }
	return !slices.ContainsFunc(List(v, vpc, KindGateway), isOnNetwork)
}

// rejectNotAdmitted reports that a resource uses a network that is closed to its VPC.
func rejectNotAdmitted(v *Validator, r, network *Resource) {
	v.rejectFirstInput(fmt.Sprintf("%s does not admit VPC %s", network.ID(), r.Scope()), "add the VPC to spec.vpcs of the network",
		fieldRef{r, "spec.network"}, fieldRef{network, "spec.vpcs"})
}

// validateExternalAddress checks an address against the pools of its network.
func validateExternalAddress(v *Validator, at fieldRef, addr netip.Addr, network *Resource) {
	spec := network.Spec.(*ExternalNetworkSpec)
	if !addr.IsValid() {
		return // not allocated yet
	}
	i := iputil.FindPrefix(spec.CIDRs, addr)
	if i >= 0 && spec.usableAddresses(spec.CIDRs[i]).Contains(addr) {
		return
	}

	if isInput(at.r) {
		v.reject(at, "", fmt.Sprintf("%s is outside the pools of %s", addr, network.ID()),
			"use an address in "+abbreviateRanges(spec.pooledAddresses()))
		return
	}
	v.reject(fieldRef{network, "spec.pools"}, diag.CodeInUse, fmt.Sprintf("would no longer include %s, which %s uses", addr, at.r.ID()),
		"keep the address in a pool, or release it first")
}

// PublicGateway returns a VPC's public gateway, or nil.
func PublicGateway(v View, vpc string) *Resource {
	for _, r := range List(v, vpc, KindGateway) {
		if r.Spec.(*GatewaySpec).Type == GatewayPublic {
			return r
		}
	}
	return nil
}

// publicAddress is the address of a floating IP, port forward or public load balancer, with the
// names of its gateway and network. Users may omit all three.
// The hooks of those kinds call its methods.
type publicAddress struct {
	address          netip.Addr
	gateway, network string
}

// resolveNames returns the gateway and the network, with defaults from the VPC's public gateway.
func (p publicAddress) resolveNames(v View, r *Resource) (gateway, network string) {
	if public := PublicGateway(v, r.Scope()); public != nil {
		return cmp.Or(p.gateway, public.Metadata.Name), cmp.Or(p.network, public.Spec.(*GatewaySpec).Network)
	}
	return p.gateway, p.network
}

func (p publicAddress) isAllocated() bool {
	return p.address.IsValid() && p.gateway != "" && p.network != ""
}

func (p publicAddress) checkFields(c *checker) {
	c.checkOptional("spec.gateway", p.gateway, syntax.DNSLabel)
	c.checkOptional("spec.network", p.network, syntax.DNSLabel)
}

func (p publicAddress) refs(r *Resource) (refs []Ref) {
	if p.gateway != "" {
		refs = append(refs, Ref{To: r.siblingID(KindGateway, p.gateway), Field: "spec.gateway"})
	}
	if p.network != "" { // the gateway reports a missing network
		refs = append(refs, Ref{To: NetworkID(p.network), Field: "spec.network", Optional: true})
	}
	return refs
}

func (p publicAddress) claim(r *Resource) Claim {
	return externalAddressClaim(r, p.network, p.address, "spec.address")
}

// validateRelations returns the public gateway and its network. Each is nil if it is unusable.
func (p publicAddress) validateRelations(v *Validator, r *Resource) (gateway, network *Resource) {
	gateway = PublicGateway(v.view, r.Scope())
	if gateway == nil && v.isComplete(r.Scope()) && v.view.Get(VPCID(r.Scope())) != nil {
		v.reject(fieldRef{r, "metadata.vpc"}, "", fmt.Sprintf("VPC %s has no public gateway", r.Scope()), "create a Gateway of type public")
	}
	if !isValid(gateway, "spec") {
		return nil, nil
	}

	spec := gateway.Spec.(*GatewaySpec)
	if p.gateway != "" && p.gateway != gateway.Metadata.Name {
		v.reject(fieldRef{r, "spec.gateway"}, "", "must be the VPC's public gateway, "+gateway.Metadata.Name, "remove the field")
	}
	if p.network != "" && p.network != spec.Network {
		v.reject(fieldRef{r, "spec.network"}, "", "must be the network of the public gateway, "+spec.Network, "remove the field")
	}

	if network = getNetwork(v.view, spec.Network); network == nil {
		if id := NetworkID(spec.Network); !isInput(gateway) && v.view.Get(id) == nil { // its record is lost
			v.reportMissing(fieldRef{r, "spec.network"}, id)
		}
		return gateway, nil
	}
	if !isUsableBy(network, r.Scope()) {
		if !isInput(gateway) && !isInput(network) { // otherwise the validation of the gateway reports it
			rejectNotAdmitted(v, r, network)
		}
		return nil, nil
	}

	at := fieldRef{r, "spec.address"}
	family := familyOf(p.address)
	validateExternalAddress(v, at, p.address, network)
	if p.address.IsValid() && len(spec.Addresses) > 0 && !spec.Address(family).IsValid() {
		v.rejectEither(
			conflictSide{at, "", fmt.Sprintf("%s has no %s address", gateway.ID(), family)},
			conflictSide{fieldRef{gateway, "spec.addresses"}, diag.CodeInUse, fmt.Sprintf("%s needs an %s address", r.ID(), family)},
			"add an address of that family to the gateway")
	}
	return gateway, network
}
