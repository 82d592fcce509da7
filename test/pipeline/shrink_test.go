package pipeline_test

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxShrinkAttempts limits how often shrink reruns a failing case.
const maxShrinkAttempts = 400

// shrink minimizes a failing case by removing documents and fields while it still fails.
func (c *testCase) shrink(ctx context.Context, env *testEnv, f *failure) *failure {
	reduced := &testCase{vpc: c.vpc, docs: c.docs, generated: true}
	switch {
	case f.probe != nil:
		reduced.probes = []probe{*f.probe}
	case f.query != nil:
		reduced.queries = []query{*f.query}
	case f.verify:
		reduced.verify = true
	default:
		reduced.probes, reduced.queries, reduced.verify = c.probes, c.queries, true
	}
	attempts := 0
	fails := func() bool {
		if attempts++; attempts > maxShrinkAttempts {
			return false
		}
		// Keep a reduction only if the spec is still valid and fails in the same way.
		got, err := reduced.run(ctx, env, map[api.Outcome]int{})
		if err != nil || got == nil || (got.warnings == "") != (f.warnings == "") {
			return false
		}
		f = got
		return true
	}
	reduced.pruneDocuments(fails)
	for _, d := range reduced.docs {
		if spec, ok := d["spec"].(document); ok {
			pruneFields(spec, fails)
		}
	}
	reduced.pruneDocuments(fails) // pruning may have left documents unreferenced
	return f
}

// pruneDocuments removes every document that is not needed to reproduce the failure.
func (c *testCase) pruneDocuments(fails func() bool) {
	for i := len(c.docs) - 1; i >= 0; i-- {
		previous := c.docs
		if c.docs = slices.Delete(slices.Clone(previous), i, i+1); !fails() {
			c.docs = previous
		}
	}
}

// pruneFields removes every field and list element that is not needed to reproduce the failure.
func pruneFields(tree document, fails func() bool) {
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		value := tree[key]
		if delete(tree, key); fails() {
			continue
		}
		tree[key] = value
		switch v := value.(type) {
		case document:
			pruneFields(v, fails)
		case []any:
			for i := len(v) - 1; i >= 0; i-- {
				tree[key] = slices.Delete(slices.Clone(v), i, i+1)
				if fails() {
					v = tree[key].([]any)
					continue
				}
				tree[key] = v
				if inner, ok := v[i].(document); ok {
					pruneFields(inner, fails)
				}
			}
		}
	}
}
