package analysis_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// expiringContext is canceled after a number of calls of Err. Done never closes, so database
// requests still succeed, and only the computation's own checks can stop it.
type expiringContext struct {
	context.Context
	limit int64
	calls atomic.Int64
}

func (c *expiringContext) Err() error {
	if c.calls.Add(1) > c.limit {
		return context.Canceled
	}
	return nil
}

// requireCancelable cancels a call at each of its checks in turn, until it completes. It requires
// more than minChecks checks, and returns the error of the complete call.
func requireCancelable(t *testing.T, minChecks int64, call func(context.Context) error) error {
	t.Helper()
	for limit := int64(0); ; limit++ {
		ctx := &expiringContext{Context: t.Context(), limit: limit}
		err := call(ctx)
		if ctx.calls.Load() <= limit {
			require.Greater(t, limit, minChecks, "the computation checks its context too rarely")
			return err
		}
		require.ErrorIs(t, err, context.Canceled, "after %d checks", limit)
		require.Less(t, ctx.calls.Load(), limit+cancelableTiers, "the computation went on after %d checks", limit)
	}
}

const cancelableTiers = 6

// cancelableVPC has, for each tier, an ACL rule, a guest with a floating IP, and an expectation.
func cancelableVPC() string {
	text := vpc("v", "10.0.0.0/16") + document("Gateway", "v", "g", "network: public") +
		"---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: physnet, " +
		"cidrs: [203.0.113.0/24], gatewayAddresses: [203.0.113.1], pools: [203.0.113.10-203.0.113.99], chassis: [hv1]}}\n"
	var rules []string
	for i := range cancelableTiers {
		name := fmt.Sprint("t", i)
		rules = append(rules, fmt.Sprintf("{number: %d, protocol: tcp, ports: [%d]}", i+1, 8000+i))
		text += tierWith("v", name, fmt.Sprintf("cidrs: [10.0.%d.0/24], acl: shared", i)) + attachment("v", "a"+name, name) +
			document("FloatingIP", "v", name, "attachment: a"+name) +
			expectation("v", name, "from: 198.51.100.1, to: "+name+", traffic: tcp 22, expect: deny")
	}
	return text + document("ACL", "v", "shared", "rules: ["+strings.Join(rules, ", ")+"]")
}

func errorOf[T any](_ T, err error) error { return err }

func TestQueriesStopWhenCanceled(t *testing.T) {
	testflag.FullOnly(t)
	testflag.SkipIfShort(t, "is slow")
	e := engine.New(engine.EmptyDatabase{}, "default", "cli")
	a, set := e.Analyzer(), loadSpec(t, cancelableVPC())
	for name, query := range map[string]func(context.Context) error{
		"reach":    func(ctx context.Context) error { return errorOf(a.Reach(ctx, set, api.ReachOptions{})) },
		"exposure": func(ctx context.Context) error { return errorOf(a.Exposure(ctx, set, "")) },
		"verify":   func(ctx context.Context) error { return errorOf(a.Verify(ctx, set, "")) },
		"lint":     func(ctx context.Context) error { return errorOf(a.Lint(ctx, set)) },
		"trace": func(ctx context.Context) error {
			return errorOf(a.Trace(ctx, api.TraceQuery{Set: set, From: "at0", To: "at1", Traffic: "tcp/8000"}))
		},
	} {
		t.Run(name, func(t *testing.T) { require.NoError(t, requireCancelable(t, cancelableTiers-1, query)) })
	}
	t.Run("plan", func(t *testing.T) {
		plan := func(ctx context.Context) error { return errorOf(e.Plan(ctx, set, false)) }
		require.NoError(t, requireCancelable(t, cancelableTiers*cancelableTiers, plan))
	})
}

// With the override, the findings of an interrupted gate are only warnings.
func TestCanceledGateFailsTheWrite(t *testing.T) {
	f := newFixture(t)
	f.apply(cancelableVPC())
	hook := &commitHook{Database: f.NB}
	f.NB = hook
	leak := loadSpec(t, document("ACL", "v", "shared", "rules: [{number: 1, protocol: tcp, ports: [22]}]"))
	for _, override := range []bool{false, true} {
		e, committed := f.With(engine.Options{OverrideExpectations: override}), false
		err := requireCancelable(t, cancelableTiers, func(ctx context.Context) error {
			hook.before = func() {
				committed = true
				require.LessOrEqual(t, ctx.(*expiringContext).calls.Load(), ctx.(*expiringContext).limit, "a canceled write was sent")
			}
			return errorOf(e.Apply(ctx, leak, false, api.WaitNone))
		})
		require.Equal(t, override, committed)
		require.Equal(t, override, err == nil, err)
	}
}
