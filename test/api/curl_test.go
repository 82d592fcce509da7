package api_test

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
)

// curlCommand returns a shell command that reproduces the request.
func (r *request) curlCommand(base string) string {
	quote := func(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
	command := "curl -i --path-as-is -X " + quote(r.method) + " " + quote(base+r.requestURI())
	for _, name := range slices.Sorted(maps.Keys(r.header)) {
		for _, value := range r.header[name] {
			command += " -H " + quote(name+": "+value)
		}
	}
	switch printable := !bytes.ContainsFunc(r.body, func(c rune) bool { return c < ' ' && c != '\n' || c == '\ufffd' }); {
	case len(r.body) == 0:
		return command
	case printable && len(r.body) < 4000:
		return command + " --data-binary " + quote(string(r.body))
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(r.body) // writing to a buffer cannot fail
	_ = w.Close()
	return "printf %s " + base64.StdEncoding.EncodeToString(packed.Bytes()) + " | base64 -d | gunzip | " + command + " --data-binary @-"
}
