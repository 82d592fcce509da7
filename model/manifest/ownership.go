package manifest

import (
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// decodeManagers decodes metadata.managers, which the documents of an export have. metadata may be nil.
func (d *decoder) decodeManagers(metadata *yaml.Node, r *model.Resource) {
	if metadata == nil {
		return
	}

	var managers *model.Managers
	d.decodeInto(lookupKey(metadata, "managers"), "metadata.managers", &managers)
	managers.CopyTo(r)
}

// listExplicit returns the value for model.Source.Explicit. spec may be nil.
func listExplicit(kind model.Kind, spec *yaml.Node) (names []string) {
	for _, name := range kind.KeptFields() {
		if spec != nil && lookupKey(spec, name) != nil {
			names = append(names, name)
		}
	}
	return names
}
