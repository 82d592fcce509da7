package model

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// APIVersion is the only version of the document format.
const APIVersion = "ovn-vpc/v1"

// ID identifies a resource within an installation. VPC is empty for global kinds.
type ID struct {
	Kind Kind
	VPC  string
	Name string
}

// VPCID returns the ID of the named VPC.
func VPCID(name string) ID { return ID{Kind: KindVPC, Name: name} }

// String returns the form used in messages: "Tier shop/web", "VPC shop".
func (id ID) String() string {
	switch {
	case id.Name == "":
		return string(id.Kind)
	case id.VPC == "":
		return string(id.Kind) + " " + id.Name
	}
	return string(id.Kind) + " " + id.VPC + "/" + id.Name
}

// ParseID parses the result of ID.String. It returns false for an unknown kind.
func ParseID(text string) (ID, bool) {
	kind, path, ok := strings.Cut(text, " ")
	if _, known := Kind(kind).Info(); !known || !ok {
		return ID{}, false
	}
	if vpc, name, scoped := strings.Cut(path, "/"); scoped {
		return ID{Kind: Kind(kind), VPC: vpc, Name: name}, true
	}
	return ID{Kind: Kind(kind), Name: path}, true
}

// HasValidNames reports whether the names in the ID are syntactically valid.
func (id ID) HasValidNames() bool {
	return syntax.DNSLabel(id.Name) == nil && (id.VPC == "" || syntax.DNSLabel(id.VPC) == nil)
}

// A scope is the name of a VPC, or SharedScope. The empty string has a second meaning where a
// query takes an optional VPC, so each meaning has its own name.
const (
	// SharedScope is the scope of the Shared resources, such as external networks, which are in no VPC.
	SharedScope = ""
	// AllVPCs takes the place of a VPC's name in a query that is not restricted to one VPC.
	AllVPCs = ""
)

// Scope returns the VPC that the resource is or belongs to, or SharedScope for a Shared kind.
func (id ID) Scope() string {
	if id.Kind == KindVPC {
		return id.Name
	}
	return id.VPC
}

// CompareIDs orders IDs by kind, VPC and name.
func CompareIDs(a, b ID) int {
	if a.Kind != b.Kind {
		return cmp.Compare(a.Kind.rank(), b.Kind.rank())
	}
	return cmp.Or(strings.Compare(a.VPC, b.VPC), strings.Compare(a.Name, b.Name))
}

// Metadata holds the fields that all kinds share.
type Metadata struct {
	Name        string            `json:"name" pattern:"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$" doc:"Name of the resource. Must be a DNS label: 1 to 63 lowercase letters, digits and hyphens."`
	VPC         string            `json:"vpc,omitempty" pattern:"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$" doc:"VPC that the resource belongs to. Required, except for VPC, VPCOffering and ExternalNetwork, which must omit it."`
	Description string            `json:"description,omitempty" doc:"Free-form description: one line of at most 255 characters."`
	Labels      map[string]string `json:"labels,omitempty" doc:"Up to 64 key-value pairs for selecting resources, in Kubernetes label syntax."`
	Annotations map[string]string `json:"annotations,omitempty" doc:"Arbitrary strings for other tools, with keys in label syntax. At most 16 KiB in total."`
}

// Resource is one document, with defaults filled in. A resource that is part of
// a Graph is shared and must not be modified.
type Resource struct {
	Kind     Kind
	Metadata Metadata
	// Spec is a pointer to the kind's spec type, such as *TierSpec.
	Spec Spec

	// Manager names the tool or team that created the resource (apply --manager). It never changes.
	Manager string
	// Ownership says whose files list the resource. Every stored resource has it. Input has it and
	// Manager only if it comes from an export, because no other document contains them.
	Ownership *Ownership
	// Request identifies the request that created the resource: an idempotency
	// key, a space and a digest of the body. It is optional and never changes.
	Request string
	// CreationTime tells the resource from earlier ones with its ID. The planner sets it, and Equal, exports and
	// the history ignore it. It is zero for input, and for a built-in resource.
	CreationTime time.Time
	// State is what the system has decided about the resource. It is not in the document.
	State State

	// Source is the position in the input. It is nil for a stored resource.
	Source *Source
}

// Spec is the kind-specific part of a resource. Its methods are the hooks that every kind has. "Hooks" in the
// package comment says who calls each of them.
//
// A kind may also implement the optional interfaces claimer, refResolver, detacher, dependencyFilter,
// indirectDependency, allocatable, statusReporter, routeProvider, frontendProvider, externalPortOwner,
// disrupter, stateKeeper and HostConfigurer.
// They are found by type assertion, so a method with a wrong name or signature would be ignored.
// Each kind therefore declares its own, as in "var _ claimer = (*RouteSpec)(nil)".
//
// A field that a Go literal omits means the same as a field that a document omits. A field whose
// default is not zero is therefore not encoded if it is zero, and is a pointer if zero is valid.
type Spec interface {
	// setDefaults sets the default values, before a document is decoded over them.
	setDefaults()
	// normalize fills in derived fields and gives equivalent specs the same form. It is idempotent.
	normalize(r *Resource)
	// checkFields validates the resource without regard to other resources.
	checkFields(c *checker)
	// refs returns the references to resources other than the resource's VPC.
	refs(r *Resource) []Ref
	// validateRelations checks the resource against others. It need not report missing references
	// or duplicate claims, because the Validator does that for every kind.
	validateRelations(v *Validator, r *Resource)
}

// HostConfigurer is a Spec that may change the network configuration of a hypervisor.
type HostConfigurer interface{ ConfiguresHost() bool }

// Placeholder returns a resource without a spec, for diagnostics about an ID.
func Placeholder(id ID) *Resource {
	return &Resource{Kind: id.Kind, Metadata: Metadata{Name: id.Name, VPC: id.VPC}}
}

// ID returns the resource's identity.
func (r *Resource) ID() ID { return ID{Kind: r.Kind, VPC: r.Metadata.VPC, Name: r.Metadata.Name} }

// Scope returns r.ID().Scope().
func (r *Resource) Scope() string { return r.ID().Scope() }

// WithSpec returns a copy of the resource that has another spec.
func (r *Resource) WithSpec(spec Spec) *Resource {
	changed := *r
	changed.Spec = spec
	return &changed
}

// AsInput returns a copy of the resource that a Validator treats as input, and so reports errors on.
func (r *Resource) AsInput() *Resource {
	input := *r
	if input.Source == nil {
		input.Source = &Source{}
	}
	return &input
}

// Sort sorts resources by ID, in place, and returns them.
func Sort(resources []*Resource) []*Resource {
	slices.SortFunc(resources, func(a, b *Resource) int { return CompareIDs(a.ID(), b.ID()) })
	return resources
}

// SortUnique is like Sort, but keeps only one resource for each ID.
func SortUnique(resources []*Resource) []*Resource {
	return slices.CompactFunc(Sort(resources), func(a, b *Resource) bool { return a.ID() == b.ID() })
}

// ByVPC groups resources by scope and preserves their order.
func ByVPC(resources []*Resource) map[string][]*Resource {
	groups := map[string][]*Resource{}
	for _, r := range resources {
		groups[r.Scope()] = append(groups[r.Scope()], r)
	}
	return groups
}

// OVNState is the state of a resource in OVN. Package health derives all fields but Missing and Up.
type OVNState struct {
	Missing bool  // the northbound database has no such port
	Up      *bool // nil until ovn-northd has processed the port

	// The fields of this group are valid only if SouthboundKnown is set.
	SouthboundKnown  bool
	HasBinding       bool
	Chassis          string // the chassis that has claimed the port
	RequestedChassis string // empty unless the requested chassis is registered
	VirtualParent    string // the port that holds a virtual port's address
	// HasMigrated is set if Chassis is the destination of a migration, and the source has released
	// the port. OVN then reports the port as down, although it passes traffic.
	HasMigrated bool
	// Unresponsive is set if Chassis, or RequestedChassis for an unbound port, does not apply changes.
	Unresponsive bool
	// Unverified is set if the liveness of Chassis is unknown.
	Unverified bool
	// Fault is the worst fault that the agents report for Chassis.
	Fault FaultExtent

	// Reason explains Unresponsive, Fault or Unverified. For a gateway or floating IP, it explains any failure.
	Reason   string
	Gateway  GatewayHealth
	Uplinks  []UplinkStatus  // of an external network
	Backends []BackendStatus // of a load balancer
	// PlugError says why the agent cannot create an attachment's interface, or that the agent does not answer.
	PlugError string
	// These list the chassis on which a VPC's resolver is impaired: no agent has announced its DNS service,
	// the agent does not answer, or none of the upstream servers answers.
	ChassisWithoutAgent, ChassisWithSilentAgent, ChassisWithoutUpstream []string
}

// statusReporter is a Spec whose kind has a status.
type statusReporter interface {
	status(r *Resource, v View, state OVNState) any
}

// Status returns a value of the type of KindInfo.NewStatus, or nil.
func (r *Resource) Status(v View, state OVNState) any {
	if spec, ok := r.Spec.(statusReporter); ok {
		return spec.status(r, v, state)
	}
	return nil
}

func namesOf(resources []*Resource) []string {
	names := []string{}
	for _, r := range resources {
		names = append(names, r.Metadata.Name)
	}
	return names
}
