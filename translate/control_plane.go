package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// These rates limit the packets per second that one meter of a VPC passes to the ovn-controller of one chassis.
//
// A scan of unused addresses uses up the same meter as the VPC's own DHCP, so the default rate leaves room for both.
// A tenant's VPC gets less. Like the quotas, that limit comes with an offering, which a tenant cannot remove.
const (
	defaultControlPacketRate = 1000
	tenantControlPacketRate  = 100
)

// addControlPlaneProtection adds a VPC's Copp row (ovn-nb(5)) and its two meters. ovn-controller handles the
// packets of all VPCs in one queue, so one guest's flood would otherwise stop DHCP and next hop resolution
// for all. Errors have a meter of their own, so that a busy reject rule does not stop the VPC's own DHCP.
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
	meter("addresses", "arp", "arp-resolve", "dhcpv4-opts", "dhcpv6-opts", "nd-na", "nd-ns", "nd-ns-resolve", "nd-ra-opts")
	meter("errors", "icmp4-error", "icmp6-error", "reject", "tcp-reset")
}

func controlPlaneKey(vpc string) string { return VPCKey(vpc) + "/control-plane" }

// controlPlaneProtection returns the copp column of a tier's switch or a router.
func (b *builder) controlPlaneProtection() *string {
	return new(b.rowUUID(nbdb.CoppTable, controlPlaneKey(b.resource.Scope())))
}
