package diag_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

func TestEscapeLeavesOnlyPlainText(t *testing.T) {
	for text, want := range map[string]string{
		"a\r\x1b[2K\n\tb\x7f":            `a\r\x1b[2K\n\tb\x7f`,
		"\u009b2K \x9b2K \u0085":         `\u009b2K \x9b2K \u0085`,
		"\u202e\u2066\u200f\u061c\u2028": `\u202e\u2066\u200f\u061c\u2028`,
		"\"größe\" C:\\net 網\n":          `"größe" C:\net 網\n`,
		"می\u200cخواهم \ufffd\u00a0":     "می\u200cخواهم \ufffd\u00a0",
	} {
		require.Equal(t, want, diag.Escape(text))
		require.Equal(t, want, diag.Escape(want))
	}
}
