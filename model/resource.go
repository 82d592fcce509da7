// Package model defines the resource kinds: their fields, defaults, references,
// unique values, validation and status. It knows nothing of OVN's tables.
package model

import (
	"cmp"
	"slices"
	"strings"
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

// Nameable reports whether the names in the ID are syntactically valid.
func (id ID) Nameable() bool {
	return dnsLabel(id.Name) == nil && (id.VPC == "" || dnsLabel(id.VPC) == nil)
}

// Scope returns the VPC that the resource is or belongs to, or "" for a Shared kind.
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
	Name        string            `json:"name" doc:"DNS label (RFC 1123): 1 to 63 lower-case letters, digits and hyphens"`
	VPC         string            `json:"vpc,omitempty" doc:"the VPC the resource belongs to; not for VPC and VPCOffering"`
	Description string            `json:"description,omitempty" doc:"one line of at most 255 characters"`
	Labels      map[string]string `json:"labels,omitempty" doc:"free keys and values, in the syntax of Kubernetes labels"`
	Annotations map[string]string `json:"annotations,omitempty" doc:"data for other tools: keys like those of labels, any text as values, at most 16 KiB in total"`
}

// Resource is one document, with defaults filled in. A resource that is part of
// a Graph is shared and must not be modified.
type Resource struct {
	Kind     Kind
	Metadata Metadata
	// Spec is a pointer to the kind's spec type, such as *TierSpec.
	Spec Spec
	// Manager created the resource (apply --manager). It is not part of the document.
	Manager string
	// Request identifies the request that created the resource: an idempotency
	// key, a space and a digest of the body. It is optional and never changes.
	Request string
	// Source is the position in the input. It is nil for a stored resource.
	Source *Source
}

// Spec is the behaviour that every kind implements. The optional parts are
// claimer, detacher, inliner, dependencyFilter, allocating, statusReporter and HostConfigurer.
type Spec interface {
	defaulter
	// complete derives fields from others and sorts lists. It is idempotent.
	complete(r *Resource)
	// check validates the resource by itself.
	check(c *checker)
	// refs returns the references to resources other than the resource's VPC.
	refs(r *Resource) []Ref
	// validate checks the resource against others. Missing references and
	// duplicate claims are reported without it.
	validate(v *Validator, r *Resource)
}

// defaulter sets the defaults of fields before a document is decoded over them.
type defaulter interface{ setDefaults() }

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

// AsInput returns a copy of the resource on which a Validator reports errors.
func (r *Resource) AsInput() *Resource {
	input := *r
	if input.Source == nil {
		input.Source = &Source{}
	}
	return &input
}

// Check validates the resource by itself. Load has checked the resources it returns.
func (r *Resource) Check() Diagnostics {
	c := &checker{resource: r}
	c.metadata()
	r.Spec.check(c)
	return c.found
}

// Sort sorts resources by ID, in place, and returns them.
func Sort(resources []*Resource) []*Resource {
	slices.SortFunc(resources, func(a, b *Resource) int { return CompareIDs(a.ID(), b.ID()) })
	return resources
}

// ByVPC groups resources by scope and preserves their order.
func ByVPC(resources []*Resource) map[string][]*Resource {
	groups := map[string][]*Resource{}
	for _, r := range resources {
		groups[r.Scope()] = append(groups[r.Scope()], r)
	}
	return groups
}

// PortState is what OVN reports about a resource's logical switch port.
type PortState struct {
	Missing bool  // the northbound database has no such port
	Up      *bool // nil until ovn-northd has processed the port

	// The remaining fields are valid only if SouthboundKnown is set.
	SouthboundKnown  bool
	HasBinding       bool
	Chassis          string // has claimed the port
	RequestedChassis string // empty unless the requested chassis is registered
}

// statusReporter is a Spec whose kind has a status.
type statusReporter interface {
	status(r *Resource, v View, port PortState) any
}

// Status returns a value of the type of KindInfo.NewStatus, or nil.
// Kinds without a port ignore the port state.
func (r *Resource) Status(v View, port PortState) any {
	if spec, ok := r.Spec.(statusReporter); ok {
		return spec.status(r, v, port)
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
