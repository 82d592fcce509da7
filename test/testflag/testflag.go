// Package testflag holds the settings that all tests share.
//
// By default tests use a fixed seed and few random cases. Two environment
// variables change that:
//
//	OVN_VPC_TEST_SEED=N   seed for all random input, a positive integer (default 1)
//	OVN_VPC_TEST_LONG=1   long mode: full case counts and the slow tests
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

	"pgregory.net/rapid"
)

const (
	seedEnv = "OVN_VPC_TEST_SEED"
	longEnv = "OVN_VPC_TEST_LONG"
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
func Seed() uint64 {
	text := cmp.Or(os.Getenv(seedEnv), "1")
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil || seed == 0 {
		panic(fmt.Sprintf("%s=%s: must be a positive integer", seedEnv, text))
	}
	return seed
}

// Long reports whether long mode is on. It panics if OVN_VPC_TEST_LONG is
// invalid.
func Long() bool {
	text := cmp.Or(os.Getenv(longEnv), "0")
	long, err := strconv.ParseBool(text)
	if err != nil {
		panic(fmt.Sprintf("%s=%s: must be 0 or 1", longEnv, text))
	}
	return long
}

// LongOnly skips the test unless long mode is on. The summary of `make test`
// lists the test as skipped.
func LongOnly(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skip("runs in make test-all, or with " + longEnv + "=1")
	}
}

// Size returns long in long mode and short otherwise.
func Size[T any](short, long T) T {
	if Long() {
		return long
	}
	return short
}

// Cases returns the number of random cases to try: the value of -cases if it
// is set, and Size(short, long) otherwise. Call it from within a test.
func Cases(short, long int) int {
	if *cases > 0 {
		return *cases
	}
	return Size(short, long)
}

// Check is rapid.Check with Cases(short, long) cases, for slow properties. It
// changes a global setting of rapid, so it panics in a parallel test.
func Check(t *testing.T, short, long int, property func(*rapid.T)) {
	t.Helper()
	count := strconv.Itoa(Cases(short, long))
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
