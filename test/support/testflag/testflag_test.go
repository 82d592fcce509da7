package testflag_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestLongModeSelectsSize(t *testing.T) {
	for value, want := range map[string]string{"": "normal", "0": "normal", "1": "long"} {
		t.Setenv("OVN_VPC_TEST_LONG", value)
		require.Equal(t, want, testflag.Size("normal", "long"))
	}
	t.Setenv("OVN_VPC_TEST_LONG", "yes")
	require.Panics(t, func() { testflag.Long() })
}

func TestFullLevelComesFromEnvironment(t *testing.T) {
	for _, c := range []struct {
		full, long string
		want       bool
	}{
		{full: "", long: "", want: false},
		{full: "0", long: "0", want: false},
		{full: "1", long: "0", want: true},
		{full: "0", long: "1", want: true},
	} {
		t.Setenv("OVN_VPC_TEST_FULL", c.full)
		t.Setenv("OVN_VPC_TEST_LONG", c.long)
		require.Equal(t, c.want, testflag.Full(), "%+v", c)
	}
}

func TestSeedComesFromEnvironment(t *testing.T) {
	for value, want := range map[string]uint64{"": 1, "42": 42} {
		t.Setenv("OVN_VPC_TEST_SEED", value)
		require.Equal(t, want, testflag.Seed())
	}
	// rapid would replace 0 with a seed that nobody can replay.
	t.Setenv("OVN_VPC_TEST_SEED", "0")
	require.Panics(t, func() { testflag.Seed() })
}

func TestSlowdownScalesDeadlines(t *testing.T) {
	for value, want := range map[string]time.Duration{"": time.Minute, "3": 3 * time.Minute} {
		t.Setenv("OVN_VPC_TEST_SLOWDOWN", value)
		require.Equal(t, want, testflag.Scale(time.Minute))
	}
}

func TestRapidIsRepeatable(t *testing.T) {
	draw := func() (values []int) {
		testflag.Check(t, 20, 30, func(t *rapid.T) { values = append(values, rapid.Int().Draw(t, "value")) })
		return values
	}
	require.Equal(t, draw(), draw())
}

// Otherwise `go test ./... -cases 2000` fails.
func TestEveryTestKnowsTheFlags(t *testing.T) {
	const module = "github.com/ovn-vpc/ovn-vpc"
	out, err := exec.CommandContext(t.Context(), "go", "list", "-test", "-json=ImportPath,Deps", module+"/...").Output()
	require.NoError(t, err)
	tests := 0
	for packages := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct {
			ImportPath string
			Deps       []string
		}
		err := packages.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		if strings.HasSuffix(p.ImportPath, ".test") {
			tests++
			require.Truef(t, slices.Contains(p.Deps, module+"/test/support/testflag"),
				"the tests of %s import no testflag: import it, if only for its flags", strings.TrimSuffix(p.ImportPath, ".test"))
		}
	}
	require.Positive(t, tests)
}
