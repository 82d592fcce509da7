package wire_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const (
	leaverMAC = "02:00:00:00:00:41"
	vrrpMAC   = "00:00:5e:00:01:07"
	// The attachment of the member that is released, with and without its security group.
	leaverFields = `mac: "` + leaverMAC + `", addresses: [10.77.1.41]`
	memberFields = leaverFields + ", securityGroups: [closed]"
	vrrpFields   = `allowedAddresses: ["` + vrrpMAC + ` 10.77.1.77"]`
)

// releaseLab is a VPC of its own, with one member and two other guests on one hypervisor.
type releaseLab struct {
	*wireLab
	leaver, receiver, witness *guest
}

func releaseYAML(kind, name, spec string) string {
	return resourceYAML(kind, name+", vpc: release", spec)
}

func leaverYAML(fields string) string {
	return releaseYAML("Attachment", "leaver", "tier: app, "+fields)
}

// releaseVPCYAML returns the VPC without the member and its group.
func releaseVPCYAML(stateless bool) string {
	return resourceYAML("VPC", "release", "cidrs: [10.77.0.0/16]") +
		releaseYAML("ACL", "app", fmt.Sprintf("stateless: %t, defaults: {ingress: allow, egress: allow}", stateless)) +
		releaseYAML("Tier", "app", "cidrs: [10.77.1.0/24], acl: app") +
		releaseYAML("Attachment", "receiver", "tier: app, addresses: [10.77.1.11]") +
		releaseYAML("Attachment", "witness", "tier: app, addresses: [10.77.1.12]")
}

// testReleasedMember releases the port of a member that keeps sending: see docs/design/released-ports.md.
func (w *wireLab) testReleasedMember(t *testing.T) {
	vpc := releaseVPCYAML(false) + groupYAML("release", "closed")
	w.apply(t, vpc+leaverYAML(memberFields))
	r := &releaseLab{
		wireLab:  w,
		leaver:   w.startGuest(t, 2, "release", "leaver", "leaver"),
		receiver: w.startGuest(t, 2, "release", "receiver", "receiver"),
		witness:  w.startGuest(t, 2, "release", "witness", "witness"),
	}
	pinned := memberFields + ", chassis: "
	sharer := releaseYAML("Attachment", "sharer", "tier: app, addresses: [10.77.1.13], "+vrrpFields)
	for _, c := range []struct {
		name          string
		before, after string // all resources of the VPC
		sourceMAC     string
		leaks         bool
	}{
		{name: "Deletion", before: vpc + leaverYAML(memberFields), after: vpc},
		{name: "InterfaceID", before: vpc + leaverYAML(memberFields), after: vpc + leaverYAML(memberFields+", interfaceID: other")},
		{name: "Chassis", before: vpc + leaverYAML(pinned+"hv3"), after: vpc + leaverYAML(pinned+"hv1")},
		{name: "AddressAndMAC", before: vpc + leaverYAML(memberFields),
			after: vpc + leaverYAML(`mac: "02:00:00:00:00:42", addresses: [10.77.1.42], securityGroups: [closed]`)},
		{name: "AllowedMAC", before: vpc + leaverYAML(memberFields+", "+vrrpFields), after: vpc, sourceMAC: vrrpMAC},
		{name: "LastGroup", before: vpc + leaverYAML(memberFields), after: releaseVPCYAML(false)},
		{name: "StatelessTier", before: vpc + leaverYAML(memberFields), after: releaseVPCYAML(true)},
		// This leak is the documented limitation. It also shows that the other cases would notice one.
		{name: "SharedMAC", before: vpc + sharer + leaverYAML(memberFields+", "+vrrpFields), after: vpc + sharer, sourceMAC: vrrpMAC, leaks: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r.bindLeaver(t, c.before)
			var warnings diag.Diagnostics
			leaked := r.countLeakedPackets(t, c.sourceMAC, func() { warnings = r.replaceVPC(t, c.after) })
			require.Equal(t, c.leaks, leaked > 0, "%d packets have leaked", leaked)
			if c.leaks {
				require.Contains(t, warnings.String(), "can bypass the egress rules")
			} else {
				require.NotContains(t, warnings.String(), "can bypass the egress rules")
			}
		})
	}

	t.Run("UnboundOnTheHost", func(t *testing.T) {
		r.bindLeaver(t, vpc+leaverYAML(memberFields))
		defer func() { require.NoError(t, r.leaver.SetInterfaceID(t.Context(), r.leaver.port)) }()
		require.Zero(t, r.countLeakedPackets(t, "", func() {
			require.NoError(t, r.leaver.SetInterfaceID(t.Context(), "other"))
			r.waitForBinding(t, "chassis=[]")
		}))
	})

	t.Run("MACIsReusedWithoutGroups", func(t *testing.T) {
		r.bindLeaver(t, vpc+leaverYAML(memberFields))
		r.replaceVPC(t, vpc)
		r.bindLeaver(t, vpc+leaverYAML(leaverFields))
		w.requireDelivery(t, true, r.leaver, r.receiver, w.newUDP(r.leaver, r.receiver, ipv4, 7003), "no group applies")
	})

	t.Run("JoiningAndLeavingLoseNothing", func(t *testing.T) {
		r.bindLeaver(t, vpc+leaverYAML(leaverFields))
		allowed := w.newStream(t, r.leaver, r.receiver, markerPort)
		stop := w.startStreams(t, []*stream{allowed})
		for _, fields := range []string{memberFields, leaverFields} {
			waitForTraffic(t, allowed)
			r.replaceVPC(t, vpc+leaverYAML(fields))
		}
		waitForTraffic(t, allowed)
		stop()
		w.waitForStream(t, allowed)
		require.Equal(t, allowed.sent, allowed.stopCapture(t))
	})

	for _, g := range []*guest{r.leaver, r.receiver, r.witness} {
		require.NoError(t, g.Unplug(t.Context()))
	}
}

// replaceVPC applies the documents with pruning, and returns the warnings. Unlike apply, it keeps the datapath flows.
func (r *releaseLab) replaceVPC(t *testing.T, yaml string) diag.Diagnostics {
	t.Helper()
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(yaml)})
	require.False(t, diagnostics.HasErrors(), diagnostics.String())
	set.PruneIn = set.VPCs()
	result, err := r.engine.Apply(r.limitWait(t), set, true, api.WaitHV)
	require.NoError(t, err)
	// A hypervisor may report the change before it has released the port.
	r.waitForOpenFlow(t)
	return result.Diagnostics
}

// bindLeaver replaces the VPC, and waits until the attachment "leaver" passes traffic.
func (r *releaseLab) bindLeaver(t *testing.T, yaml string) {
	t.Helper()
	r.replaceVPC(t, yaml)
	r.waitForBinding(t, "up=true")
	r.purgeDatapathFlows(t)
}

// waitForBinding waits until the port of the attachment "leaver" meets a condition, and the hypervisors have reacted.
func (r *releaseLab) waitForBinding(t *testing.T, condition string) {
	t.Helper()
	_, err := r.lab.Sandbox().SBCtl(r.limitWait(t), "wait-until", "Port_Binding", r.leaver.port, condition)
	require.NoError(t, err)
	r.waitForOpenFlow(t)
}

// waitForOpenFlow is like lab.Lab.WaitHV, but does not wait for the revalidation, which may be paused.
func (r *releaseLab) waitForOpenFlow(t *testing.T) {
	t.Helper()
	_, err := r.lab.Sandbox().NBCtl(r.limitWait(t), "--wait=hv", "sync")
	require.NoError(t, err)
}

// countLeakedPackets calls release while the datapath flows are not revalidated. It returns how many
// denied packets of the member then arrive. If sourceMAC is empty, the member uses its own.
func (r *releaseLab) countLeakedPackets(t *testing.T, sourceMAC string, release func()) int {
	t.Helper()
	sender := *r.leaver
	if sourceMAC != "" {
		var err error
		sender.mac, err = net.ParseMAC(sourceMAC)
		require.NoError(t, err)
	}
	r.appctl(t, sender.Hypervisor(), "revalidator/pause")
	defer r.appctl(t, sender.Hypervisor(), "revalidator/resume")
	r.sendMarker(t, &sender, r.receiver) // creates the flow that admits the guest's packets
	release()

	denied := r.newStream(t, &sender, r.receiver, 7003)
	for range 3 {
		require.NoError(t, sender.Send(r.newUDP(&sender, r.receiver, ipv4, denied.port).Frame()))
		r.sendMarker(t, r.witness, r.receiver)
	}
	return denied.stopCapture(t)
}
