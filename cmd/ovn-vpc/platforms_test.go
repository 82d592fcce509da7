package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestProgramCompilesForOtherSystems checks the types of the program and all its dependencies.
// That takes seconds, while "go build" and "go vet" take minutes for each system.
func TestProgramCompilesForOtherSystems(t *testing.T) {
	testflag.FullOnly(t)
	for _, system := range []string{"darwin", "windows"} {
		t.Run(system, func(t *testing.T) {
			loaded, err := packages.Load(&packages.Config{
				Context: t.Context(),
				Mode:    packages.LoadAllSyntax,
				Env:     append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0"),
			}, ".")
			require.NoError(t, err)
			require.Len(t, loaded, 1)
			for p := range packages.Postorder(loaded) {
				assert.Empty(t, p.Errors, "put code that needs Linux behind a build tag, and replace it in cli/unsupported.go")
			}
		})
	}
}
