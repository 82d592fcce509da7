package agent_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestLaggingServerUnplugsNoNewGuest uses an old copy of the southbound database in place of a follower
// or a relay that has been cut off, and has not noticed that yet.
func TestLaggingServerUnplugsNoNewGuest(t *testing.T) {
	testflag.LongOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 1})
	ctx := t.Context()
	central := f.lab.Sandbox()
	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("old", "web", "hv1", "plug: {type: tap}"))
	f.waitPlugged(t, 1, "old")

	backup, err := central.Binaries().Run(ctx, "ovsdb-client", "backup", f.lab.SB(), nbdb.Southbound)
	require.NoError(t, err)
	file := filepath.Join(central.Dir(), "lagging.db")
	require.NoError(t, os.WriteFile(file, []byte(backup), 0o600))
	remote := "unix:" + filepath.Join(central.Dir(), "lagging.sock")
	server := sandbox.Daemon{
		Name: "lagging", Program: "ovsdb-server", Args: []string{"--remote=p" + remote, file}, Dir: central.Dir(), Binaries: central.Binaries(),
	}
	require.NoError(t, f.lab.Do(func() error { return server.Start(ctx) }))

	f.apply(t, attachmentYAML("new", "web", "hv1", "plug: {type: tap}"))
	before := f.waitPlugged(t, 1, "new")

	// The agent creates this interface again only when the lagging server has told it about the port.
	f.agents["hv1"].kill(t)
	_, err = f.hypervisor(1).Vsctl(ctx, "del-port", f.managedInterfaces(t, 1)["old"].Name)
	require.NoError(t, err)
	f.startAgent(t, 1, "--sb", remote+",unix:"+filepath.Join(central.Dir(), "dead.sock"))
	f.waitPlugged(t, 1, "old")

	// A deletion that the agent sees is not delayed. It also shows that the agent has begun to remove interfaces.
	_, err = central.Binaries().Run(ctx, "ovn-sbctl", "--db="+remote, "destroy", "Port_Binding", "shop/old")
	require.NoError(t, err)
	f.waitUnplugged(t, 1, "old")

	after := f.managedInterfaces(t, 1)["new"]
	require.Equal(t, before.UUID, after.UUID)
	require.Equal(t, "plugged", after.ExternalIDs["ovn-vpc:state"])
}
