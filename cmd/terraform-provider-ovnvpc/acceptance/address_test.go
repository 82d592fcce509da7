package acceptance_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestRevertedConfigurationKeepsAddresses(t *testing.T) {
	t.Parallel()
	const small = `
resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.0.0.0/16"]
  tier "web" {
    cidrs = ["10.0.1.0/24"]
  }
}
`
	const guest = `
resource "ovnvpc_attachment" "vm" {
  vpc  = ovnvpc_vpc.shop.name
  name = "vm"
  tier = "web"
}
`
	i := newInstallation(t)
	w := i.newWorkspace()
	readGateways := func() string { return fmt.Sprint(readSpec[*model.TierSpec](i, model.KindTier, "web").GatewayAddresses) }
	w.apply(small + guest)
	before := readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm")

	t.Log("the tier grows, and loses its guest")
	w.apply(edit(t, small, "10.0.1.0/24", "10.0.0.0/23"))
	require.Equal(t, "[10.0.1.1]", readGateways())

	w.apply(small + guest)
	require.Equal(t, "[10.0.1.1]", readGateways())
	require.Equal(t, before, readSpec[*model.AttachmentSpec](i, model.KindAttachment, "vm"))
}
