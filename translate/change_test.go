package translate_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Each resource of each golden file is created once, while the others stay.
func TestFragmentsCalledTheSameAreEqual(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)

	compared := 0
	for _, path := range paths {
		archive, err := txtar.ParseFile(path)
		require.NoError(t, err)
		resources := loadArchive(t, archive)
		after := model.NewGraph(resources...)

		for _, created := range resources {
			before := after.Clone()
			before.Delete(created.ID())

			translator := translate.NewAfterChange("default", before, after)
			for _, r := range resources {
				f, isSame, err := translator.CompareFragment(before.Get(r.ID()), r)
				require.NoError(t, err)
				if isSame {
					old := translateOne(t, r, translate.New("default", before))
					require.Equal(t, old, f, "%s: %s, when %s is created", path, r.ID(), created.ID())
					compared++
				}
			}
		}
	}
	require.Positive(t, compared)
}

func TestRuleEditTranslatesOnlyItsUsersTwice(t *testing.T) {
	archive, err := txtar.ParseFile("testdata/security-group.txtar")
	require.NoError(t, err)
	resources := loadArchive(t, archive)
	before := model.NewGraph(resources...)

	listChanged := func(id model.ID, spec model.Spec) (changed []string) {
		after := before.Clone()
		after.Put(before.Get(id).WithSpec(spec))

		translator := translate.NewAfterChange("default", before, after)
		for _, r := range model.Structure(after, "shop") {
			_, isSame, err := translator.CompareFragment(before.Get(r.ID()), r)
			require.NoError(t, err)
			if !isSame {
				changed = append(changed, r.ID().String())
			}
		}
		return changed
	}

	group := model.ID{Kind: model.KindSecurityGroup, VPC: "shop", Name: "front"}
	require.Equal(t, []string{"SecurityGroup shop/front"}, listChanged(group, &model.SecurityGroupSpec{}))

	acl := model.ID{Kind: model.KindACL, VPC: "shop", Name: "web"}
	require.ElementsMatch(t, []string{"VPC shop", "ACL shop/web", "SecurityGroup shop/front", "Tier shop/app", "Tier shop/web"},
		listChanged(acl, &model.ACLSpec{}))
}
