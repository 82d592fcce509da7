package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
)

// checkUnconfirmed reports the changes that are neither confirmed nor rolled back. It only warns, because
// a tenant can cause that.
//
// It also reports a change before its deadline. The user may have interrupted the wait, and that rollback may have failed.
func (d *doctor) checkUnconfirmed(ctx context.Context, c *check.Result) {
	if d.specs == nil {
		c.Skip(noResources)
		return
	}
	pending, err := d.engine.ListUnconfirmed(ctx)
	if err != nil {
		c.AddFinding("check the northbound database, or increase --timeout", "cannot read the unconfirmed changes: %s", err)
		return
	}

	for _, u := range pending {
		fix := fmt.Sprintf("undo it with %s, which names any obstacle, or keep it with ovn-vpc confirm %s", u.RollbackCommand(), u.VPC)
		if u.Expired(d.engine.Now()) {
			c.AddWarning(fix, "VPC %s: revision %d is still in effect, although it was not confirmed by %s: its rollback has failed or has not run",
				u.VPC, u.Number, u.Until.Format(time.RFC3339))
		} else {
			c.AddWarning(fix, "VPC %s: revision %d is in effect, and awaits confirmation until %s", u.VPC, u.Number, u.Until.Format(time.RFC3339))
		}
	}

	if len(pending) == 0 {
		c.Summary = "no change awaits confirmation"
	}
}
