package drift_test

import (
	"fmt"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
)

// The Copp row of a VPC shares its table with the store's entries, so the store must tell them apart.
func TestRepairRestoresControlPlaneProtection(t *testing.T) {
	f := newFixture(t)
	const name = "ovnvpc.v._control"
	read := func() string { return f.nbctl("find Copp name=" + name) }
	goodRow, goodOthers := read(), f.dumpOVN()
	f.Contains(goodRow, "dhcpv4-opts")
	for _, command := range []string{
		"copp-del " + name,
		"copp-del " + name + " reject",
		"clear Logical_Switch v/web copp",
		"clear Logical_Router v copp",
		"meter-del " + name + ".errors",
	} {
		f.nbctl(command)
		f.NotEmpty(f.findings(), command)
		f.True(f.repair(), command)
		f.Equal(goodRow, read(), command)
		f.Equal(goodOthers, f.dumpOVN(), command)
	}

	f.restore()
	f.NoError(f.tryRepair())
	f.Equal(goodRow, read())

}

func TestDeletionOfDamagedVPCRemovesControlPlaneProtection(t *testing.T) {
	for name, damage := range recordDamage {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.nbctl(fmt.Sprintf(damage, recordRow("VPC v")))
			f.OverwriteCorrupt = true
			f.NoError(f.cascade("VPC v"))
			f.NotContains(fmt.Sprint(f.dump(store.Table)), "ovnvpc.v._control")
		})
	}
}
