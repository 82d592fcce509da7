package lint_test

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
)

// TestGolden lints VPC v of each archive. The optional file "used" gives the address usage in lines
// of the form "TIER FAMILY COUNT".
func TestGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "want", renderArchive)
}

func renderArchive(t *testing.T, archive *txtar.Archive) []byte {
	resources, used := loadArchive(t, archive)
	found, err := lint.Check(context.Background(), "v", resources, used)
	require.NoError(t, err)
	require.Empty(t, found.Errors())
	return []byte(found.String())
}

func loadArchive(t *testing.T, archive *txtar.Archive) ([]*model.Resource, lint.UsageFunc) {
	var inputs []manifest.Input
	var used lint.UsageFunc
	for _, f := range archive.Files {
		switch f.Name {
		case "want":
		case "used":
			used = parseUsage(t, string(f.Data))
		default:
			inputs = append(inputs, manifest.Input{Name: f.Name, Data: f.Data})
		}
	}
	set, found := manifest.Load(inputs...)
	found = append(found, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return true })...)
	require.Empty(t, found.Errors(), found.String())
	return set.Resources, used
}

func parseUsage(t *testing.T, text string) lint.UsageFunc {
	numbers := map[string]uint64{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		n, err := strconv.ParseUint(words[2], 10, 64)
		require.NoError(t, err)
		numbers[words[0]+" "+words[1]] = n
	}
	return func(tier string, f traffic.Family) uint64 { return numbers[tier+" "+f.String()] }
}

func TestExamplesHaveNoWarnings(t *testing.T) {
	entries, err := os.ReadDir("../../../examples")
	require.NoError(t, err)
	for _, e := range entries {
		if !e.IsDir() || e.Name() == "opentofu" { // that example has no YAML
			continue
		}
		dir := filepath.Join("../../../examples", e.Name())
		inputs, found := manifest.ReadPaths([]string{dir}, nil)
		require.Empty(t, found.String())
		set, found := manifest.Load(inputs...)
		require.Empty(t, found.String())
		for _, vpc := range set.VPCs() {
			found, err := lint.Check(context.Background(), vpc, set.Resources, nil)
			require.NoError(t, err)
			require.Empty(t, found.String(), dir)
		}
	}
}

func TestCountAddressesByTierAndFamily(t *testing.T) {
	guest := func(vpc, name, tier string, addresses ...string) *model.Resource {
		spec := &model.AttachmentSpec{Tier: tier}
		for _, a := range addresses {
			spec.Addresses = append(spec.Addresses, netip.MustParseAddr(a))
		}
		return &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{Name: name, VPC: vpc}, Spec: spec}
	}
	used := lint.CountAddresses("v", []*model.Resource{
		guest("v", "a", "t", "10.0.0.5", "10.0.0.6"), guest("v", "b", "t"), guest("v", "c", "u", "fd00::5"), guest("w", "d", "t"),
		{Kind: model.KindVirtualIP, Metadata: model.Metadata{Name: "e", VPC: "v"}, Spec: &model.VirtualIPSpec{Tier: "t"}},
	})
	require.EqualValues(t, 4, used("t", traffic.IPv4))
	require.EqualValues(t, 2, used("t", traffic.IPv6))
	require.EqualValues(t, 0, used("u", traffic.IPv4))
	require.EqualValues(t, 1, used("u", traffic.IPv6))
}

func TestCheckRejectsMissingACL(t *testing.T) {
	tier := &model.Resource{Kind: model.KindTier, Metadata: model.Metadata{Name: "t", VPC: "v"}, Spec: &model.TierSpec{ACL: "x"}}
	_, err := lint.Check(context.Background(), "v", []*model.Resource{tier}, nil)
	require.ErrorContains(t, err, "ACL v/x not found")
}
