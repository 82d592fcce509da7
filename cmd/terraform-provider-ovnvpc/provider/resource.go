package provider

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	resourceschema "github.com/hashicorp/terraform-plugin-framework/resource/schema"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The attributes of a resource that are not those of its objectType.
const (
	nameKey    = "name"
	vpcKey     = "vpc"
	idKey      = "id"
	versionKey = "version"
	// managerKey is a visible attribute, because Delete needs it. OpenTofu's private state would
	// not do: OpenTofu does not pass it when it deletes a tainted resource.
	managerKey = "manager"
)

// kindResource is the resource type for one kind, such as ovnvpc_attachment. This file has its schema,
// validation and import; read.go, plan.go and write.go have the other operations. It is safe for concurrent use.
type kindResource struct {
	session *session
	// root is the type of the resource itself. members has the nested kinds, and is empty unless that is a VPC.
	root    objectType
	members []objectType
	schema  attribute
}

var (
	_ resource.ResourceWithValidateConfig = (*kindResource)(nil)
	_ resource.ResourceWithModifyPlan     = (*kindResource)(nil)
	_ resource.ResourceWithImportState    = (*kindResource)(nil)
)

func newKindResource(s *session, kind model.Kind) *kindResource {
	r := &kindResource{session: s, root: newObjectType(kind)}
	attributes := slices.Concat(listIdentityAttributes(kind), r.root.listAttributes(), []attribute{
		newOutput(idKey, "The same as `name`, but not known until the resource exists. Use it to refer to a resource that may be replaced.",
			shapeString),
		newOutput(managerKey, "Who has created the resource. A resource with the same name but another manager is not part of this state.",
			shapeString),
		newOutput(versionKey, "An opaque value that changes with the stored resource.", shapeString),
	})

	// A VPC also has a map of blocks for each kind of member.
	for _, nested := range model.Kinds() {
		if kind != model.KindVPC || nestingOf(nested) == model.Separate {
			continue
		}
		member := newObjectType(nested)
		r.members = append(r.members, member)
		attributes = append(attributes, attribute{
			Field: schema.Field{Name: mapKeyOf(nested), Description: docOf(nested) + " The label of the block is its name."},
			shape: shapeMap,
			item:  new(newObjectAttribute(member.listAttributes())),
		})
	}

	r.schema = newObjectAttribute(attributes)
	return r
}

// listIdentityAttributes returns the attributes name and, unless the kind is global, vpc.
func listIdentityAttributes(kind model.Kind) []attribute {
	attributes := []attribute{newAttribute(lookupField(kind, "metadata", nameKey))}
	if !kind.Global() {
		attributes = append(attributes, newVPCInput())
	}
	return attributes
}

func newVPCInput() attribute {
	return attribute{Field: schema.Field{Name: vpcKey, Description: "Name of the VPC.", Required: true}}
}

// mapKeyOf returns the key in a VPC's values for a nested kind, such as "security_groups".
func mapKeyOf(kind model.Kind) string { return toSnakeCase(string(kind)) + "s" }

func typeNameOf(kind model.Kind) string { return typeName + "_" + toSnakeCase(string(kind)) }

func docOf(kind model.Kind) string {
	info, _ := kind.Info()
	return info.Doc
}

// Metadata implements resource.Resource.
func (r *kindResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = typeNameOf(r.root.kind)
}

// Schema implements resource.Resource.
func (r *kindResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = resourceschema.Schema{Description: docOf(r.root.kind), Attributes: toResourceSchema(r.schema.children)}
}

// identify returns the ID of a resource. A name that is not known is empty.
func identify(kind model.Kind, v values) model.ID {
	name, _ := v[nameKey].(string)
	vpc, _ := v[vpcKey].(string)
	return model.ID{Kind: kind, VPC: vpc, Name: name}
}

// object is a resource or one of its members, in a configuration, a plan or a state.
type object struct {
	objectType
	id model.ID
	// values is shared with the enclosing values.
	values values
}

// listObjects returns the resource itself, followed by its members in a stable order.
func (r *kindResource) listObjects(v values) []object {
	root := identify(r.root.kind, v)
	objects := []object{{r.root, root, v}}
	for _, member := range r.members {
		byName, _ := v[mapKeyOf(member.kind)].(values)
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			memberValues, _ := byName[name].(values)
			objects = append(objects, object{member, model.ID{Kind: member.kind, VPC: root.Name, Name: name}, memberValues})
		}
	}
	return objects
}

// findMember returns nil if a VPC's values have no such member.
func findMember(v values, id model.ID) values {
	byName, _ := v[mapKeyOf(id.Kind)].(values)
	member, _ := byName[id.Name].(values)
	return member
}

// listMissing returns the members of a that b lacks.
func (r *kindResource) listMissing(a, b values) (ids []model.ID) {
	for _, member := range r.listObjects(a)[1:] {
		if findMember(b, member.id) == nil {
			ids = append(ids, member.id)
		}
	}
	return ids
}

// loadSet returns the resources of a configuration that has no unknown values, or of the plan for such a configuration.
func (r *kindResource) loadSet(v values) (*model.Set, diag.Diagnostics) {
	set := &model.Set{}
	var problems diag.Diagnostics
	for _, o := range r.listObjects(v) {
		loaded, found := o.load(o.id, o.values)
		problems = append(problems, found...)
		if loaded != nil {
			set.Add(loaded)
		}
	}
	return set, problems
}

// ValidateConfig implements resource.ResourceWithValidateConfig. It needs no server. OpenTofu calls it
// again when more values are known.
func (r *kindResource) ValidateConfig(_ context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	config := r.schema.decodeObject(req.Config.Raw)
	for _, o := range r.listObjects(config)[1:] {
		if o.id.Name == unknownLabel {
			resp.Diagnostics.AddError("The label of a dynamic "+toSnakeCase(string(o.kind))+" block is not known", unknownLabelFix)
			return
		}
	}
	if config == nil || hasUnknown(config) {
		return
	}

	set, problems := r.loadSet(config)
	if len(r.members) > 0 && !problems.HasErrors() {
		problems = validateMembers(set)
	}
	r.report(&resp.Diagnostics, config, problems.Errors())
}

// validateMembers checks the resources of a VPC against each other.
func validateMembers(set *model.Set) diag.Diagnostics {
	graph := model.NewGraph(set.Resources...)
	var problems diag.Diagnostics
	for _, member := range set.Resources {
		if ref, ok := findSeparateRef(graph, member); ok {
			problems = append(problems, member.FieldError(ref.Field, fmt.Sprintf("%q is not a tier of the VPC", ref.To.Name),
				"if it is an "+ref.To.Kind.Noun()+", use the resource "+typeNameOf(member.Kind)+", which can be created after it"))
		}
	}
	if len(problems) > 0 {
		return problems
	}

	// There is no server to ask. The VPC is complete in the set, but offerings and external networks are not in it.
	isComplete := func(scope string) bool { return scope != model.SharedScope }
	return model.ValidateOffline(set.Resources, isComplete)
}

// findSeparateRef returns a reference of a member to a resource in its VPC that cannot be a member.
// For example, an expectation may name "web", which means an attachment unless a tier has that name (ShadowedBy).
func findSeparateRef(graph *model.Graph, member *model.Resource) (model.Ref, bool) {
	for _, ref := range member.Refs() {
		if !ref.To.Kind.Global() && nestingOf(ref.To.Kind) == model.Separate && graph.Get(ref.ShadowedBy) == nil {
			return ref, true
		}
	}
	return model.Ref{}, false
}

// ImportState implements resource.ResourceWithImportState. Read completes the state.
func (r *kindResource) ImportState(_ context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	state := values{nameKey: req.ID}
	format := "NAME"
	if !r.root.kind.Global() {
		state[vpcKey], state[nameKey], _ = strings.Cut(req.ID, "/")
		format = "VPC/NAME"
	}

	if id := identify(r.root.kind, state); !id.HasValidNames() || state[vpcKey] == "" {
		resp.Diagnostics.AddError("Invalid import ID", fmt.Sprintf("%q must have the form %s.", req.ID, format))
		return
	}
	resp.State.Raw = r.schema.encode(resp.State.Raw.Type(), state)
}

// formatImportID returns the ID that ImportState expects for a resource.
func formatImportID(id model.ID) string {
	if id.Kind.Global() {
		return id.Name
	}
	return id.VPC + "/" + id.Name
}

// computeVersion returns the attribute version for a state.
func (r *kindResource) computeVersion(state values, stored *model.Graph) string {
	hash := sha256.New()
	for _, o := range r.listObjects(state) {
		if current := stored.Get(o.id); current != nil {
			hash.Write([]byte(model.Version(current)))
		}
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}
