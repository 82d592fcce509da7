// Package textfile reads the text that people save, in UTF-8 or in UTF-16 with a byte order mark.
// The operator ">" of Windows PowerShell writes UTF-16, and some editors start UTF-8 with a mark too.
package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns text as UTF-8, without a byte order mark at its start, and with "\n" as its line breaks.
// It does not check that data without a mark is valid UTF-8.
func Decode(data []byte) []byte {
	// There is no error to handle: the decoder replaces invalid UTF-16 with U+FFFD.
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if !bytes.ContainsRune(text, '\r') {
		return text // avoid two copies
	}

	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// Read returns the decoded content of a file. It returns an error if the file has more than maxBytes,
// which must be a whole number of MiB.
func Read(path string, maxBytes int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()

	data, err := io.ReadAll(io.LimitReader(f, int64(maxBytes)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, maxBytes>>20)
	}
	return Decode(data), nil
}

// EncodeLike returns text in the encoding of a file with the given content, so that it can be appended to that file.
func EncodeLike(content []byte, text string) ([]byte, error) {
	switch {
	case bytes.HasPrefix(content, []byte{0xff, 0xfe}):
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().Bytes([]byte(text))
	case bytes.HasPrefix(content, []byte{0xfe, 0xff}):
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().Bytes([]byte(text))
	}
	return []byte(text), nil
}
