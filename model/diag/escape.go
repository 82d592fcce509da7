package diag

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsPlainText reports whether a text is valid UTF-8 that a terminal shows as it is, on one line.
func IsPlainText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, needsEscape)
}

// needsEscape reports whether a character is invisible, such as a control or bidirectional character.
// The zero-width joiners are allowed, because Persian, Indic scripts and emoji need them.
func needsEscape(r rune) bool { return !unicode.IsGraphic(r) && r != '\u200c' && r != '\u200d' }

// Escape returns plain text, in the sense of [IsPlainText]. It replaces each other character or byte with
// its escape sequence in Go, such as \n, \x1b or \u202e. Backslashes stay, so escaping twice does no harm.
func Escape(text string) string {
	if IsPlainText(text) {
		return text
	}

	var b strings.Builder
	for text != "" {
		_, size := utf8.DecodeRuneInString(text)
		character := text[:size]
		text = text[size:]

		if !IsPlainText(character) {
			character = strings.Trim(strconv.QuoteToASCII(character), `"`)
		}
		b.WriteString(character)
	}
	return b.String()
}
