package watch

import (
	"fmt"
	"strconv"
	"strings"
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

// formatEventID returns EPOCH-SEQUENCE, or EPOCH-SEQUENCE.FROM.TO inside a batch.
func formatEventID(epoch string, c cursor) string {
	if c.from == c.to {
		return fmt.Sprintf("%s-%d", epoch, c.sequence)
	}
	return fmt.Sprintf("%s-%d.%d.%d", epoch, c.sequence, c.from, c.to)
}

// parseEventID is the inverse of formatEventID. For a malformed ID it returns an empty epoch,
// which matches no hub.
func parseEventID(id string) (epoch string, c cursor) {
	epoch, rest, _ := strings.Cut(id, "-")
	var numbers []uint64
	for part := range strings.SplitSeq(rest, ".") {
		n, err := strconv.ParseUint(part, 10, 64)
		if err != nil {
			return "", cursor{}
		}
		numbers = append(numbers, n)
	}

	switch len(numbers) {
	case 1:
		return epoch, cursorAfter(numbers[0])
	case 3:
		return epoch, cursor{numbers[0], numbers[1], numbers[2]}
	}
	return "", cursor{}
}
