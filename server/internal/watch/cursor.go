package watch

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// cursor is a client's position in the sequence of changes.
//
// A single number is not enough, because a batch merges the changes in (from, to] into one event
// per resource. The client has received all changes up to from, and the batch's events for the
// resources whose last change is at most sequence. Between batches, the three numbers are equal.
//
// For example, change 11 is to resource A, 12 to B, and 13 to A again. The batch (10, 13] has two events:
// B (12) and A (13). A client that has received only the first has seen change 12, but not 11. Its cursor is
// {sequence: 12, from: 10, to: 13}, from which the hub can build the same batch again.
type cursor struct {
	sequence, from, to uint64
}

// cursorAfter returns the cursor of a client that has received all changes up to sequence.
func cursorAfter(sequence uint64) cursor { return cursor{sequence, sequence, sequence} }

// signatureSize is the number of bytes of an event ID's signature.
const signatureSize = 12

// eventIDs formats and checks the event IDs of one principal on one hub.
//
// An ID is a cursor with a signature, for two reasons. A client whose credential gains a VPC must start again, or it
// would never get that VPC's existing resources. And a tenant must not choose an earlier cursor, which could
// replay the specs of the previous tenant with the same VPC name.
type eventIDs struct{ key []byte }

func newEventIDs(hubKey []byte, p auth.Principal) eventIDs {
	identity := fmt.Sprintf("%q %q", p.Name, slices.Sorted(slices.Values(p.VPCs)))
	return eventIDs{key: sign(hubKey, identity)}
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// format returns SIGNATURE-SEQUENCE, or SIGNATURE-SEQUENCE.FROM.TO inside a batch.
func (ids eventIDs) format(c cursor) string {
	position := fmt.Sprintf("%d.%d.%d", c.sequence, c.from, c.to)
	if c.from == c.to {
		position = fmt.Sprint(c.sequence)
	}
	return fmt.Sprintf("%x-%s", sign(ids.key, position)[:signatureSize], position)
}

// parse is the inverse of format. It returns false for any text that format would not return.
func (ids eventIDs) parse(id string) (cursor, bool) {
	_, position, _ := strings.Cut(id, "-")
	var c cursor
	if count, _ := fmt.Sscanf(position, "%d.%d.%d", &c.sequence, &c.from, &c.to); count == 1 {
		c = cursorAfter(c.sequence)
	}
	return c, hmac.Equal([]byte(id), []byte(ids.format(c)))
}
