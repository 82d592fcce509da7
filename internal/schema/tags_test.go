package schema

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// visitSpecFields calls visit for each field in the spec of each kind, with a path such as "Tier.cidrs".
func visitSpecFields(t *testing.T, visit func(path string, field, parent Field)) {
	var walk func(path string, parent Field)
	walk = func(path string, parent Field) {
		for _, field := range parent.Fields {
			visit(path+"."+field.Name, field, parent)
			walk(path+"."+field.Name, field)
		}
	}
	for _, kind := range model.Kinds() {
		spec, err := Describe(kind).Lookup("spec")
		require.NoError(t, err)
		walk(string(kind), spec)
	}
}

func TestComputedTagsAreConsistent(t *testing.T) {
	visitSpecFields(t, func(path string, field, parent Field) {
		if field.Computed == "" {
			assert.Empty(t, field.DependsOn, "%s is not computed", path)
			assert.NotContains(t, field.Description, "Default: allocated", path)
			assert.NotContains(t, field.Description, "Set automatically", path)
			return
		}
		assert.Contains(t, []Computation{Derived, Allocated, Resolved}, field.Computed, path)
		assert.False(t, field.Required, path)
		for _, name := range field.DependsOn {
			isSibling := slices.ContainsFunc(parent.Fields, func(f Field) bool { return f.Name == name })
			assert.True(t, isSibling && name != field.Name, "%s depends on %q, which is no other field of its object", path, name)
		}
	})
}

func TestImmutableTagsMatchDescriptions(t *testing.T) {
	visitSpecFields(t, func(path string, field, _ Field) {
		assert.Equal(t, strings.Contains(strings.ToLower(field.Description), "immutable."), field.Immutable, path)
	})
}

// An apply must close what a patch has opened. Add a field here only if it cannot let a packet pass.
func TestOnlyPlacementLimitsAndProtectionAreKept(t *testing.T) {
	var kept []string
	visitSpecFields(t, func(path string, field, _ Field) {
		if field.Kept == "" {
			return
		}
		kept = append(kept, path)
		assert.Contains(t, []model.Keeping{model.KeptAlways, model.KeptUnlessOwned}, field.Kept, path)
		assert.Contains(t, field.Description, "An apply that omits the field keeps", path)

		if other := field.tag.Get("keptWhile"); other != "" {
			kind, _, _ := strings.Cut(path, ".")
			names := model.Kind(kind).KeptFields()
			assert.Contains(t, names[:slices.Index(names, field.Name)], other, "%s must follow the field that it depends on", path)
		}
	})
	assert.ElementsMatch(t, []string{"VPC.offering", "VPC.logConnections", "VPC.deletionProtection", "Gateway.chassis",
		"Attachment.interfaceID", "Attachment.chassis", "Attachment.migratingTo", "Attachment.bandwidth", "Attachment.plug",
		"Attachment.suspended"}, kept)
}

func TestValidationRejectsChangesOfImmutableFields(t *testing.T) {
	specs := map[string]struct{ before, after string }{
		"Gateway.network": {"{network: a}", "{network: b}"},
		"Gateway.type":    {"{network: a, type: public}", "{network: a, type: private}"},
		"Peering.peer":    {"{peer: a}", "{peer: b}"},
	}
	visitSpecFields(t, func(path string, field, _ Field) {
		change, hasCase := specs[path]
		require.Equal(t, hasCase, field.Immutable, "%s: the test needs a case for each immutable field, and for no other", path)
		if !hasCase {
			return
		}
		kind, name, _ := strings.Cut(path, ".")
		load := func(spec string) []*model.Resource {
			documents := "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}\n---\n" +
				fmt.Sprintf("{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: x, vpc: shop}, spec: %s}", kind, spec)
			set, _ := manifest.Load(manifest.Input{Name: path, Data: []byte(documents)}) // the references lead nowhere
			require.Len(t, set.Resources, 2)
			return set.Resources
		}
		stored := model.NewGraph(load(change.before)...)
		problems := model.Validate(load(change.after), stored.Get, func(string) bool { return false })
		assert.True(t, slices.ContainsFunc(problems, func(d diag.Diagnostic) bool {
			return d.Code == diag.CodeImmutable && d.Field == "spec."+name
		}), "%s: %s", path, problems)
	})
}

// A tool creates the nested resources together with their VPC, so before any separate resource in it.
func TestNestedKindsDoNotReferToSeparateKinds(t *testing.T) {
	paths, err := filepath.Glob("../../examples/*/*.yaml")
	require.NoError(t, err)
	inputs, problems := manifest.ReadPaths(paths, nil)
	require.Empty(t, problems)

	hasExample := map[model.Kind]bool{}
	for _, input := range inputs {
		set, _ := manifest.Load(input)
		for _, r := range set.Resources {
			hasExample[r.Kind] = true
			if !isNested(r.Kind) {
				continue
			}
			for _, ref := range r.Refs() {
				assert.True(t, ref.To.Kind.Global() || isNested(ref.To.Kind), "%s refers to %s", r.ID(), ref.To)
			}
		}
	}
	for _, kind := range model.Kinds() {
		assert.True(t, hasExample[kind], "no example has a %s", kind)
	}
}

func isNested(kind model.Kind) bool {
	info, _ := kind.Info()
	return info.Nesting == model.Nested
}
