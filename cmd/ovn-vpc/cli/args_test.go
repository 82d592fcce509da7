package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBareWaitMeansSouthbound(t *testing.T) {
	for line, want := range map[string]string{
		"apply -f x --wait":                "apply -f x --wait=sb",
		"apply --wait -f x":                "apply --wait=sb -f x",
		"--nb x delete --wait vpc shop":    "--nb x delete --wait=sb vpc shop",
		"rollback --wait hv shop":          "rollback --wait hv shop",
		"apply -f x --wait=hv":             "apply -f x --wait=hv",
		"apply -f x --wait forever":        "apply -f x --wait forever",
		"delete attachment a --wait hb":    "delete attachment a --wait hb",
		"apply -f --wait":                  "apply -f --wait",
		"apply -f x -- --wait":             "apply -f x -- --wait",
		"get tiers --wait":                 "get tiers --wait",
		"__complete apply -f x --wait --w": "__complete apply -f x --wait --w",
	} {
		require.Equal(t, want, strings.Join(expandBareWait(strings.Fields(line)), " "))
	}
}
