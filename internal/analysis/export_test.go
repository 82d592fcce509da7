package analysis

import (
	"slices"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// ForgetKind makes a kind unmodeled until the end of a test, which must not be parallel.
func ForgetKind(t *testing.T, kind model.Kind) {
	i := slices.Index(modeledKinds[:], kind)
	modeledKinds[i] = ""
	t.Cleanup(func() { modeledKinds[i] = kind })
}
