package api

import (
	"fmt"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// ChangeOptions control how a change is checked and recorded.
type ChangeOptions struct {
	// DryRun authorizes, validates and plans the change, but writes nothing and does not wait.
	DryRun bool
	// Report adds the traffic that the change opens and closes to the result. Without it, the result only
	// says that traffic may have changed. DryRun and Openings imply Report.
	Report bool
	// Message is recorded in the history. See CheckMessage.
	Message string

	// Openings, if not nil, lists all the traffic that the change may open.
	Openings *[]Opening
	// PlanDigest, if not empty, is Result.PlanDigest of a dry run of the same apply, deletion or
	// rollback. The change fails with a *ConflictError if it would now delete or overwrite something else.
	PlanDigest string
	// ApprovePrune lets a prune or a cascading rollback delete attachments, floating IPs and public
	// addresses of a VPC with deletion protection. It also lets an apply or a rollback move that VPC's guests
	// to other tiers. Without it, the change fails with an *InvalidError.
	ApprovePrune bool
	// CreateOnly makes an apply or its plan fail with an *ExistsError if any of its resources exists.
	CreateOnly bool

	// Delete lists resources that an apply or its plan deletes in the same transaction, whatever their
	// manager. They must belong to the VPCs of the applied resources. Those that do not exist are ignored.
	Delete []model.ID
	// ConnectionCheck applies to an apply of resources and to its plan. It needs the southbound database.
	ConnectionCheck ConnectionCheck
}

// MaxMessageLength limits the message of a change, in characters.
const MaxMessageLength = 256

// CheckMessage returns an error if a message is too long, or cannot be printed safely on one line.
func CheckMessage(message string) error {
	if !diag.IsPlainText(message) || utf8.RuneCountInString(message) > MaxMessageLength {
		return fmt.Errorf("must be one line of at most %d characters, without control characters", MaxMessageLength)
	}
	return nil
}
