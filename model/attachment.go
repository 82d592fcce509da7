package model

import (
	"fmt"
	"net/netip"
	"strings"
)

// AttachmentSpec is the spec of an Attachment. Addresses and MAC may be empty
// as written; the engine fills them in before they are stored.
type AttachmentSpec struct {
	Tier             string           `json:"tier" doc:"the tier of the interface; can't be changed"`
	Addresses        []netip.Addr     `json:"addresses,omitempty" doc:"fixed addresses inside the tier; default one allocated for each address family of the tier"`
	IPFamilies       []IPFamily       `json:"ipFamilies,omitempty" doc:"IPv4, IPv6 or both; a listed family without a fixed address gets an allocated one; default the families of addresses, or else of the tier"`
	MAC              MAC              `json:"mac,omitempty" doc:"Ethernet address, unique in the tier; default derived from the address"`
	InterfaceID      string           `json:"interfaceID" doc:"external_ids:iface-id of the interface on the hypervisor, unique; default <vpc>/<name>"`
	Chassis          string           `json:"chassis,omitempty" doc:"the hypervisor that may bind the interface; default any"`
	MigratingTo      string           `json:"migratingTo,omitempty" doc:"live migration: a second chassis that may bind the interface"`
	PortSecurity     bool             `json:"portSecurity" doc:"true (default): the guest sends from its own addresses only; false: it may use any MAC and address"`
	AllowedAddresses []AllowedAddress `json:"allowedAddresses,omitempty" doc:"further addresses or prefixes the guest may use; write MAC ADDRESS to allow a second MAC, fe80::/64 for RFC 7217 link-local addresses"`
	Hostname         string           `json:"hostname,omitempty" doc:"host name that DHCP tells the guest"`
	Enabled          bool             `json:"enabled" doc:"true (default); false: the interface passes nothing"`
	// Plug is nil where no agent is asked for the interface.
	Plug *PlugSpec `json:"plug,omitempty" doc:"asks the agent of the chassis to make the interface; default: somebody else plugs it by its ID"`
}

func (s *AttachmentSpec) setDefaults() {
	s.PortSecurity = true
	s.Enabled = true
}

func (s *AttachmentSpec) complete(r *Resource) {
	if s.InterfaceID == "" {
		s.InterfaceID = r.Metadata.VPC + "/" + r.Metadata.Name
	}
	s.Plug = normalPlug(s.Plug)
}

func (s *AttachmentSpec) check(c *checker) {
	c.required("spec.tier", s.Tier, dnsLabel)
	c.checkSize("spec.addresses", len(s.Addresses), MaxAddresses, "addresses")
	c.checkSize("spec.allowedAddresses", len(s.AllowedAddresses), MaxAllowedAddresses, "entries")
	for i, addr := range s.Addresses {
		if !addr.IsValid() {
			continue
		}
		if use := specialUse(netip.PrefixFrom(addr, addr.BitLen())); use != "" {
			c.fault(index("spec.addresses", i), fmt.Sprintf("%s lies in %s", addr, use), "give an address of the tier")
		}
	}
	twice(c, "spec.addresses", s.Addresses)
	twice(c, "spec.allowedAddresses", s.AllowedAddresses)
	checkGuestMAC(c, "spec.mac", s.MAC)
	s.checkAllowedMACs(c)
	s.checkIPFamilies(c)
	c.optional("spec.interfaceID", s.InterfaceID, interfaceID)
	c.optional("spec.chassis", s.Chassis, chassisName)
	c.optional("spec.migratingTo", s.MigratingTo, chassisName)
	c.optional("spec.hostname", s.Hostname, dnsName)
	switch {
	case s.MigratingTo != "" && s.Chassis == "":
		c.fault("spec.migratingTo", "needs spec.chassis, where the guest comes from", "name that chassis")
	case s.MigratingTo != "" && s.MigratingTo == s.Chassis:
		c.fault("spec.migratingTo", quote(s.MigratingTo)+" is where the guest is already", "name another chassis, or remove it")
	}
	if s.Plug != nil {
		s.Plug.check(c, s.Chassis)
	}
	if !s.PortSecurity && len(s.AllowedAddresses) > 0 {
		c.warn("spec.allowedAddresses", "has no effect: with portSecurity false every address is allowed", "remove it")
	}
}

func checkGuestMAC(c *checker, field string, mac MAC) {
	if mac == "" {
		return
	}
	hw := mac.bytes()
	switch {
	case hw[0]&1 != 0:
		c.fault(field, string(mac)+" is a multicast address", "make the first byte even")
	case mac == "00:00:00:00:00:00":
		c.fault(field, "an interface can't have address zero", "give a unicast address, or omit the MAC")
	case RouterMAC(mac):
		c.fault(field, string(mac)+" lies in the routers' range 0e:58:00:00:00:00/ff:fe:00:00:00:00", "choose another, or omit the MAC")
	}
}

// RouterMAC tells whether a MAC lies in the range of router ports,
// 0e:58:00:00:00:00/ff:fe:00:00:00:00. ACLs know by it what crosses a tier's
// boundary, so attachments can't have one.
func RouterMAC(mac MAC) bool {
	hw := mac.bytes()
	return hw[0] == 0x0e && hw[1]&0xfe == 0x58
}

// interfaceID refuses besides the syntax the names of router ports.
func interfaceID(text string) *fault {
	if f := token(text, "an interface ID"); f != nil {
		return f
	}
	parts := strings.Split(text, "/")
	if len(parts) == 3 && isLabel(parts[0]) && isLabel(parts[1]) && (parts[2] == "gw" || parts[2] == "rtr") {
		return &fault{quote(text) + " is the form of a router port's name", "choose another"}
	}
	return rejectReservedPortName(text)
}

// IndexAllowedAddresses selects the attachments of a VPC that have allowedAddresses.
const IndexAllowedAddresses Index = "allowedAddresses"

func (s *AttachmentSpec) refs(r *Resource) []Ref {
	refs := []Ref{{To: r.sibling(KindTier, s.Tier), Field: "spec.tier"}}
	if len(s.AllowedAddresses) > 0 {
		refs = append(refs, Ref{To: VPCID(r.Metadata.VPC), Field: "metadata.vpc", Index: IndexAllowedAddresses})
	}
	return refs
}

// ConfiguresHost implements HostConfigurer: an internal plug adds host routes.
func (s *AttachmentSpec) ConfiguresHost() bool { return s.Plug != nil && s.Plug.Type == PlugInternal }

func (s *AttachmentSpec) validate(v *Validator, r *Resource) {
	v.checkChassis(fieldRef{r, "spec.chassis"}, s.Chassis)
	if at := (fieldRef{r, "spec.migratingTo"}); s.MigratingTo != "" {
		v.checkChassis(at, s.MigratingTo)
		v.requireSchema(at, 6, 3, "live migration needs OVN 22.09 or newer", "upgrade OVN, or change spec.chassis")
	}
	if !isValid(r, "spec.tier") {
		return
	}
	if old := v.Previous(r.ID()); old != nil && old.Spec.(*AttachmentSpec).Tier != s.Tier {
		v.reject(fieldRef{r, "spec.tier"}, CodeImmutable, "can't be changed: the attachment is in tier "+old.Spec.(*AttachmentSpec).Tier,
			"to move it, delete it and create it again")
		return
	}
	tier := v.view.Get(r.sibling(KindTier, s.Tier))
	if isValid(tier, "spec.dhcp") {
		if s.Plug != nil && s.Plug.Configure == PlugDHCP && !tier.Spec.(*TierSpec).DHCP.Enabled {
			v.rejectEither(
				fieldRef{r, "spec.plug.configure"}, "", fmt.Sprintf("%s serves no DHCP", tier.ID()),
				fieldRef{tier, "spec.dhcp.enabled"}, CodeInUse, fmt.Sprintf("%s is configured by DHCP", r.ID()),
				"set spec.dhcp.enabled of the tier to true, or spec.plug.configure of the attachment to static")
		}
		v.checkHostnameFits(r, s, tier)
		v.checkSLAACAddress(r, s, tier)
	}
	if !isValid(tier, "spec.cidrs") {
		return
	}
	s.validateFamilies(v, r, tier)
	for i, addr := range s.Addresses {
		if at := (fieldRef{r, index("spec.addresses", i)}); isValid(r, at.field) {
			validateAddress(v, at, addr, tier)
		}
	}
}

// AttachmentStatus is the status of an Attachment.
type AttachmentStatus struct {
	Addresses   []netip.Addr `json:"addresses"`
	MAC         MAC          `json:"mac"`
	InterfaceID string       `json:"interfaceID"`
	// Up reports whether a hypervisor has bound the port. It is nil until ovn-northd has processed the port.
	Up *bool `json:"up,omitempty"`
	// Chassis is that hypervisor, if the southbound database is available.
	Chassis string `json:"chassis,omitempty"`
	// Reason explains why the attachment passes no traffic.
	Reason string `json:"reason,omitempty"`
}

func (s *AttachmentSpec) status(_ *Resource, _ View, port PortState) any {
	return &AttachmentStatus{Addresses: s.Addresses, MAC: s.MAC, InterfaceID: s.InterfaceID,
		Up: port.Up, Chassis: port.Chassis, Reason: s.downReason(port)}
}

func (s *AttachmentSpec) downReason(port PortState) string {
	switch {
	case port.Missing:
		return "its logical switch port is missing: run ovn-vpc drift --repair"
	case !s.Enabled:
		return "it is disabled (spec.enabled)"
	case port.Up != nil && *port.Up:
		return ""
	case port.Up == nil || port.SouthboundKnown && !port.HasBinding:
		return "ovn-northd has not processed it yet"
	case port.SouthboundKnown && s.Chassis != "" && port.RequestedChassis == "":
		return fmt.Sprintf("the chassis %q that it asks for is not registered with OVN", s.Chassis)
	case port.Chassis != "":
		return fmt.Sprintf("the chassis %q has it, and has not finished its flows", port.Chassis)
	case s.Chassis != "":
		return fmt.Sprintf("the chassis %q has no interface with external_ids:iface-id=%s", s.Chassis, s.InterfaceID)
	}
	return "no hypervisor has an interface with external_ids:iface-id=" + s.InterfaceID
}
