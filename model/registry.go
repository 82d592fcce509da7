package model

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Kind is the type of a resource, as written in a document.
type Kind string

// The resource kinds.
const (
	KindVPC         Kind = "VPC"
	KindVPCOffering Kind = "VPCOffering"
	KindTier        Kind = "Tier"
	KindACL         Kind = "ACL"
	KindAttachment  Kind = "Attachment"
	KindRoute       Kind = "Route"
	KindExpectation Kind = "Expectation"

	KindExternalNetwork Kind = "ExternalNetwork"
	KindGateway         Kind = "Gateway"
	KindFloatingIP      Kind = "FloatingIP"
	KindPortForward     Kind = "PortForward"
	KindLoadBalancer    Kind = "LoadBalancer"

	KindAddressGroup  Kind = "AddressGroup"
	KindSecurityGroup Kind = "SecurityGroup"
	KindVirtualIP     Kind = "VirtualIP"
	KindPeering       Kind = "Peering"
)

// registry lists the kinds in the order in which resources are sorted, exported and allocated.
var registry = sync.OnceValue(func() []KindInfo {
	return []KindInfo{
		{Kind: KindVPCOffering, Plural: "vpcofferings", Path: "offerings", NamePrefix: "o", Aliases: []string{"offering", "offerings"},
			Global: true, Lifecycle: Shared, Strict: true, NewSpec: newSpec[VPCOfferingSpec], NewStatus: newStatus[OfferingStatus],
			Doc: "A set of capabilities and quotas that VPCs can refer to."},
		{Kind: KindExternalNetwork, Plural: "externalnetworks", Path: "externalnetworks", NamePrefix: "n", Aliases: []string{"extnet", "extnets"},
			Global: true, Lifecycle: Shared, Strict: true, NewSpec: newSpec[ExternalNetworkSpec], NewStatus: newStatus[ExternalNetworkStatus],
			Doc: "A physical network outside OVN, which gateways connect VPCs to."},
		{Kind: KindVPC, Plural: "vpcs", Path: "vpcs", NamePrefix: "v",
			Global: true, Lifecycle: Versioned, NewSpec: newSpec[VPCSpec], NewStatus: newStatus[VPCStatus],
			Doc: "An isolated network with its own address space and router."},
		{Kind: KindAddressGroup, Plural: "addressgroups", Path: "addressgroups", NamePrefix: "ag", Aliases: []string{"ag", "ags"},
			maxPerVPC: MaxAddressGroups, Lifecycle: Versioned, AffectsTraffic: true, Strict: true,
			NewSpec: newSpec[AddressGroupSpec], NewStatus: newStatus[AddressGroupStatus],
			Nesting: Nested,
			Doc:     "A named set of prefixes for the rules of ACLs and security groups."},
		{Kind: KindACL, Plural: "acls", Path: "acls", NamePrefix: "l", maxPerVPC: MaxACLs,
			Lifecycle: Versioned, AffectsTraffic: true, Strict: true, NewSpec: newSpec[ACLSpec], NewStatus: newStatus[ACLStatus],
			Nesting: Nested,
			Doc:     "An ordered list of rules that filters the traffic entering and leaving a tier."},
		{Kind: KindTier, Plural: "tiers", Path: "tiers", NamePrefix: "t", Aliases: []string{"subnet", "subnets"}, maxPerVPC: MaxTiers,
			Lifecycle: Versioned, AffectsTraffic: true, NewSpec: newSpec[TierSpec], NewStatus: newStatus[TierStatus],
			Nesting: Nested,
			Doc:     "A subnet of a VPC, with a gateway address, DHCP and an ACL."},
		{Kind: KindSecurityGroup, Plural: "securitygroups", Path: "securitygroups", NamePrefix: "sg", Aliases: []string{"sg", "sgs"},
			maxPerVPC: MaxSecurityGroups, Lifecycle: Versioned, AffectsTraffic: true, Strict: true,
			NewSpec: newSpec[SecurityGroupSpec], NewStatus: newStatus[SecurityGroupStatus],
			Nesting: Nested,
			Doc:     "A set of rules that allow traffic to and from the attachments in the group."},
		{Kind: KindAttachment, Plural: "attachments", Path: "attachments", NamePrefix: "a", Aliases: []string{"port", "ports", "nic", "nics"},
			Lifecycle: Runtime, AffectsTraffic: true, NewSpec: newSpec[AttachmentSpec], NewStatus: newStatus[AttachmentStatus],
			Doc: "A port in a tier, for the network interface of a VM or container."},
		{Kind: KindVirtualIP, Plural: "virtualips", Path: "virtualips", NamePrefix: "vip", Aliases: []string{"vip", "vips"},
			maxPerVPC: MaxVirtualIPs, Lifecycle: Versioned, AffectsTraffic: true, Strict: true,
			NewSpec: newSpec[VirtualIPSpec], NewStatus: newStatus[VirtualIPStatus],
			Doc: "An address that can move between attachments, for example with VRRP."},
		{Kind: KindRoute, Plural: "routes", Path: "routes", NamePrefix: "r", maxPerVPC: MaxRoutes,
			Lifecycle: Versioned, AffectsTraffic: true, Strict: true, NewSpec: newSpec[RouteSpec],
			Doc: "A static route in the router of a VPC."},
		{Kind: KindPeering, Plural: "peerings", Path: "peerings", NamePrefix: "peer",
			maxPerVPC: MaxPeerings, Lifecycle: Versioned, AffectsTraffic: true, Exposes: true, Strict: true,
			NewSpec: newSpec[PeeringSpec], NewStatus: newStatus[PeeringStatus],
			Nesting: Nested,
			Doc:     "One side of a connection between two VPCs."},
		{Kind: KindGateway, Plural: "gateways", Path: "gateways", NamePrefix: "g", Aliases: []string{"gw", "gws"},
			maxPerVPC: MaxGateways, Lifecycle: Versioned, AffectsTraffic: true, Exposes: true, Strict: true,
			NewSpec: newSpec[GatewaySpec], NewStatus: newStatus[GatewayStatus],
			Nesting: Nested,
			Doc:     "A connection from a VPC to an external network."},
		{Kind: KindFloatingIP, Plural: "floatingips", Path: "floatingips", NamePrefix: "f", Aliases: []string{"fip", "fips", "eip", "eips"},
			Lifecycle: Runtime, AffectsTraffic: true, Exposes: true, Strict: true,
			NewSpec: newSpec[FloatingIPSpec], NewStatus: newStatus[FloatingIPStatus],
			Doc: "A public IPv4 address that is translated to one attachment or virtual IP."},
		{Kind: KindPortForward, Plural: "portforwards", Path: "portforwards", NamePrefix: "p", Aliases: []string{"pf", "pfs"},
			maxPerVPC: MaxPortForwards, Lifecycle: Versioned, AffectsTraffic: true, Exposes: true, Strict: true,
			NewSpec: newSpec[PortForwardSpec], NewStatus: newStatus[PortForwardStatus],
			Doc: "A translation of ports on a public address to ports of an attachment."},
		{Kind: KindLoadBalancer, Plural: "loadbalancers", Path: "loadbalancers", NamePrefix: "b", Aliases: []string{"lb", "lbs"},
			maxPerVPC: MaxLoadBalancers, Lifecycle: Versioned, AffectsTraffic: true, Exposes: true, Strict: true,
			NewSpec: newSpec[LoadBalancerSpec], NewStatus: newStatus[LoadBalancerStatus],
			Doc: "An address whose TCP or UDP connections are distributed across attachments."},
		{Kind: KindExpectation, Plural: "expectations", Path: "expectations", NamePrefix: "e", maxPerVPC: MaxExpectations,
			Lifecycle: Versioned, Strict: true, NewSpec: newSpec[ExpectationSpec],
			Nesting: NestedOrSeparate,
			Doc:     "Traffic that must be allowed or denied. Changes that violate it are rejected."},
	}
})

// Limits are the quotas of an offering. A nil limit means unlimited.
type Limits struct {
	VPCs           *int `json:"vpcs,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of VPCs that use the offering. Default: no quota."`
	Tiers          *int `json:"tiers,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of tiers per VPC. Default: no quota."`
	Attachments    *int `json:"attachments,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of attachments per VPC. Default: no quota."`
	Routes         *int `json:"routes,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of routes per VPC. Default: no quota."`
	Gateways       *int `json:"gateways,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of gateways per VPC. Default: no quota."`
	FloatingIPs    *int `json:"floatingIPs,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of floating IPs per VPC. Default: no quota."`
	PortForwards   *int `json:"portForwards,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of port forwards per VPC. Default: no quota."`
	LoadBalancers  *int `json:"loadBalancers,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of load balancers per VPC. Default: no quota."`
	SecurityGroups *int `json:"securityGroups,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of security groups per VPC. Default: no quota."`
	AddressGroups  *int `json:"addressGroups,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of address groups per VPC. Default: no quota."`
	VirtualIPs     *int `json:"virtualIPs,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of virtual IPs per VPC. Default: no quota."`
	Peerings       *int `json:"peerings,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of peerings per VPC. Default: no quota."`
	LogRate        *int `json:"logRate,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of packets per second that a VPC may log on each hypervisor. Logging denied packets counts as 100, and logging allowed packets as another 100, so 0 forbids logging. Default: no quota."`
	Expectations   *int `json:"expectations,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of expectations per VPC. Default: no quota."`
	ACLs           *int `json:"acls,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of ACLs per VPC, excluding the built-in ones. Default: no quota."`
	ACLRules       *int `json:"aclRules,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of ACL rules per VPC. A rule counts once per prefix in its cidrs, tiers and addressGroups, and more if it has many ports. Default: no quota."`

	SecurityGroupRules   *int `json:"securityGroupRules,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of security group rules per VPC. A rule counts as for aclRules, and once per remote security group. Default: no quota."`
	AddressGroupPrefixes *int `json:"addressGroupPrefixes,omitempty" minimum:"0" absent:"no quota" doc:"Maximum number of prefixes in all address groups of a VPC, whether or not a rule uses them. Default: no quota."`
}

// byKind returns the limits on the number of resources. Each is named like its kind's plural.
func (l Limits) byKind() map[Kind]*int {
	return map[Kind]*int{KindVPC: l.VPCs, KindTier: l.Tiers, KindAttachment: l.Attachments, KindRoute: l.Routes,
		KindGateway: l.Gateways, KindFloatingIP: l.FloatingIPs, KindPortForward: l.PortForwards, KindLoadBalancer: l.LoadBalancers,
		KindSecurityGroup: l.SecurityGroups, KindAddressGroup: l.AddressGroups, KindVirtualIP: l.VirtualIPs, KindPeering: l.Peerings,
		KindACL: l.ACLs, KindExpectation: l.Expectations}
}

// Lifecycle determines how changes to a kind are ordered and recorded.
type Lifecycle int

const (
	// Versioned resources form the structure of a VPC. Their changes are
	// serialized, enter the VPC's history and can be rolled back.
	Versioned Lifecycle = iota + 1
	// Runtime resources are numerous and short-lived. They have no history.
	Runtime
	// Shared resources belong to no VPC and have no history.
	Shared
)

// Nesting says how a tool that changes one object at a time, such as OpenTofu, must group a kind.
type Nesting int

const (
	// Separate resources can be changed one at a time. They are in no VPC, or are or name attachments.
	Separate Nesting = iota
	// Nested resources refer to each other, also in cycles, so they must change together with their VPC.
	Nested
	// NestedOrSeparate resources are separate if they depend on a Separate resource.
	NestedOrSeparate
)

// KindInfo is the registry's entry for a kind.
type KindInfo struct {
	Kind Kind
	Doc  string // describes the kind in a sentence or two

	Plural     string   // lowercase, as in "get tiers"
	Aliases    []string // other words that the command line accepts
	Path       string   // the REST collection
	NamePrefix string   // starts the names that the server generates

	Global    bool // resources have no metadata.vpc
	Lifecycle Lifecycle
	Nesting   Nesting
	// AffectsTraffic is set if analysis must model the kind to give correct answers.
	AffectsTraffic bool
	// Exposes is set if the kind can let traffic into a VPC from an external network or from another VPC.
	Exposes bool

	// NewSpec returns a spec with the kind's defaults.
	NewSpec func() Spec
	// NewStatus returns a pointer to an empty status. It is nil if the kind has none.
	NewStatus func() any

	// Strict is set for kinds whose documents reject null in every field of the spec, and keep an
	// empty list distinct from an absent one. A Restriction rejects empty values in any kind.
	Strict bool

	// maxPerVPC limits the number of resources even without an offering. 0 means no limit.
	maxPerVPC int
}

// newSpec returns a *T with its defaults. The parameter P only states that *T implements Spec.
func newSpec[T any, P interface {
	*T
	Spec
}]() Spec {
	spec := P(new(T))
	spec.setDefaults()
	return spec
}

func newStatus[T any]() any { return new(T) }

// Kinds returns all kinds in sort order.
func Kinds() []Kind {
	var kinds []Kind
	for _, info := range registry() {
		kinds = append(kinds, info.Kind)
	}
	return kinds
}

// rank returns the kind's position in the registry, or -1.
func (k Kind) rank() int {
	kinds := registry()
	for i := range kinds {
		if kinds[i].Kind == k {
			return i
		}
	}
	return -1
}

// Info returns the kind's registry entry, or false for an unknown kind.
func (k Kind) Info() (KindInfo, bool) {
	if i := k.rank(); i >= 0 {
		return registry()[i], true
	}
	return KindInfo{}, false
}

// Plural returns the kind's lowercase plural.
func (k Kind) Plural() string {
	info, _ := k.Info()
	return info.Plural
}

// kindWord matches a word of a kind's name that is not an acronym.
var kindWord = regexp.MustCompile(`[A-Z][a-z]+`)

// Noun returns the kind's name for use in a sentence, such as "tier", "ACL" or "floating IP".
// Appending "s" gives its plural.
func (k Kind) Noun() string {
	spaced := kindWord.ReplaceAllStringFunc(string(k), func(word string) string { return " " + strings.ToLower(word) + " " })
	return strings.Join(strings.Fields(spaced), " ")
}

// Global reports whether the kind's resources have no metadata.vpc.
func (k Kind) Global() bool {
	info, _ := k.Info()
	return info.Global
}

// Lifecycle returns the kind's lifecycle, or 0 for an unknown kind.
func (k Kind) Lifecycle() Lifecycle {
	info, _ := k.Info()
	return info.Lifecycle
}

// ParseKind parses a kind as typed on a command line: singular or plural, in any case, with or
// without hyphens.
func ParseKind(word string) (Kind, bool) {
	word = strings.ReplaceAll(strings.ToLower(word), "-", "")
	for _, info := range registry() {
		if word == strings.ToLower(string(info.Kind)) || word == info.Plural || slices.Contains(info.Aliases, word) {
			return info.Kind, true
		}
	}
	return "", false
}

// NewSpec returns a spec with the kind's defaults, or nil for an unknown kind.
func NewSpec(kind Kind) Spec {
	if info, ok := kind.Info(); ok {
		return info.NewSpec()
	}
	return nil
}
