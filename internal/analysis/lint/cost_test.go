package lint_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
)

// loadScatteredACL returns a VPC with a stateless ACL. n of its rules have scattered ports, and n more have one address each.
func loadScatteredACL(t *testing.T, n, portsPerRule int) []*model.Resource {
	var rules []string
	for i := range n {
		var ports []string
		for k := range portsPerRule {
			ports = append(ports, fmt.Sprint(2*(i*portsPerRule+k)+1))
		}
		rules = append(rules,
			fmt.Sprintf("{protocol: tcp, ports: [%s]}", strings.Join(ports, ", ")),
			fmt.Sprintf("{protocol: udp, ports: [%d], cidrs: [198.51.100.%d/32]}", i+1, 2*i))
	}

	text := fmt.Sprintf(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.0.0.0/24], acl: x}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: x, vpc: v}, spec: {stateless: true, rules: [%s]}}`, strings.Join(rules, ", "))
	set, found := manifest.Load(manifest.Input{Name: "scattered", Data: []byte(text)})
	require.Empty(t, found.String())
	return set.Resources
}

// countAllocatedBytes stands in for the work that the process has done, because it does not depend on the machine's load.
func countAllocatedBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// hookedContext replaces the method Err of a context.
type hookedContext struct {
	context.Context
	err func() error
}

func (c hookedContext) Err() error { return c.err() }

func TestWorkGrowsLinearlyWithPorts(t *testing.T) {
	measure := func(portsPerRule int) uint64 {
		resources := loadScatteredACL(t, 10, portsPerRule)
		start := countAllocatedBytes()
		_, err := lint.Check(t.Context(), "v", resources, nil)
		require.NoError(t, err)
		return countAllocatedBytes() - start
	}
	require.Less(t, measure(128), 6*measure(32))
}

func TestCheckLooksAtItsContextOften(t *testing.T) {
	resources := loadScatteredACL(t, 30, 32)
	start := countAllocatedBytes()
	last := start
	var longestGap uint64
	noteGap := func() error {
		now := countAllocatedBytes()
		longestGap = max(longestGap, now-last)
		last = now
		return nil
	}

	_, err := lint.Check(hookedContext{t.Context(), noteGap}, "v", resources, nil)
	require.NoError(t, err)
	require.NoError(t, noteGap())
	require.Less(t, longestGap, (last-start)/3)
}

// The helpers of the linter leave their work incomplete when the context ends, which could cause wrong warnings.
func TestCheckReturnsNoWarningsAfterItsContextEnds(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "want", func(t *testing.T, archive *txtar.Archive) []byte {
		resources, _ := loadArchive(t, archive)
		for allowed := 0; ; allowed++ {
			checks := 0
			ctx := hookedContext{t.Context(), func() error {
				checks++
				if checks > allowed {
					return context.DeadlineExceeded
				}
				return nil
			}}

			found, err := lint.Check(ctx, "v", resources, nil)
			if checks <= allowed {
				return renderArchive(t, archive)
			}
			require.ErrorIs(t, err, context.DeadlineExceeded, "after %d checks", allowed)
			require.Empty(t, found)
		}
	})
}
