package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestVersionIsTheTagOrAPrerelease(t *testing.T) {
	for module, want := range map[string]string{
		"v1.2.3":                             "v1.2.3",
		"v1.2.3-rc.1":                        "v1.2.3-rc.1",
		"v0.0.0-20260131120000-29c2580abcde": nextRelease + "-dev.20260131120000",
		"v1.2.4-0.20260131120000-29c2580abcde+dirty": "v1.2.4-dev.20260131120000",
		"v1.2.3-rc.1.0.20260131120000-29c2580abcde":  "v1.2.3-rc.1.dev.20260131120000",
		"(devel)": nextRelease + "-dev",
	} {
		assert.Equal(t, want, formatVersion(module))
	}
}
