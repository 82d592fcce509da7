package engine

import (
	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// logAutomaticWrite adds a write that no caller has asked for to the audit trail. It leaves out
// attempts without effect, because they are repeated at an interval.
func (e *Engine) logAutomaticWrite(reason, vpc string, result *api.Result, err error) {
	write := auditlog.Write{Result: *result, Ending: auditlog.Failed}
	if err == nil {
		write.Ending = auditlog.Succeeded
	} else if commitResult(err) == CommitUnknown {
		write.Ending = auditlog.Uncertain
	}

	if result.Changed() || write.Outcome() == auditlog.Unknown {
		e.Log.With("reason", reason, "vpc", vpc).Info("automatic write", write.Attrs()...)
	}
}
