package acceptance_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// export returns all stored resources.
func (i *installation) export() map[model.ID]*model.Resource {
	i.t.Helper()
	stored := map[model.ID]*model.Resource{}
	if text := i.cli("", "export"); text != "" {
		set, problems := manifest.Load(manifest.Input{Data: []byte(text)})
		require.Empty(i.t, problems.Errors())
		for _, r := range set.Resources {
			stored[r.ID()] = r
		}
	}
	return stored
}

// shopID returns the ID of a resource in the VPC that most tests use.
func shopID(kind model.Kind, name string) model.ID {
	return model.ID{Kind: kind, VPC: "shop", Name: name}
}

// readSpec returns the stored spec of a resource in the VPC shop.
func readSpec[T model.Spec](i *installation, kind model.Kind, name string) T {
	i.t.Helper()
	stored := i.export()
	require.Contains(i.t, stored, shopID(kind, name))
	return stored[shopID(kind, name)].Spec.(T)
}

// edit replaces text in a configuration. The arguments are pairs of old and new text. Each old text must occur.
func edit(t *testing.T, hcl string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		require.Contains(t, hcl, pairs[i])
		hcl = strings.ReplaceAll(hcl, pairs[i], pairs[i+1])
	}
	return hcl
}

// change is the planned change of a resource. After lacks the values that are not known.
type change struct {
	Actions       []string
	Before, After object
}

// applyPlan is like apply, but goes through a saved plan. It returns the planned changes by address.
func (w *workspace) applyPlan(hcl string) map[string]change {
	w.t.Helper()
	w.configure(hcl)
	w.expect(0, "plan", "-out=plan")
	out, err := w.command("show", "-json", "plan").Output()
	require.NoError(w.t, err)
	var plan struct {
		Changes []struct {
			Address string
			Change  change
		} `json:"resource_changes"`
	}
	require.NoError(w.t, json.Unmarshal(out, &plan))
	w.expect(0, "apply", "plan")
	w.requireEmptyPlan()

	changes := map[string]change{}
	for _, c := range plan.Changes {
		changes[c.Address] = c.Change
	}
	return changes
}

// fail runs a command that must fail with a configuration, and returns the output.
func (w *workspace) fail(hcl string, args ...string) string {
	w.t.Helper()
	w.configure(hcl)
	return w.expect(1, args...)
}

// preview returns the output of a plan that must have changes.
func (w *workspace) preview(hcl string) string {
	w.t.Helper()
	w.configure(hcl)
	return w.expect(exitChanges, "plan", "-detailed-exitcode")
}
