package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// These rates limit the packets per second that one meter of a VPC passes to the ovn-controller of one chassis.
//
// A tenant's VPC gets less. Like the quotas, that limit comes with an offering, which a tenant cannot remove.
const (
	defaultControlPacketRate = 1000
	tenantControlPacketRate  = 100
)

// addControlPlaneProtection adds a VPC's Copp row (ovn-nb(5)) and its meters. ovn-controller handles the
// packets of all VPCs in one queue, so one guest's flood would otherwise stop DHCP and next hop resolution
// for all. Errors have a meter of their own, so that a busy reject rule does not stop the VPC's own DHCP.
// So do the router's lookups of neighbors, which anyone outside can cause by scanning a routed tier.
func (b *builder) addControlPlaneProtection(spec *model.VPCSpec) {
	vpc := b.resource.Scope()
	key := controlPlaneKey(vpc)
	copp := &nbdb.Copp{
		UUID:        b.rowUUID(nbdb.CoppTable, key),
		Name:        PortGroupName(vpc, "_control"),
		Meters:      map[string]string{},
		ExternalIDs: b.ownerLabels(key),
	}
	copp.ExternalIDs[KeyRowsVersion] = RowsVersion(b.SchemaVersion)
	b.addRow(copp)

	rate := defaultControlPacketRate
	if spec.Offering != "" {
		rate = tenantControlPacketRate
	}

	meter := func(class string, protocols ...string) {
		name := copp.Name + "." + class
		b.addMeter(name, key+"/"+class, rate)
		for _, protocol := range protocols {
			copp.Meters[protocol] = name
		}
	}
	meter("addresses", "arp", "dhcpv4-opts", "dhcpv6-opts", "nd-na", "nd-ns", "nd-ra-opts")
	meter("lookups", "arp-resolve", "nd-ns-resolve")
	meter("errors", "icmp4-error", "icmp6-error", "reject", "tcp-reset")
}

func controlPlaneKey(vpc string) string { return VPCKey(vpc) + "/control-plane" }

// controlPlaneProtection returns the copp column of a tier's switch or a router.
func (b *builder) controlPlaneProtection() *string {
	return new(b.rowUUID(nbdb.CoppTable, controlPlaneKey(b.resource.Scope())))
}
