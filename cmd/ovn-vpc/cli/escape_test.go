package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// hostileText erases a line, starts another and reverses the rest.
const (
	hostileText = "a\r\x1b[2K\nb\u202e"
	escapedText = `a\r\x1b[2K\nb\u202e`
)

// captureCommand runs a command without a configuration file, and returns all of its output.
func captureCommand(t *testing.T, args ...string) string {
	t.Setenv("OVN_VPC_CONFIG", os.DevNull)
	var out strings.Builder
	run(args, strings.NewReader(""), &out, &out)
	return out.String()
}

func TestFileNamesAreEscaped(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, hostileText+".yaml"), []byte("kind: ["), 0o600))

	require.Contains(t, captureCommand(t, "validate", "-f", dir), escapedText+".yaml:1:1: error")
	require.Contains(t, captureCommand(t, "validate", "-f", dir, "-o", "json"), "a\\r\\u001b[2K\\nb\u202e.yaml")
}

func TestTextFromAServerIsEscapedOnlyForPeople(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("name") == "other" {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			_ = json.NewEncoder(w).Encode(map[string]any{"status": http.StatusForbidden, "detail": "a\x1b[2K\u202e"})
			return
		}

		w.Header().Set("Content-Type", "application/json")
		vpc := map[string]any{
			"apiVersion": "ovn-vpc/v1", "kind": "VPC", "spec": map[string]any{},
			"metadata": map[string]any{"name": "shop", "labels": map[string]string{"team": hostileText}},
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"items": []any{vpc}})
	}))
	defer server.Close()
	get := func(args ...string) string {
		return captureCommand(t, append([]string{"--server", server.URL, "get"}, args...)...)
	}

	require.Contains(t, get("vpc", "other"), `a\x1b[2K\u202e`)
	require.Contains(t, get("vpc", "shop", "-o", "wide"), "team="+escapedText)
	require.Contains(t, get("vpc", "shop", "-o", "yaml"), "team: \"a\\r\\e[2K\\nb\u202e\"")
	require.Equal(t, hostileText, get("vpc", "shop", "-o", "jsonpath={.metadata.labels.team}"))
}
