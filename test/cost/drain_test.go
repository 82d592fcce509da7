package cost

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testDrain checks that a drain touches only the chassis of gateways, and that its repetition reads no VPC.
func testDrain(t *testing.T, path string) {
	const rowsPerGateway = 5 // the group, and a member for each chassis of CloudNetworkSpec
	gateways := testflag.Size(10, 200)
	f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
	f.Apply(CloudNetworkSpec + CloudSpecs(0, gateways))
	p := startProxy(t, f)

	f.Run("", "drain", "hv0")
	p.take()
	f.Run("", "drain", "hv0")
	repeated := p.take()
	require.Zero(t, repeated.RowsWritten)
	require.Less(t, repeated.RowsRead, 10)

	server := f.Serve()
	measure := func(err error) traffic {
		require.NoError(t, err)
		_, err = server.GetOne(t.Context(), model.VPCID(VPC)) // waits for the monitor's notifications
		require.NoError(t, err)
		return p.take()
	}
	_, err := server.Undrain(t.Context(), "hv0", api.WaitNone)
	measure(err) // This traffic includes the server's start.
	_, err = server.Drain(t.Context(), "hv0", api.WaitNone)
	drain := measure(err)
	t.Logf("%d gateways: %+v", gateways, drain)
	require.Empty(t, drain.Scans)
	require.Positive(t, drain.RowsWritten)
	require.LessOrEqual(t, drain.RowsWritten, gateways*rowsPerGateway)
	require.LessOrEqual(t, drain.RowsRead, gateways*rowsPerGateway)
}
