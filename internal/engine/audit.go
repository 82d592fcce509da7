package engine

import (
	"context"
	"log/slog"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/model"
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

// logIntent announces a transaction in the audit trail. It must precede the commit: if the server is killed
// before the database replies, the change may take effect, and no later line would mention it.
func (op *operation) logIntent(ctx context.Context, s step) {
	op.logChanges(ctx, s, auditlog.IntentMessage)
	op.logAddressChanges(ctx, s, auditlog.AddressMessage, auditlog.Unknown)
}

// logRejection withdraws the lines of logIntent, for a transaction that has certainly not committed.
func (op *operation) logRejection(ctx context.Context, s step) {
	op.logChanges(ctx, s, auditlog.RejectedIntentMessage)
	op.logAddressChanges(ctx, s, auditlog.RejectedAddressMessage, auditlog.Rejected)
}

// logChanges adds a line for each author of a transaction, with the changes that the author has caused.
func (op *operation) logChanges(ctx context.Context, s step, message string) {
	if !op.Log.Enabled(ctx, slog.LevelInfo) {
		return
	}

	part := s.plan.VPCs[s.part]
	var authors []auditlog.Author
	changes := map[auditlog.Author][]api.ResourceChange{}
	for _, c := range part.Changes {
		if c.Transaction != s.index {
			continue
		}
		for _, author := range op.findAuthors(s, c.ID()) {
			if changes[author] == nil {
				authors = append(authors, author)
			}
			changes[author] = append(changes[author], c)
		}
	}

	if len(authors) == 0 { // a confirmation, for example, changes no resource
		authors = append(authors, op.author())
	}
	for _, author := range authors {
		intent := auditlog.Intent{Author: author, VPC: part.VPC, Changes: changes[author]}
		op.Log.InfoContext(ctx, message, intent.Attrs()...)
	}
}

// logAddressChanges adds a line to the audit trail for each address that a transaction takes, releases or points elsewhere.
//
// It runs for each transaction and not for each request, because a request can fail after some
// of its transactions, and a batch of edits can commit after one of its callers has given up.
func (op *operation) logAddressChanges(ctx context.Context, s step, message string, outcome auditlog.Outcome) {
	if !op.Log.Enabled(ctx, slog.LevelInfo) {
		return
	}

	// An address can pass from one resource to another in one transaction. Its lines must show the release first.
	var released, others []auditlog.AddressChange
	for _, c := range s.plan.VPCs[s.part].Changes {
		changesOnlyRows := c.Action == api.ActionRepair || c.Action == api.ActionDependent
		if c.Transaction != s.index || changesOnlyRows {
			continue
		}

		for _, change := range auditlog.DiffAddresses(c.ID(), s.plan.Stored.Get(c.ID()), s.plan.Desired.Get(c.ID())) {
			if change.Event == auditlog.Released {
				released = append(released, change)
			} else {
				others = append(others, change)
			}
		}
	}

	for _, change := range slices.Concat(released, others) {
		var logged []auditlog.Author
		for _, author := range op.findAuthors(s, change.Holder) {
			author.Request = auditlog.Request{} // the line does not name the request, so two requests of a caller share it
			if !slices.Contains(logged, author) {
				logged = append(logged, author)
				op.Log.InfoContext(ctx, message, change.Attrs(author, outcome)...)
			}
		}
	}
}

// findAuthors returns the callers who have caused the change of a resource. Only a batch of edits has several callers.
func (op *operation) findAuthors(s step, id model.ID) []auditlog.Author {
	if author, isEdited := op.editors[id]; isEdited {
		return []auditlog.Author{author}
	}

	// Suppose that Alice and Bob each delete a backend of a load balancer, in one batch. Both have then changed its target.
	var authors []auditlog.Author
	if stored := s.plan.Stored.Get(id); stored != nil && len(op.editors) > 1 {
		for _, ref := range stored.Refs() {
			author, isEdited := op.editors[ref.To]
			isDeleted := s.plan.Desired.Get(ref.To) == nil
			if isEdited && isDeleted && !slices.Contains(authors, author) {
				authors = append(authors, author)
			}
		}
	}

	if len(authors) == 0 {
		return []auditlog.Author{op.author()}
	}
	return authors
}

func (o Options) author() auditlog.Author {
	return auditlog.Author{Caller: o.User, Manager: o.Manager, Message: o.Message, Request: o.Request}
}
