package model

import (
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// ToleratedExcess is the amount by which a count or size may exceed its limit before validation
// skips the relations between resources. Those checks take more than linear time, so they rely on
// the limits. The tolerance lets an ordinary mistake be reported together with all others.
const ToleratedExcess = 100

// CheckCounts checks the quotas and size limits of the input's VPCs, in linear time. It returns
// their errors only if a limit is exceeded by more than ToleratedExcess. The caller must then reject
// the input without further work. Otherwise it must still call Validate.
func (v *Validator) CheckCounts(desired View) diag.Diagnostics {
	v.start(desired)
	v.checkCounts(sortedKeys(v.input))
	if !v.farOverLimit {
		return nil
	}
	return v.finish()
}

// checkCounts runs the checks that take linear time.
func (v *Validator) checkCounts(scopes []string) {
	for _, vpc := range scopes {
		if vpc != SharedScope && !v.hasTooManyErrors() {
			v.checkQuotas(vpc)
			v.checkVPCSize(vpc)
		}
	}
}

// noteUsage records whether a rejected count is far over its limit. Only an input resource gets an error.
func (v *Validator) noteUsage(cause *Resource, used, limit int) {
	if isInput(cause) && isFarOverLimit(used, limit) {
		v.farOverLimit = true
	}
}

func isFarOverLimit(used, limit int) bool { return used-limit > ToleratedExcess }

// isOversized reports whether loading has rejected a field of the resource as far over its limit.
func isOversized(r *Resource) bool { return isInput(r) && r.Source.oversized }
