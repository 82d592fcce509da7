package provider

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// An operator may set some fields that a configuration omits, such as the chassis of an attachment (model.KeptUnlessOwned).
// A plan must keep those values, but reset one that the user has removed from the configuration. So the state has to
// say which values came from the configuration:
//
//   - An attribute that is not computed, or a block, stays null in the state unless it is configured.
//   - A computed attribute, such as interface_id, always has the stored value. The private state lists the configured ones.
//
// No plan resets the attribute suspended (model.KeptAlways), so it does not matter where its value came from.

// configuredKey holds the names of the configured attributes in the private state, as JSON.
const configuredKey = "configured"

// privateState is the part of a request or a response that holds the private state.
type privateState interface {
	GetKey(ctx context.Context, key string) ([]byte, tfdiag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) tfdiag.Diagnostics
}

// isLeftToOthers reports whether the state must hide the stored value of an attribute. prior is nil for an import.
func (a attribute) isLeftToOthers(prior values) bool {
	return a.Kept == model.KeptUnlessOwned && !a.isComputed && prior != nil && prior[a.Name] == nil
}

// listKeptComputed returns the attributes for which the private state says whether they are configured.
func (t objectType) listKeptComputed() (names []string) {
	for _, a := range t.spec.children {
		if a.Kept == model.KeptUnlessOwned && a.isComputed {
			names = append(names, a.Name)
		}
	}
	return names
}

// readConfigured returns those of listKeptComputed whose values came from the configuration. An import, or
// the state of an older provider, does not say. All values then count as configured.
func (t objectType) readConfigured(ctx context.Context, private privateState) (names []string) {
	data, _ := private.GetKey(ctx, configuredKey) // the key is valid
	if json.Unmarshal(data, &names) != nil {
		return t.listKeptComputed()
	}
	return names
}

func writeConfigured(ctx context.Context, private privateState, names []string) tfdiag.Diagnostics {
	data, _ := json.Marshal(names) // strings can be encoded
	return private.SetKey(ctx, configuredKey, data)
}

// refreshConfigured forgets the attributes that someone else has changed, or that have their defaults.
func (t objectType) refreshConfigured(ctx context.Context, private privateState, prior values, stored *model.Resource) tfdiag.Diagnostics {
	current := t.flatten(stored)
	names := slices.DeleteFunc(t.readConfigured(ctx, private), func(name string) bool {
		isChanged := prior != nil && !isEqual(prior[name], current[name])
		return isChanged || !slices.Contains(stored.KeptFieldsInUse(), name)
	})
	return writeConfigured(ctx, private, names)
}

// planConfigured notes which attributes a configuration sets. It returns those that keep their
// values, because neither this configuration nor the previous one sets them, or because no omission resets them.
func (t objectType) planConfigured(ctx context.Context, private privateState, config values) (kept []string, problems tfdiag.Diagnostics) {
	previous := t.readConfigured(ctx, private)
	var configured []string
	for _, name := range t.listKeptComputed() {
		if config[name] != nil {
			configured = append(configured, name)
		} else if !slices.Contains(previous, name) {
			kept = append(kept, name)
		}
	}

	for _, a := range t.spec.children {
		hasConstantDefault := a.isComputed && a.Computed == ""
		if a.Kept == model.KeptAlways && hasConstantDefault && config[a.Name] == nil {
			kept = append(kept, a.Name)
		}
	}
	return kept, writeConfigured(ctx, private, configured)
}

// withPriorValues returns a configuration that repeats some attributes of the state, as ignore_changes would.
func withPriorValues(config, prior values, names []string) values {
	config = maps.Clone(config)
	for _, name := range names {
		setValue(config, name, prior[name])
	}
	return config
}

// loadUpdate is like loadSet, but makes the resource reset the kept attributes that the plan removes. prior may be nil.
// For a VPC's members, see resetMembers.
func (r *kindResource) loadUpdate(planned, prior values) (*model.Set, diag.Diagnostics) {
	set, problems := r.loadSet(planned)
	if problems.HasErrors() {
		return set, problems
	}

	source := set.Resources[0].Source
	source.Explicit = append(source.Explicit, r.root.listRemovedKept(planned, prior)...)

	// The plan repeats "suspended = false" of the state. A retry must not take that for an order to lift a newer suspension.
	if isEqual(planned[suspendedKey], prior[suspendedKey]) {
		source.Explicit = slices.DeleteFunc(source.Explicit, func(name string) bool { return name == suspendedKey })
	}
	return set, problems
}

// listRemovedKept returns the kept attributes that a plan removes. prior may be nil.
func (t objectType) listRemovedKept(planned, prior values) []string {
	return slices.DeleteFunc(t.kind.KeptFields(), func(name string) bool { return prior[name] == nil || planned[name] != nil })
}

// listResetMembers returns the members from which a plan removes a kept attribute, such as the chassis of a gateway.
func (r *kindResource) listResetMembers(planned, prior values) (ids []model.ID) {
	for _, o := range r.listObjects(planned)[1:] {
		if len(o.listRemovedKept(o.values, findMember(prior, o.id))) > 0 {
			ids = append(ids, o.id)
		}
	}
	return ids
}

// resetMembers overwrites those of listResetMembers that still have a kept value. The apply of the VPC resets only
// the values that its own manager has set, and its documents have no way to say "none" for a list.
func resetMembers(ctx context.Context, c *client.Client, set *model.Set, ids []model.ID) error {
	for _, id := range ids {
		current, err := readObject(ctx, c, id)
		if err != nil {
			return err
		}
		if len(current.Resource.KeptFieldsInUse()) == 0 {
			continue
		}

		if _, err := c.Replace(ctx, set.Get(id), model.Version(current.Resource), api.WaitNone); err != nil {
			return err
		}
	}
	return nil
}
