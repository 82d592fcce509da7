package engine_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/nbdump"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Each case applies random files A, then random files B with a prune, and then A with a prune.
func TestRevertingRandomFilesRestoresSpecsAndRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	compared, skipped := 0, 0
	for i := range testflag.Cases(6, 100) {
		scenario := oracle.Generate(testflag.Seed() + uint64(i))
		f.run(fmt.Sprint(scenario.Seed), "", func(t *testing.T, f *fixture) {
			a := omitAddresses(scenario.Manifest).String()
			f.apply(a)
			specs := f.export()
			rows := f.dumpRows()

			b := f.pruneToRandomFiles(rand.New(rand.NewPCG(scenario.Seed, 0)), scenario)
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("files A:\n%s\nfiles B:\n%s", a, b)
				}
			})
			specsOfB := f.export()

			require.NoError(t, f.tryPrune(a))
			require.True(t, f.plan(a).Empty())
			if hasTakenAddress(specs, specsOfB) {
				skipped++
				return
			}
			compared++
			require.Equal(t, encode(t, specs), encode(t, f.export()))

			// A tier keeps dropping the packets of a deleted member of a security group: see docs/design/released-ports.md.
			if !hasNewMember(specs, specsOfB) {
				require.Equal(t, rows, f.dumpRows())
			}
		})
	}
	require.GreaterOrEqual(t, compared, skipped, "B has taken an address too often to prove anything")
}

// omitAddresses returns the documents without the addresses that ovn-vpc can choose. The generator fixes all of them.
func omitAddresses(documents oracle.Manifest) (result oracle.Manifest) {
	for _, d := range documents {
		d = maps.Clone(d)
		spec := maps.Clone(d["spec"].(oracle.Document))
		d["spec"] = spec

		switch model.Kind(d["kind"].(string)) {
		case model.KindTier:
			isDefault := func(addr any) bool { return strings.HasSuffix(fmt.Sprint(addr), ".1") }
			spec["gatewayAddresses"] = slices.DeleteFunc(slices.Clone(spec["gatewayAddresses"].([]any)), isDefault)
		case model.KindAttachment:
			spec["ipFamilies"] = listFamilies(spec["addresses"].([]any))
			delete(spec, "addresses")
		case model.KindVirtualIP, model.KindGateway:
			delete(spec, "addresses")
		case model.KindFloatingIP, model.KindLoadBalancer, model.KindPortForward:
			if spec["address"].(netip.Addr).Is4() { // the default family
				delete(spec, "address")
			}
			delete(spec, "targetAddress")
		}
		result = append(result, d)
	}
	return result
}

func listFamilies(addresses []any) (families []model.IPFamily) {
	for _, addr := range addresses {
		if addr.(netip.Addr).Is4() {
			families = append(families, model.IPv4)
		} else {
			families = append(families, model.IPv6)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(families)))
}

// pruneToRandomFiles applies a variant of the stored scenario with a prune, and returns its text. The variant has some
// other choices, lacks some resources together with their users, and has a new guest.
func (f *fixture) pruneToRandomFiles(r *rand.Rand, scenario *oracle.Scenario) string {
	for {
		variant := scenario
		for range r.IntN(4) {
			if edited := variant.Edit(r, oracle.Pick(r, variant.ListTopics()...)); edited != nil {
				variant = edited
			}
		}
		documents := omitAddresses(variant.Manifest)
		documents = append(documents, oracle.NewDocument("Attachment", scenario.VPCs[0], "new", oracle.Document{"tier": "t0"}))
		text := dropResources(r, documents).String()

		err := f.tryPrune(text)
		if !hasErrorType[*api.InvalidError](err) {
			require.NoError(f.t, err)
			return text
		}
	}
}

// dropResources removes random resources of the VPCs, and those that need them.
func dropResources(r *rand.Rand, documents oracle.Manifest) oracle.Manifest {
	resources := load(documents.String()).Resources
	percent := oracle.Pick(r, 0, 10, 30, 100)
	isDropped := map[model.ID]bool{}
	for _, resource := range resources {
		isDropped[resource.ID()] = !resource.Kind.Global() && oracle.Chance(r, percent)
	}

	needsDropped := func(resource *model.Resource) bool {
		isPublic := resource.Kind == model.KindFloatingIP || resource.Kind == model.KindPortForward || resource.Metadata.Name == "public"
		if isPublic && isDropped[model.ID{Kind: model.KindGateway, VPC: resource.Metadata.VPC, Name: "public"}] {
			return true
		}
		return slices.ContainsFunc(resource.Refs(), func(ref model.Ref) bool { return isDropped[ref.To] })
	}
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for _, resource := range resources {
			if !isDropped[resource.ID()] && needsDropped(resource) {
				isDropped[resource.ID()] = true
				hasGrown = true
			}
		}
	}

	return slices.DeleteFunc(documents, func(d oracle.Document) bool {
		metadata := d["metadata"].(oracle.Document)
		vpc, _ := metadata["vpc"].(string)
		return isDropped[model.ID{Kind: model.Kind(d["kind"].(string)), VPC: vpc, Name: metadata["name"].(string)}]
	})
}

// hasTakenAddress reports whether an address of the first resources has passed to other holders in the second.
func hasTakenAddress(first, second []*model.Resource) bool {
	listHolders := func(resources []*model.Resource) map[string][]model.ID {
		holders := map[string][]model.ID{}
		for _, r := range resources {
			for _, c := range r.Claims() {
				if r.HasAddress(c.Value) {
					holders[c.Key()] = append(holders[c.Key()], r.ID())
				}
			}
		}
		return holders
	}

	before := listHolders(first)
	for key, holders := range listHolders(second) {
		staysWithHolder := slices.ContainsFunc(holders, func(id model.ID) bool { return slices.Contains(before[key], id) })
		if len(before[key]) > 0 && !staysWithHolder {
			return true
		}
	}
	return false
}

// hasNewMember reports whether the second resources have a member of a security group that the first lack.
func hasNewMember(first, second []*model.Resource) bool {
	return slices.ContainsFunc(second, func(r *model.Resource) bool {
		spec, isAttachment := r.Spec.(*model.AttachmentSpec)
		isSame := func(other *model.Resource) bool { return other.ID() == r.ID() }
		return isAttachment && len(spec.SecurityGroups) > 0 && !slices.ContainsFunc(first, isSame)
	})
}

// dumpRows returns the OVN rows as text. It omits the NAT rows that let former backends finish their connections,
// because a revert must not end those connections either. The address set of those rows needs no exception,
// because each random load balancer has a UDP listener, which needs that set too.
func (f *fixture) dumpRows() string {
	var rows []nbdb.Row
	isOmitted := map[string]bool{}
	for _, row := range f.rows(translate.Tables()...) {
		if strings.Contains(row.IDs()[translate.KeyKey], "/former-backend/") {
			isOmitted[row.ID()] = true
		} else {
			rows = append(rows, row)
		}
	}
	for _, row := range rows {
		if router, isRouter := row.(*nbdb.LogicalRouter); isRouter {
			router.Nat = slices.DeleteFunc(router.Nat, func(uuid string) bool { return isOmitted[uuid] })
		}
	}

	var text strings.Builder
	require.NoError(f.t, nbdump.Write(&text, nbdb.Fragment{Rows: rows}))
	return text.String()
}
