package plug

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
)

func TestClosingAnInterfaceIsNoError(t *testing.T) {
	iface := managedInterface{Interface: vswitchdb.Interface{OFPort: -1, Error: "could not open network device"}}
	require.Equal(t, "Open vSwitch: could not open network device", iface.status().Error)

	iface.Type = typeClosed
	require.Empty(t, iface.status().Error)
}
