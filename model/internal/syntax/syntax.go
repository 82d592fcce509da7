// Package syntax checks the format of names, labels and other strings in resources.
package syntax

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Rule checks the format of a string. Its errors are created by diag.NewError.
type Rule func(text string) error

const (
	maxLabelLen       = 63
	maxDNSNameLen     = 253
	maxIdentifierLen  = 255
	maxDescriptionLen = 255 // in characters
)

// NameFormat describes the strings that IsName accepts, for use in messages.
const NameFormat = "letters, digits, '-', '_' and '.', starting and ending with a letter or digit"

// IsLetter reports whether r is an ASCII letter.
func IsLetter(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

func isAlphanumeric(r rune) bool { return IsLetter(r) || isDigit(r) }

// IsAlphanumericOr reports whether text consists of ASCII letters, digits and characters in extra.
func IsAlphanumericOr(text, extra string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return !isAlphanumeric(r) && !strings.ContainsRune(extra, r) })
}

// IsName reports whether text is not empty and has the format described by NameFormat.
func IsName(text string) bool {
	return text != "" && IsAlphanumericOr(text, "-_.") && isAlphanumeric(rune(text[0])) && isAlphanumeric(rune(text[len(text)-1]))
}

// IsHostLabel reports whether text is one label of a host name, in any case (RFC 1123, 2.1).
func IsHostLabel(text string) bool {
	return len(text) <= maxLabelLen && IsName(text) && !strings.ContainsAny(text, "_.")
}

// IsDecimal reports whether text is an unsigned decimal number. It rejects leading zeros, because
// YAML 1.1 reads such numbers as octal.
func IsDecimal(text string) bool {
	hasLeadingZero := len(text) > 1 && text[0] == '0'
	if text == "" || hasLeadingZero {
		return false
	}
	return !strings.ContainsFunc(text, func(r rune) bool { return !isDigit(r) })
}

// TooLong returns the error for a string whose length exceeds limit.
func TooLong(length, limit int) error {
	return diag.NewError(fmt.Sprintf("is too long: %d characters", length), fmt.Sprintf("use at most %d", limit))
}

// DNSLabel checks the name of a resource, which must be a lowercase RFC 1123 label.
func DNSLabel(text string) error {
	switch {
	case len(text) > maxLabelLen:
		return TooLong(len(text), maxLabelLen)
	case !IsHostLabel(text) || strings.ToLower(text) != text:
		return diag.NewError(diag.Quote(text)+" is not a DNS label",
			"use lowercase letters, digits and '-', starting and ending with a letter or digit")
	}
	return nil
}

// DNSName checks a host or domain name without a trailing dot (RFC 1123, 2.1).
func DNSName(text string) error {
	invalidLabel := func(label string) bool { return !IsHostLabel(label) }
	if len(text) > maxDNSNameLen || slices.ContainsFunc(strings.Split(text, "."), invalidLabel) {
		return diag.NewError(diag.Quote(text)+" is not a DNS name", "use labels of letters, digits and '-', separated by dots")
	}
	return nil
}

// ChassisName checks the name of a chassis, which becomes part of a comma-separated list
// (ovn-nb(5), options:requested-chassis).
func ChassisName(text string) error { return OVNIdentifier(text, "chassis name") }

// OVNIdentifier checks that text is printable ASCII without any character that is a delimiter or
// quote in OVN's expressions and lists. The noun describes the value in the error.
func OVNIdentifier(text, noun string) error {
	const forbidden = "\"'`\\,;{}()"
	isUnprintable := func(r rune) bool { return r <= ' ' || r > '~' }
	if text == "" || len(text) > maxIdentifierLen || strings.ContainsAny(text, forbidden) || strings.ContainsFunc(text, isUnprintable) {
		return diag.NewError("invalid "+noun+" "+diag.Quote(text),
			fmt.Sprintf("use 1 to %d printable ASCII characters other than spaces and %s", maxIdentifierLen, forbidden))
	}
	return nil
}

// LabelKey checks a label key against the Kubernetes syntax
// (https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/).
func LabelKey(text string) error { return checkQualifiedName(text, "label key") }

// AnnotationKey checks an annotation key, which has the same syntax as a label key.
func AnnotationKey(text string) error { return checkQualifiedName(text, "annotation key") }

func checkQualifiedName(text, noun string) error {
	name := text
	if prefix, rest, ok := strings.Cut(text, "/"); ok {
		if DNSName(prefix) != nil || strings.ToLower(prefix) != prefix {
			return diag.NewError("invalid "+noun+" "+diag.Quote(text), "the part before the slash must be a lowercase DNS name")
		}
		name = rest
	}

	if len(name) > maxLabelLen || !IsName(name) {
		return diag.NewError("invalid "+noun+" "+diag.Quote(text), "use 1 to 63 "+NameFormat)
	}
	return nil
}

// LabelValue checks a label value against the Kubernetes syntax. The value may be empty.
func LabelValue(text string) error {
	if text == "" {
		return nil
	}
	if len(text) > maxLabelLen || !IsName(text) {
		return diag.NewError("invalid label value "+diag.Quote(text), "use at most 63 "+NameFormat)
	}
	return nil
}

// Description checks that text is a single line of at most 255 characters.
func Description(text string) error {
	if n := utf8.RuneCountInString(text); n > maxDescriptionLen {
		return TooLong(n, maxDescriptionLen)
	}
	return SingleLine(text)
}

// SingleLine checks that text contains no control characters.
func SingleLine(text string) error {
	if strings.ContainsFunc(text, unicode.IsControl) {
		return diag.NewError(diag.Quote(text)+" contains a control character", "use a single line of text")
	}
	return nil
}
