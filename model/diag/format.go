package diag

import (
	"fmt"
	"strconv"
	"strings"
)

// These limits keep messages short regardless of the input.
const (
	maxValueBytes   = 60
	maxMessageBytes = 300
	maxListedNames  = 5
)

// Quote quotes a user-supplied value for a message, truncated to 60 bytes.
func Quote(value string) string { return strconv.Quote(TruncateValue(value)) }

// TruncateValue truncates a user-supplied value to 60 bytes and an ellipsis.
func TruncateValue(value string) string { return TruncateTo(value, maxValueBytes) }

// Truncate truncates untrusted text, such as a column written by another tool or an error that
// quotes one, to 300 bytes and an ellipsis.
func Truncate(text string) string { return TruncateTo(text, maxMessageBytes) }

// TruncateTo truncates a text to at most limit bytes and an ellipsis. It never splits a character.
func TruncateTo(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}

// Abbreviate joins at most five names and counts the rest.
func Abbreviate(names []string) string {
	if len(names) <= maxListedNames {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedNames], ", "), len(names)-maxListedNames)
}
