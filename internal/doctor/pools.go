package doctor

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// checkPools finds the addresses that another tool has taken from a pool after the network was written.
func (d *doctor) checkPools(ctx context.Context, c *check.Result) {
	if d.specs == nil {
		c.Skip(noResources)
		return
	}

	read := func(segment model.Segment) (model.UnmanagedAddresses, error) {
		return d.engine.ReadUnmanagedAddresses(ctx, segment)
	}
	for _, network := range d.specs.networks {
		clashes, err := model.CheckPools(nil, network, read)
		if err != nil {
			c.AddFinding("check the northbound database, or increase --timeout", "%s: %s", network.ID(), err)
			return
		}
		for _, clash := range clashes {
			c.AddFinding("give that router or port other addresses, or "+clash.Fix, "%s: %s", network.ID(), clash.Problem)
		}
	}

	if len(c.Findings) == 0 {
		c.Summary = "no other router or port in OVN uses an address of a pool"
	}
}
