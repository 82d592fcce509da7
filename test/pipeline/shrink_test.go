package pipeline_test

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// maxShrinkAttempts limits how often shrink reruns a failing case.
const maxShrinkAttempts = 400

// shrink minimizes a failing case by removing documents and fields while it still fails.
func (c *testCase) shrink(ctx context.Context, env *testEnv, f *failure) *failure {
	reduced := *c
	if f.only != nil {
		reduced.checks = f.only
	}
	attempts := 0
	fails := func() bool {
		if attempts++; attempts > maxShrinkAttempts {
			return false
		}
		// Keep a reduction only if the spec is still valid and fails in the same way.
		got, err := reduced.run(ctx, env, coverage{})
		if err != nil || got == nil || (got.only == nil) != (f.only == nil) {
			return false
		}
		f = got
		return true
	}
	reduced.pruneDocuments(fails)
	for _, d := range reduced.manifest {
		if spec, ok := d["spec"].(oracle.Document); ok {
			pruneFields(spec, fails)
		}
	}
	reduced.pruneDocuments(fails) // pruning may have left documents unreferenced
	return f
}

// pruneDocuments removes every oracle.Document that is not needed to reproduce the failure.
func (c *testCase) pruneDocuments(fails func() bool) {
	for i := len(c.manifest) - 1; i >= 0; i-- {
		previous := c.manifest
		if c.manifest = slices.Delete(slices.Clone(previous), i, i+1); !fails() {
			c.manifest = previous
		}
	}
}

// pruneFields removes every field and list element that is not needed to reproduce the failure.
func pruneFields(tree oracle.Document, fails func() bool) {
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		value := tree[key]
		if delete(tree, key); fails() {
			continue
		}
		tree[key] = value
		switch v := value.(type) {
		case oracle.Document:
			pruneFields(v, fails)
		case []any:
			for i := len(v) - 1; i >= 0; i-- {
				tree[key] = slices.Delete(slices.Clone(v), i, i+1)
				if fails() {
					v = tree[key].([]any)
					continue
				}
				tree[key] = v
				if inner, ok := v[i].(oracle.Document); ok {
					pruneFields(inner, fails)
				}
			}
		}
	}
}
