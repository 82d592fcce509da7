package auditlog

import (
	"regexp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// AddressMessage is the message of the line for an AddressChange. It has a space, so a text log puts it in quotes.
// Quotes in a value are escaped, so no text of a user can match a search for msg="address change".
const AddressMessage = "address change"

// RejectedAddressMessage replaces AddressMessage in the line that withdraws an announced change. A program
// that follows the lines with AddressMessage must not take such a line for the address's latest use.
const RejectedAddressMessage = "address change rejected"

// AddressEvent is what a change does with an address.
type AddressEvent string

// The events of an address.
const (
	Taken      AddressEvent = "taken"
	Released   AddressEvent = "released"
	Retargeted AddressEvent = "retargeted" // the holder keeps the address, with another target or other ports
)

// AddressChange is the change of one address of one resource.
type AddressChange struct {
	Event  AddressEvent
	Holder model.ID
	// AddressUse is the last use of a released address, and otherwise the new use.
	model.AddressUse
}

// Author says who has made a change, and why.
type Author struct {
	// Caller is empty for an automatic write.
	Caller, Manager, Message string
	// Request is zero unless a server handles a request.
	Request Request
}

// DiffAddresses compares the addresses of two versions of a resource. A version that does not exist is nil.
func DiffAddresses(holder model.ID, before, after *model.Resource) (changes []AddressChange) {
	oldUses := before.AddressUses()
	newUses := after.AddressUses()

	for _, use := range oldUses {
		if !hasAddress(newUses, use) {
			changes = append(changes, AddressChange{Released, holder, use})
		}
	}

	for _, use := range newUses {
		if !hasAddress(oldUses, use) {
			changes = append(changes, AddressChange{Taken, holder, use})
		} else if !slices.Contains(oldUses, use) {
			changes = append(changes, AddressChange{Retargeted, holder, use})
		}
	}
	return changes
}

func hasAddress(uses []model.AddressUse, use model.AddressUse) bool {
	return slices.ContainsFunc(uses, func(other model.AddressUse) bool { return other.Address == use.Address && other.Within == use.Within })
}

var tokenPattern = regexp.MustCompile(api.TokenPrefix + `[\w-]{32,}`)

// Attrs returns the attributes of the change's line, as keys and values for package slog.
// The address is first, because the search in docs/how-to/abuse-report.md expects it after the message.
func (c AddressChange) Attrs(author Author, outcome Outcome) []any {
	attrs := []any{
		"address", c.Address.String(),
		"event", string(c.Event),
		"holder", c.Holder.String(),
		"target", c.Target,
	}
	if c.Ports != "" {
		attrs = append(attrs, "ports", c.Ports)
	}

	return append(attrs,
		"network", c.Within.String(),
		"caller", author.Caller,
		"manager", removeTokens(author.Manager),
		"message", removeTokens(author.Message),
		"outcome", string(outcome))
}

// removeTokens removes any token that a caller has sent in the wrong place.
func removeTokens(text string) string {
	return tokenPattern.ReplaceAllLiteralString(text, api.TokenPrefix+"...")
}
