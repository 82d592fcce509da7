package model

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// AttachmentSpec is the spec of an Attachment: a guest's network interface in a tier. Addresses and
// MAC may be empty in the input. An Allocator fills them in before the resource is stored.
type AttachmentSpec struct {
	Tier             string           `json:"tier" doc:"Name of the tier to connect to. A change moves the guest, which keeps its MAC. Required."`
	Addresses        []netip.Addr     `json:"addresses,omitempty" computed:"allocated" dependsOn:"tier,ipFamilies" doc:"Fixed IP addresses inside the tier. Default: one allocated address for each IP family of the tier."`
	IPFamilies       []IPFamily       `json:"ipFamilies,omitempty" doc:"IPv4, IPv6 or both. An address is allocated for each listed family that has no fixed address. Default: the families in addresses, or else those of the tier."`
	MAC              MAC              `json:"mac,omitempty" computed:"allocated" doc:"Unicast MAC address, unique within the tier. It stays when the addresses change. Default: allocated, usually derived from the first IP address."`
	InterfaceID      string           `json:"interfaceID,omitzero" output:"always" computed:"derived" kept:"unlessOwned" doc:"Value of external_ids:iface-id on the Open vSwitch interface. Must be unique across all VPCs. Default: VPC/NAME."`
	Chassis          string           `json:"chassis,omitempty" kept:"unlessOwned" doc:"The only chassis (hypervisor) that may bind the interface. Default: any chassis."`
	MigratingTo      string           `json:"migratingTo,omitempty" kept:"unlessOwned" keptWhile:"chassis" doc:"Destination chassis, which may also bind the interface during a live migration. Requires chassis. Default: none."`
	PortSecurity     *bool            `json:"portSecurity,omitzero" output:"always" default:"true" doc:"If true, the guest may use only its own MAC and IP addresses and allowedAddresses. Default: true."`
	AllowedAddresses []AllowedAddress `json:"allowedAddresses,omitempty" doc:"Additional addresses or prefixes that port security permits. Write 'MAC ADDRESS' to permit another MAC, and fe80::/64 for RFC 7217 link-local addresses."`
	SecurityGroups   []string         `json:"securityGroups,omitzero" absent:"that no group filters the attachment" doc:"Up to 16 security groups. The attachment passes only traffic that one of them allows. Requires port security and a stateful tier. Default: none; only the ACLs apply."`
	Bandwidth        Bandwidth        `json:"bandwidth,omitzero" absent:"no limit" kept:"unlessOwned" doc:"Limits on the rate of all traffic of the interface. Default: unlimited."`
	Hostname         string           `json:"hostname,omitempty" doc:"Host name sent to the guest by DHCP. Default: none."`
	Enabled          *bool            `json:"enabled,omitzero" output:"always" default:"true" absent:"that the interface passes traffic" doc:"If false, the interface passes no traffic. Default: true."`
	Suspended        bool             `json:"suspended,omitempty" absent:"that the attachment is not suspended" kept:"always" doc:"If true, the interface passes no traffic, even if it is enabled. Only an operator may change the field, or delete a suspended attachment. Default: false."`
	Plug             *PlugSpec        `json:"plug,omitempty" kept:"unlessOwned" doc:"Makes the agent on the chassis create the interface. Default: another tool, such as libvirt, creates it."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                                  CALLED BY
//	setDefaults                           NewSpec
//	normalize                             Resource.FinishDecoding, ParseStored
//	checkFields                           Resource.FinishDecoding, Resource.Check
//	refs                                  Resource.Refs
//	validateRelations                     Validator.Validate
//	claims (attachment_address.go)        Resource.Claims
//	inherit (attachment_address.go)       Resource.Inherit
//	allocate (attachment_address.go)      Allocator.Allocate
//	isAllocated (attachment_address.go)   ParseRecord
//	withoutRef (security_group.go)        Resource.Detach
//	listIndirectDependents                Dependents; see backend_group.go
//	disruptions (disruption_external.go)  Transition.Disruptions
//	status                                Resource.Status
var (
	_ claimer        = (*AttachmentSpec)(nil)
	_ detacher       = (*AttachmentSpec)(nil)
	_ allocatable    = (*AttachmentSpec)(nil)
	_ statusReporter = (*AttachmentSpec)(nil)
	_ HostConfigurer = (*AttachmentSpec)(nil)
)

func (s *AttachmentSpec) setDefaults() {
	s.PortSecurity = new(true)
	s.Enabled = new(true)
}

// HasPortSecurity returns the value of PortSecurity, which is true by default.
func (s *AttachmentSpec) HasPortSecurity() bool { return s.PortSecurity == nil || *s.PortSecurity }

// IsEnabled reports whether the interface passes traffic: Enabled is true, which is the default, and Suspended is false.
func (s *AttachmentSpec) IsEnabled() bool { return !s.Suspended && (s.Enabled == nil || *s.Enabled) }

func (s *AttachmentSpec) normalize(r *Resource) {
	if s.InterfaceID == "" {
		s.InterfaceID = r.Metadata.VPC + "/" + r.Metadata.Name
	}
	s.PortSecurity = new(s.HasPortSecurity())
	s.Enabled = new(s.Enabled == nil || *s.Enabled)
	s.Plug = normalizePlug(s.Plug)
}

func (s *AttachmentSpec) checkFields(c *checker) {
	c.checkRequired("spec.tier", s.Tier, syntax.DNSLabel)

	c.checkSize("spec.addresses", len(s.Addresses), MaxAddresses, "addresses")
	c.checkSize("spec.allowedAddresses", len(s.AllowedAddresses), MaxAllowedAddresses, "entries")
	for i, addr := range s.Addresses {
		if !addr.IsValid() {
			continue
		}
		if special, ok := iputil.FindSpecialRange(iputil.HostPrefix(addr)); ok {
			c.reject(fieldpath.Index("spec.addresses", i), fmt.Sprintf("%s is in %s", addr, special), "use an address in the tier")
		}
	}
	checkUnique(c, "spec.addresses", s.Addresses)
	checkUnique(c, "spec.allowedAddresses", s.AllowedAddresses)

	checkGuestMAC(c, "spec.mac", s.MAC)
	s.checkAllowedMACs(c)
	s.checkIPFamilies(c)
	s.checkSecurityGroups(c)
	s.Bandwidth.checkFields(c)

	c.checkOptional("spec.interfaceID", s.InterfaceID, checkInterfaceID)
	c.checkOptional("spec.chassis", s.Chassis, syntax.ChassisName)
	c.checkOptional("spec.migratingTo", s.MigratingTo, syntax.ChassisName)
	c.checkOptional("spec.hostname", s.Hostname, syntax.DNSName)

	switch {
	case s.MigratingTo != "" && s.Chassis == "" && c.decodedWithoutError("spec.chassis"):
		c.reject("spec.migratingTo", "requires spec.chassis", "set spec.chassis to the source of the migration")
	case s.MigratingTo != "" && s.MigratingTo == s.Chassis:
		c.reject("spec.migratingTo", "must differ from spec.chassis", "name the destination chassis, or remove the field")
	}

	if s.Plug != nil {
		s.Plug.checkFields(c, s.Chassis)
	}

	// An entry with another MAC has an effect even without port security. The tier may drop that MAC as one of a
	// member of security groups, unless the attachment lists it: see IsReservedForMembers.
	if !s.HasPortSecurity() && len(s.AllowedAddresses) > 0 && len(s.listOtherMACs()) == 0 {
		c.warn("spec.allowedAddresses", "has no effect when portSecurity is false", "remove the field")
	}
}

func checkGuestMAC(c *checker, field string, mac MAC) {
	if mac == "" {
		return
	}

	hw := mac.hardwareAddr()
	switch {
	case hw[0]&1 != 0:
		c.reject(field, string(mac)+" is a multicast address", "use a unicast MAC, whose first byte is even")
	case mac == "00:00:00:00:00:00":
		c.reject(field, "MAC address must not be all zeros", "use a unicast address, or omit the MAC")
	case isRouterMAC(mac):
		c.reject(field, string(mac)+" is reserved for router ports", "use a MAC that does not start with 0e:58 or 0e:59, or omit the MAC")
	}
}

// CheckMonitorMAC returns an error for each field of the resources that lets a guest use the MAC of OVN's
// health monitor (ovn-nb(5), NB_Global, options:svc_monitor_mac). Its packets pass all security groups.
// The MAC is random, so only a database knows it. It is empty until ovn-northd has run.
func CheckMonitorMAC(resources []*Resource, monitor string) diag.Diagnostics {
	reserved, err := ParseMAC(monitor)
	if err != nil {
		return nil
	}

	var found diag.Diagnostics
	for _, r := range resources {
		spec, ok := r.Spec.(*AttachmentSpec)
		if !ok {
			continue
		}

		check := func(field string, mac MAC) {
			if mac == reserved {
				found = append(found, r.FieldError(field, string(mac)+" is reserved for OVN's health checks", "use another MAC"))
			}
		}
		check("spec.mac", spec.MAC)
		for i, allowed := range spec.AllowedAddresses {
			check(fieldpath.Index("spec.allowedAddresses", i), allowed.MAC)
		}
	}
	return found
}

// isRouterMAC reports whether mac is in the range of router ports,
// 0e:58:00:00:00:00/ff:fe:00:00:00:00. ACLs recognize routed traffic by this range, so attachments
// must not use it.
func isRouterMAC(mac MAC) bool {
	hw := mac.hardwareAddr()
	return hw[0] == 0x0e && hw[1]&0xfe == 0x58
}

// checkInterfaceID checks the syntax of an interface ID. The ID becomes the name of a logical switch
// port, so it must not collide with router ports or OVN's own ports.
func checkInterfaceID(text string) error {
	if err := syntax.OVNIdentifier(text, "interface ID"); err != nil {
		return err
	}

	parts := strings.Split(text, "/")
	if len(parts) == 3 && syntax.IsHostLabel(parts[0]) && (parts[2] == "gw" || parts[2] == "rtr") {
		return diag.NewError(diag.Quote(text)+" is reserved for router ports",
			"choose an ID that is not of the form VPC/TIER/gw or VPC/TIER/rtr")
	}
	if len(parts) == 3 && parts[1] == ResolverLinkName {
		return diag.NewError(diag.Quote(text)+" is reserved for a VPC's resolver",
			"choose an ID that is not of the form VPC/"+ResolverLinkName+"/NAME")
	}
	if len(parts) == 2 && strings.HasPrefix(parts[0], "external.") && parts[1] == "localnet" {
		return diag.NewError(diag.Quote(text)+" is reserved for an external network",
			"choose an ID that is not of the form external.NAME/localnet")
	}
	if len(parts) == 3 && strings.HasPrefix(parts[1], "vip.") {
		return diag.NewError(diag.Quote(text)+" is reserved for a virtual IP", "choose an ID that is not of the form VPC/vip.NAME/ADDRESS")
	}

	return checkPortNameNotReserved(text)
}

// checkPortNameNotReserved rejects names that OVN uses itself: "cr-" starts a
// chassis-redirect port, "_MC_" a multicast group, and "none" is the output port
// for unknown destinations (ovn-northd(8)).
func checkPortNameNotReserved(name string) error {
	if name == "none" || strings.HasPrefix(name, "cr-") || strings.HasPrefix(name, "_MC_") {
		return diag.NewError("port name "+diag.Quote(name)+" is reserved by OVN",
			`choose a name that is not "none" and does not start with "cr-" or "_MC_"`)
	}
	return nil
}

// IndexExtraSources selects the attachments of a VPC that have allowedAddresses or lack port security.
// The value is part of the stored format.
const IndexExtraSources Index = "allowedAddresses"

func (s *AttachmentSpec) refs(r *Resource) []Ref {
	refs := []Ref{{To: r.siblingID(KindTier, s.Tier), Field: "spec.tier"}}

	// These references only list the attachment in an index, so that a reader can find such attachments without
	// listing all others.
	if len(s.AllowedAddresses) > 0 || !s.HasPortSecurity() {
		refs = append(refs, Ref{To: VPCID(r.Metadata.VPC), Field: "metadata.vpc", Index: IndexExtraSources})
	}
	if s.HasResolvConf() {
		refs = append(refs, Ref{To: VPCID(r.Metadata.VPC), Field: "metadata.vpc", Index: indexResolvConfs})
	}
	if len(s.SecurityGroups) > 0 {
		refs = append(refs, Ref{To: r.siblingID(KindTier, s.Tier), Field: "spec.tier", Index: IndexMembers, Optional: true})
	}

	return append(refs, r.refsTo(KindSecurityGroup, "spec.securityGroups", s.SecurityGroups)...)
}

// ConfiguresHost implements HostConfigurer: an internal plug adds host routes.
func (s *AttachmentSpec) ConfiguresHost() bool { return s.Plug != nil && s.Plug.Type == PlugInternal }

func (s *AttachmentSpec) validateRelations(v *Validator, r *Resource) {
	v.checkChassis(fieldRef{r, "spec.chassis"}, s.Chassis)
	v.checkChassis(fieldRef{r, "spec.migratingTo"}, s.MigratingTo)
	s.validatePluggedInterfaceID(v, r)
	s.warnAboutKeptSuspension(v, r)

	if !isValid(r, "spec.tier") {
		return
	}

	tier := v.view.Get(r.siblingID(KindTier, s.Tier))
	if tier != nil && len(s.SecurityGroups) > 0 {
		validateMemberTier(v, r, tier)
	}
	if isValid(tier, "spec.dhcp") {
		v.checkHostnameFits(r, s, tier)
		v.checkSLAACAddress(r, s, tier)
	}

	if !isValid(tier, "spec.cidrs") {
		return
	}
	s.validateFamilies(v, r, tier)
	s.validateAllowedAfterRollback(v, r, tier)
	for i, addr := range s.Addresses {
		if at := (fieldRef{r, fieldpath.Index("spec.addresses", i)}); isValid(r, at.field) {
			validateAddress(v, at, addr, tier)
		}
	}
}

// AttachmentStatus is the status of an Attachment.
type AttachmentStatus struct {
	Addresses           []netip.Addr    `json:"addresses" doc:"Assigned IP addresses."`
	PrefixLengths       []int           `json:"prefixLengths,omitempty" doc:"Prefix length of the subnet of each address, in the order of addresses."`
	GatewayAddresses    []netip.Addr    `json:"gatewayAddresses,omitempty" doc:"Router address in the subnet of each address, in the order of addresses."`
	MTU                 int             `json:"mtu,omitempty" doc:"MTU for the guest's interface, in bytes: that of the VPC."`
	MAC                 MAC             `json:"mac" doc:"Assigned MAC address."`
	InterfaceID         string          `json:"interfaceID" doc:"Value to set as external_ids:iface-id on the Open vSwitch interface."`
	State               AttachmentState `json:"state" doc:"up, plugged (the agent's tap), migrating or degraded (its chassis loses some traffic) if the port is up. Otherwise down, unresponsive (its chassis), disabled or unknown."`
	Up                  *bool           `json:"up,omitempty" doc:"Whether a chassis has bound the port, is not unresponsive and is not known to forward nothing. It does not show that the guest runs: a tap stays bound while its VM is off. Absent until ovn-northd has processed the port."`
	Chassis             string          `json:"chassis,omitempty" doc:"Chassis that has bound the port, if the southbound database is available."`
	ChassisUnresponsive bool            `json:"chassisUnresponsive,omitempty" doc:"True if the port's chassis has stopped applying changes. The guest may or may not pass traffic."`
	ChassisUnverified   bool            `json:"chassisUnverified,omitempty" doc:"True if no recent probe shows that the port's chassis is alive. up is then the last state that the chassis reported."`
	Reason              string          `json:"reason,omitempty" doc:"Why the attachment loses traffic, or why that is unknown."`
	PlugError           string          `json:"plugError,omitempty" doc:"Why the agent cannot plug the attachment, or that the agent does not answer. Absent in lists, watch events and the responses to writes."`
}

func (s *AttachmentSpec) status(r *Resource, v View, port OVNState) any {
	// OVN does not reset the state of a port whose chassis has failed or was deleted. It also reports a port as
	// down after its guest has migrated, although the port passes traffic.
	isUnbound := port.Up != nil && port.HasBinding && port.Chassis == ""
	if port.Unresponsive || isUnbound || port.Fault == FaultTotal {
		port.Up = new(false)
	} else if port.HasMigrated && s.IsEnabled() {
		port.Up = new(true)
	}

	status := &AttachmentStatus{
		Addresses:           s.Addresses,
		MAC:                 s.MAC,
		InterfaceID:         s.InterfaceID,
		State:               s.stateOf(port),
		Up:                  port.Up,
		Chassis:             port.Chassis,
		ChassisUnresponsive: port.Unresponsive,
		ChassisUnverified:   port.Unverified,
		Reason:              s.downReason(port),
		PlugError:           port.PlugError,
	}

	// The VPC or the tier is missing if its record is corrupt.
	if vpc := v.Get(VPCID(r.Metadata.VPC)); vpc != nil {
		status.MTU = vpc.Spec.(*VPCSpec).MTU
	}
	if tier := v.Get(r.siblingID(KindTier, s.Tier)); tier != nil {
		status.PrefixLengths, status.GatewayAddresses = tier.Spec.(*TierSpec).describeSubnets(s.Addresses)
	}
	return status
}

func (s *AttachmentSpec) stateOf(port OVNState) AttachmentState {
	switch {
	case !s.IsEnabled():
		return AttachmentDisabled
	case port.Missing:
		return AttachmentDown
	case port.Unresponsive:
		return AttachmentUnresponsive
	case port.Up == nil:
		return AttachmentUnknown
	case !*port.Up:
		return AttachmentDown
	case port.Fault == FaultPartial:
		return AttachmentDegraded
	case port.Unverified:
		return AttachmentUnknown
	case s.MigratingTo != "":
		return AttachmentMigrating
	case s.Plug != nil && s.Plug.Type == PlugTap:
		return AttachmentPlugged
	}
	return AttachmentUp
}

// downReason returns AttachmentStatus.Reason. It is empty for a port that is up and has no known problem.
func (s *AttachmentSpec) downReason(port OVNState) string {
	awaitsBinding := port.SouthboundKnown && !port.HasBinding
	switch {
	case port.Missing:
		return "logical switch port is missing: run ovn-vpc drift --repair"
	case s.Suspended:
		return "an operator has suspended the attachment (spec.suspended is true)"
	case !s.IsEnabled():
		return "attachment is disabled (spec.enabled is false)"
	case port.Reason != "":
		return port.Reason
	case port.Up != nil && *port.Up:
		return ""
	case port.Up == nil || awaitsBinding:
		return "ovn-northd has not processed the port yet"
	case port.SouthboundKnown && s.Chassis != "" && port.RequestedChassis == "":
		return fmt.Sprintf("requested chassis %q is not registered with OVN", s.Chassis)
	case port.Chassis != "":
		return fmt.Sprintf("chassis %q has claimed the port and is still installing flows", port.Chassis)
	case s.Chassis != "":
		return fmt.Sprintf("chassis %q has no interface with external_ids:iface-id=%s", s.Chassis, s.InterfaceID)
	}
	return "no hypervisor has an interface with external_ids:iface-id=" + s.InterfaceID
}
