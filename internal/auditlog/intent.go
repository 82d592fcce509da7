package auditlog

import "github.com/ovn-vpc/ovn-vpc/model/api"

// The messages of the lines for an Intent.
const (
	// IntentMessage precedes a transaction. It is all that remains of a write if the server dies during the commit.
	IntentMessage = "write intent"
	// RejectedIntentMessage follows if the transaction has certainly not committed.
	RejectedIntentMessage = "write intent rejected"
)

// Request identifies the request that has caused a write. Its texts must be safe to log.
type Request struct {
	ID, Method, Path string
	Chassis          string // of a drain or an undrain
}

// Intent is the part of a transaction that one author has asked for.
type Intent struct {
	Author Author
	VPC    string
	// Changes is empty if the transaction changes no resource, as for a confirmation or a drain.
	Changes []api.ResourceChange
}

// Attrs returns the attributes of the intent's line, as keys and values for package slog.
func (i Intent) Attrs() []any {
	attrs := []any{"caller", i.Author.Caller}

	request := i.Author.Request
	if request.ID != "" {
		attrs = append(attrs, "request", request.ID, "method", request.Method, "path", request.Path)
	}
	if request.Chassis != "" {
		attrs = append(attrs, "chassis", request.Chassis)
	}

	attrs = append(attrs, "vpc", i.VPC)
	return append(attrs, describeChanges(i.Changes)...)
}
