// Package testflag holds the settings that all tests share.
//
// There are three levels of tests, and each includes the previous one:
//
//	go test -short        short level: only the tests that need nothing but Go
//	go test               default level: also OVN and real packets
//	OVN_VPC_TEST_FULL=1   full level, as in CI: also the browser, promtool and the slower tests
//
// Tests use a fixed seed and few random cases. Two more variables change that:
//
//	OVN_VPC_TEST_SEED=N   seed for all random input, a positive integer (default 1)
//	OVN_VPC_TEST_LONG=1   long mode: the full level with many more cases, and the slowest tests
//
// OVN_VPC_TEST_SLOWDOWN=N multiplies the deadlines that tests set by N, for a slow or busy machine.
//
// Every package with tests imports this package. The import seeds rapid and
// defines the flags -cases and -update, so that `go test ./... -update` works.
// It also hides the host's configuration files from the programs that tests start.
package testflag

import (
	"cmp"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const (
	seedEnv = "OVN_VPC_TEST_SEED"
	fullEnv = "OVN_VPC_TEST_FULL"
	longEnv = "OVN_VPC_TEST_LONG"

	slowdownEnv = "OVN_VPC_TEST_SLOWDOWN"
)

var (
	cases  = flag.Int("cases", 0, "number of random cases per test; 0 uses each test's default")
	update = flag.Bool("update", false, "rewrite the golden files")

	generators sync.Map // name to *rand.Rand
)

// The command line is parsed later, so an explicit -rapid.seed still wins.
func init() {
	if err := flag.Set("rapid.seed", strconv.FormatUint(Seed(), 10)); err != nil {
		panic(err)
	}
	// A script of package cli runs this binary as ovn-vpc, and sets the variable itself.
	if filepath.Base(os.Args[0]) != "ovn-vpc" {
		os.Setenv("OVN_VPC_CONFIG", os.DevNull)
	}
}

// Seed returns the seed for random test input. It panics if OVN_VPC_TEST_SEED
// is invalid.
func Seed() uint64 { return readPositive(seedEnv) }

// Scale returns the deadline for a wait that may take d on two idle cores. Use it only for a deadline
// that a passing test does not reach. It panics if OVN_VPC_TEST_SLOWDOWN is invalid.
func Scale(d time.Duration) time.Duration { return d * time.Duration(readPositive(slowdownEnv)) }

// readPositive returns the number in an environment variable, or 1 if it is unset. It panics if the value is invalid.
func readPositive(variable string) uint64 {
	text := cmp.Or(os.Getenv(variable), "1")
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number == 0 {
		panic(fmt.Sprintf("%s=%s: must be a positive integer", variable, text))
	}
	return number
}

// isEnabled reports whether an environment variable is 1. It panics if the value is invalid.
func isEnabled(variable string) bool {
	text := cmp.Or(os.Getenv(variable), "0")
	if text != "0" && text != "1" {
		panic(fmt.Sprintf("%s=%s: must be 0 or 1", variable, text))
	}
	return text == "1"
}

// SkipIfShort skips the test under -short. The reason completes the sentence "The test ...", as in
// "needs OVN". The test is skipped even if the host has what it needs, so that -short runs the same
// tests everywhere.
func SkipIfShort(t testing.TB, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip(reason + "; runs without -short")
	}
}

// Full reports whether the tests run at the full level, which long mode implies. It panics if
// OVN_VPC_TEST_FULL is invalid.
func Full() bool { return isEnabled(fullEnv) || Long() }

// FullOnly skips the test below the full level.
func FullOnly(t testing.TB) {
	t.Helper()
	if !Full() {
		t.Skip("runs in make test FULL=1, or with " + fullEnv + "=1")
	}
}

// Long reports whether long mode is on. It panics if OVN_VPC_TEST_LONG is
// invalid.
func Long() bool { return isEnabled(longEnv) }

// LongOnly skips the test unless long mode is on.
func LongOnly(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skip("runs in make test-all, or with " + longEnv + "=1")
	}
}

// Size returns long in long mode and normal otherwise.
func Size[T any](normal, long T) T {
	if Long() {
		return long
	}
	return normal
}

// Cases returns the number of random cases to try: the value of -cases if it
// is set, and Size(normal, long) otherwise. Call it from within a test.
func Cases(normal, long int) int {
	if *cases > 0 {
		return *cases
	}
	return Size(normal, long)
}

// Check is rapid.Check with Cases(normal, long) cases, for slow properties. It
// changes a global setting of rapid, so it panics in a parallel test.
func Check(t *testing.T, normal, long int, property func(*rapid.T)) {
	t.Helper()
	count := strconv.Itoa(Cases(normal, long))
	t.Setenv("RAPID_CHECKS", count) // Setenv is the call that rejects parallel tests.
	checks := flag.Lookup("rapid.checks").Value
	defer checks.Set(checks.String())
	if err := checks.Set(count); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property)
}

// Rand returns the random generator with the given name, usually t.Name(). Its
// sequence depends only on Seed and the name. Calls with the same name share
// one generator, which is safe for concurrent use.
func Rand(name string) *rand.Rand {
	source := rand.NewPCG(Seed(), uint64(crc32.ChecksumIEEE([]byte(name))))
	generator, _ := generators.LoadOrStore(name, rand.New(&lockedSource{source: source}))
	return generator.(*rand.Rand)
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// Update reports whether -update asks to rewrite the golden files.
func Update() bool { return *update }
