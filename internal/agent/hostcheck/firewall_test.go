package hostcheck

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestFirewallWarnsAboutEachMissingChassis(t *testing.T) {
	newChassis := func(name string, addresses ...string) sbdb.Chassis {
		chassis := sbdb.Chassis{Name: name}
		for _, kind := range []string{"geneve", "vxlan"} {
			for _, address := range addresses {
				chassis.Encaps = append(chassis.Encaps, sbdb.Encap{Type: kind, IP: address})
			}
		}
		return chassis
	}

	c := check.New("firewall")
	admitted := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.3")}
	warnAboutMissingChassis(c, admitted, []sbdb.Chassis{
		newChassis("hv1", "192.0.2.1"),
		newChassis("hv2", "192.0.2.2"),
		newChassis("hv3", "192.0.2.3", "198.51.100.3", "2001:db8::3"),
	})

	require.Equal(t, api.CheckWarning, c.Status, "a failed check would stop the run that cuts off a hypervisor")
	require.Len(t, c.Findings, 2)
	require.Regexp(t, `chassis "hv2", because it lacks 192.0.2.2$`, c.Findings[0].Problem)
	require.Regexp(t, `chassis "hv3", because it lacks 198.51.100.3, 2001:db8::3$`, c.Findings[1].Problem)
}
