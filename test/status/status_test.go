// Package status_test checks what ovn-vpc reports when a real ovn-controller or ovn-northd stops.
package status_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// startLab starts two hypervisors. The VPC on-hvN has one attachment, which is up on hvN.
func startLab(t *testing.T) (*lab.Lab, *engine.Engine) {
	l, ctx := labtest.NewTestLab(t, lab.Options{Hypervisors: 2}), t.Context()
	dial := func(o nbdb.Options) *nbdb.Client {
		c, err := nbdb.Dial(ctx, o)
		require.NoError(t, err)
		t.Cleanup(c.Close)
		return c
	}
	e := engine.New(dial(nbdb.Options{Remotes: l.NB()}), "default", "test")
	e.SB = sbdb.Southbound{Client: dial(nbdb.Options{Remotes: l.SB(), Database: nbdb.Southbound})}
	for _, h := range l.Hypervisors {
		require.NoError(t, apply(t, e, h.Name, time.Minute))
		port := "on-" + h.Name + "/guest"
		_, err := h.Vsctl(ctx, "add-port", "br-int", "guest", "--", "set", "Interface", "guest", "type=internal", "external_ids:iface-id="+port)
		require.NoError(t, err)
		_, err = l.Sandbox().NBCtl(ctx, "wait-until", "Logical_Switch_Port", port, "up=true")
		require.NoError(t, err)
	}
	return l, e
}

// apply applies the VPC of a chassis with --wait hv.
func apply(t *testing.T, e *engine.Engine, chassis string, timeout time.Duration) error {
	set, diags := manifest.Load(manifest.Input{Name: "test.yaml", Data: fmt.Appendf(nil, `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: on-%[1]s}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: on-%[1]s}, spec: {cidrs: [10.0.1.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: guest, vpc: on-%[1]s}, spec: {tier: web}}
`, chassis)})
	require.Empty(t, diags.Errors())
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	_, err := e.Apply(ctx, set, false, api.WaitHV)
	return err
}

func readStatus(t *testing.T, e *engine.Engine, chassis string) *model.AttachmentStatus {
	objects, err := e.Get(t.Context(), api.Filter{Kind: model.KindAttachment, VPC: "on-" + chassis})
	require.NoError(t, err)
	return objects[0].Status.(*model.AttachmentStatus)
}

func readLiveness(t *testing.T, e *engine.Engine) (all []api.Liveness) {
	chassis, err := e.Prober().ProbeChassis(t.Context())
	require.NoError(t, err)
	for _, c := range chassis {
		all = append(all, c.Liveness)
	}
	return all
}

// listProblems returns the findings of doctor, except that Debian's OVN lacks the security fixes.
func listProblems(t *testing.T, e *engine.Engine) (problems []string) {
	for _, check := range doctor.Run(t.Context(), e, doctor.Options{}).Checks {
		if check.Name == "security-fixes" {
			continue
		}
		for _, f := range check.Findings {
			problems = append(problems, f.Problem)
		}
	}
	return problems
}

func TestStoppedControllerIsReported(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	l, e := startLab(t)
	require.Empty(t, listProblems(t, e))

	require.NoError(t, l.Hypervisors[1].Kill(t.Context(), "controller"))
	require.Equal(t, []api.Liveness{api.LivenessAlive, api.LivenessUnresponsive}, readLiveness(t, e))
	require.NoError(t, apply(t, e, "hv1", time.Minute))
	require.True(t, *readStatus(t, e, "hv1").Up)
	require.False(t, *readStatus(t, e, "hv2").Up, "a new increment must not revive the chassis")
	require.ErrorContains(t, apply(t, e, "hv2", 2*time.Second), "not applied by chassis hv2 (")
	require.Regexp(t, `^\[chassis "hv2" is unresponsive[^"]*$`, fmt.Sprint(listProblems(t, e)))

	require.NoError(t, l.Hypervisors[1].Start(t.Context(), "controller"))
	require.NoError(t, apply(t, e, "hv2", time.Minute))
	require.False(t, readStatus(t, e, "hv2").ChassisUnresponsive)
}

func TestStoppedNorthdIsNotBlamedOnChassis(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	l, e := startLab(t)
	require.NoError(t, l.Sandbox().Stop(t.Context(), "northd"))
	require.Equal(t, []api.Liveness{api.LivenessUnknown, api.LivenessUnknown}, readLiveness(t, e))
	require.Regexp(t, `^\[ovn-northd is not running[^"]*$`, fmt.Sprint(listProblems(t, e)))
	require.True(t, *readStatus(t, e, "hv2").Up)
	require.ErrorContains(t, apply(t, e, "hv2", 2*time.Second), "waiting for sb_cfg")
}
