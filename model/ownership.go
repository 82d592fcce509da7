package model

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

const (
	// ManagerPattern matches the name of a manager.
	ManagerPattern = `^[A-Za-z0-9][A-Za-z0-9._/@:-]{0,62}$`
	// CLIManager is the default manager of the command line.
	CLIManager = "cli"
	// CreateManager is the default manager of "ovn-vpc create".
	CreateManager = "cli-create"
	// ServerManager is the default manager of the REST API.
	ServerManager = "server"

	// MaxManagers limits the managers whose files list one resource.
	MaxManagers = 16
	// maxFieldOwners leaves room for every manager to set every kept field of a kind.
	maxFieldOwners = 5 * MaxManagers
)

// IsDefaultManager reports whether a manager is one that a caller gets without choosing a name. Such a manager
// can stand for the files of many people. All other managers are called named managers.
func IsDefaultManager(name string) bool {
	return name == CLIManager || name == CreateManager || name == ServerManager
}

// Ownership records what the files of each manager have said about a resource, like managedFields in Kubernetes.
// An apply needs it to tell what a file has dropped from what the file never had. Suppose that an attachment
// moves from the team "net" to the team "app":
//
//	COMMAND                                ListedBy   Fields
//	net applies it, with a chassis         net        chassis: net
//	an operator patches its plug           net        chassis: net
//	app applies it with --prune            app, net   chassis: app, chassis: net
//	net drops it, and applies with --prune app        chassis: app
//	app drops the chassis                  app        none; the chassis is reset, and the plug stays
//	app drops it, and applies with --prune the attachment is deleted
//
// Both lists are sorted. A Shared resource has an empty Ownership, because no prune deletes it.
type Ownership struct {
	// ListedBy has the managers whose files list the resource.
	ListedBy []string `json:"listedBy,omitempty"`
	// Fields has the KeptUnlessOwned fields whose present values come from files.
	Fields []FieldOwner `json:"fields,omitempty"`
	// IsTentative is set if an apply of a default manager has created the resource, and no prune has listed it since.
	// The prune of a named manager then replaces the default manager. Suppose that Alice applies a new file by
	// hand before she commits it. If "cli" kept listing the resources, her pipeline could never delete them.
	IsTentative bool `json:"tentative,omitempty"`
}

// FieldOwner says that the files of a manager have set a field.
type FieldOwner struct {
	Name    string `json:"name" doc:"Name of a field of the spec, such as chassis. Required."`
	Manager string `json:"manager" doc:"Manager whose files have set the field. Required."`
}

// Equal reports whether two ownerships are the same. Either may be nil.
func (o *Ownership) Equal(other *Ownership) bool {
	if o == nil || other == nil {
		return o == other
	}
	return slices.Equal(o.ListedBy, other.ListedBy) && slices.Equal(o.Fields, other.Fields) && o.IsTentative == other.IsTentative
}

// withOwnership returns a copy of r with a normalized copy of o. Nobody owns a field that has its default value.
func (r *Resource) withOwnership(o Ownership) *Resource {
	owned := *r
	owned.Ownership = &Ownership{}
	if r.Kind.Lifecycle() == Shared {
		return &owned
	}

	var fields []FieldOwner
	for _, f := range keptFields()[r.Kind] {
		if f.keeping == KeptUnlessOwned && !f.hasDefault(r) {
			fields = append(fields, o.listOwners(f)...)
		}
	}
	slices.SortFunc(fields, func(a, b FieldOwner) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Manager, b.Manager))
	})

	owned.Ownership.Fields = slices.Compact(fields)
	owned.Ownership.ListedBy = slices.Compact(slices.Sorted(slices.Values(o.ListedBy)))
	owned.Ownership.IsTentative = o.IsTentative && slices.ContainsFunc(o.ListedBy, IsDefaultManager)
	return &owned
}

// ownership returns a copy of r.Ownership that the caller may modify. It is empty if that is nil.
func (r *Resource) ownership() Ownership {
	if r.Ownership == nil {
		return Ownership{}
	}
	o := *r.Ownership
	o.ListedBy = slices.Clone(o.ListedBy)
	o.Fields = slices.Clone(o.Fields)
	return o
}

func (o Ownership) listOwners(f keptField) (owners []FieldOwner) {
	for _, owner := range o.Fields {
		if owner.Name == f.name {
			owners = append(owners, owner)
		}
	}
	return owners
}

// IsListedBy reports whether the files of a manager list the resource.
func (r *Resource) IsListedBy(manager string) bool {
	return r.Ownership != nil && slices.Contains(r.Ownership.ListedBy, manager)
}

// HasOtherNamedManager reports whether a named manager other than the given one lists the resource.
func (r *Resource) HasOtherNamedManager(manager string) bool {
	return slices.ContainsFunc(r.ownership().ListedBy, func(name string) bool { return name != manager && !IsDefaultManager(name) })
}

// DescribeValuesNotSetBy returns those of the KeptFieldsInUse that the files of a manager have not set,
// each with its value in JSON, such as `chassis: "hv1"`.
func (r *Resource) DescribeValuesNotSetBy(manager string) (values []string) {
	for _, f := range keptFields()[r.Kind] {
		if !f.hasDefault(r) && !slices.Contains(r.ownership().Fields, FieldOwner{f.name, manager}) {
			value, _ := json.Marshal(f.valueIn(r.Spec).Interface()) // every spec can be encoded
			values = append(values, f.name+": "+string(value))
		}
	}
	return values
}

// WithoutManager returns a copy of the resource that the files of a manager no longer list.
func (r *Resource) WithoutManager(manager string) *Resource {
	o := r.ownership()
	o.ListedBy = slices.DeleteFunc(o.ListedBy, func(name string) bool { return name == manager })
	o.Fields = slices.DeleteFunc(o.Fields, func(owner FieldOwner) bool { return owner.Manager == manager })
	return r.withOwnership(o)
}

// Restore returns the resource to store if r, from a revision or an export, replaces old, which may be nil.
// A new resource gets the whole ownership of r. An existing one stays listed by the managers that list it now,
// and only the fields whose values change get their owners from r.
func (r *Resource) Restore(old *Resource) *Resource {
	if old == nil {
		return r.withOwnership(r.ownership())
	}

	o := old.ownership()
	o.Fields = nil
	for _, f := range keptFields()[r.Kind] {
		origin := r
		if f.isEqual(r, old) {
			origin = old
		}
		o.Fields = append(o.Fields, origin.ownership().listOwners(f)...)
	}
	return r.withOwnership(o)
}

// Overwrite returns the resource to store if a write without files, such as a patch, replaces old, which
// may be nil. No manager lists a new resource, or owns a field whose value changes.
func (r *Resource) Overwrite(old *Resource) *Resource {
	return r.withOwnership(Ownership{}).Restore(old)
}

// Apply returns the resource to store if a manager applies the input r. old is nil for a new resource. With adopt, the
// manager lists an existing resource too, and owns all fields that r sets, even those that already had their values.
func (r *Resource) Apply(old *Resource, manager string, adopt bool) *Resource {
	if adopt && old != nil && !IsDefaultManager(manager) {
		old = old.withoutTentativeManagers()
	}

	merged := r.keepOmittedIf(old, func(f keptField) bool {
		isOnlyOwner := slices.Equal(old.ownership().listOwners(f), []FieldOwner{{f.name, manager}})
		return !isOnlyOwner
	})
	o := merged.Restore(old).ownership()

	// The document of an export says by itself who has created the resource and has set its fields.
	isExported := r.Ownership != nil
	if adopt || old == nil && !isExported {
		o.ListedBy = append(o.ListedBy, manager)
		o.IsTentative = !adopt && IsDefaultManager(manager)
	}

	for _, f := range keptFields()[r.Kind] {
		owner := FieldOwner{f.name, manager}
		setsValue := !isExported && (old == nil || !f.isEqual(merged, old))
		switch {
		case f.isOmitted(r):
			o.Fields = slices.DeleteFunc(o.Fields, func(other FieldOwner) bool { return other == owner })
		case adopt || setsValue:
			o.Fields = append(o.Fields, owner)
		}
	}
	return merged.withOwnership(o)
}

// withoutTentativeManagers returns r without the default managers that list it, if Ownership.IsTentative is set.
func (r *Resource) withoutTentativeManagers() *Resource {
	o := r.ownership()
	for _, name := range o.ListedBy {
		if o.IsTentative && IsDefaultManager(name) {
			r = r.WithoutManager(name)
		}
	}
	return r
}

// Marshal returns the stored form of an ownership, which may be nil. It is never empty.
func (o *Ownership) Marshal() string {
	data, _ := json.Marshal(cmp.Or(o, &Ownership{})) // it holds only strings
	return string(data)
}

// ParseOwnership parses the result of Ownership.Marshal for a stored resource, whose Manager and Request must be set.
//
// Storage format 3 had no ownership, so the text is empty. A prune then deleted what its manager had created, so the
// files of the creator count as listing the resource. In doubt, nothing is lost: no manager lists what "ovn-vpc create",
// a POST or a PUT may have created, and none owns a field, because an operator may have set it.
func ParseOwnership(r *Resource, text string) (*Ownership, error) {
	mayHaveNoFile := r.Manager == CreateManager || r.Manager == ServerManager || r.Request != ""

	var o Ownership
	switch {
	case text != "":
		if err := json.Unmarshal([]byte(text), &o); err != nil {
			return nil, errors.New("its managers are invalid")
		}
	case !mayHaveNoFile:
		o.ListedBy = []string{r.Manager}
	}
	return r.withOwnership(o).Ownership, nil
}

// CheckManagerLimit returns an error if too many managers list the resource or own its fields.
func (r *Resource) CheckManagerLimit() diag.Diagnostics {
	if r.Ownership == nil || len(r.Ownership.ListedBy) <= MaxManagers && len(r.Ownership.Fields) <= maxFieldOwners {
		return nil
	}
	return diag.Diagnostics{r.FieldError("", fmt.Sprintf("is in the files of too many managers; the limit is %d", MaxManagers),
		"use the same --manager for every apply of the same files").WithCode(diag.CodeLimit)}
}

var managerRegexp = regexp.MustCompile(ManagerPattern)

func checkManagerName(text string) error {
	if !managerRegexp.MatchString(text) {
		return diag.NewError("invalid manager "+diag.Quote(text), "use up to 63 letters, digits and ._/@:-, starting with a letter or digit")
	}
	return nil
}

// checkOwnership checks metadata.managers of an exported document.
func (c *checker) checkOwnership() {
	r := c.resource
	if r.Ownership == nil {
		return
	}

	c.checkOptional("metadata.managers.creator", r.Manager, checkManagerName)
	c.checkNames("metadata.managers.listedBy", r.Ownership.ListedBy, MaxManagers, checkManagerName)

	const fields = "metadata.managers.fields"
	c.checkSize(fields, len(r.Ownership.Fields), maxFieldOwners, "entries")
	for i, owner := range r.Ownership.Fields {
		if !slices.Contains(r.Kind.KeptFields(), owner.Name) {
			c.reject(fieldpath.Index(fields, i)+".name", "no manager can own the field "+diag.Quote(owner.Name), "remove the entry")
		}
		c.checkRequired(fieldpath.Index(fields, i)+".manager", owner.Manager, checkManagerName)
	}
}
