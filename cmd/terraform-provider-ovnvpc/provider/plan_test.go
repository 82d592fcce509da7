package provider

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestRenamedTierIsFoundByAPrefix(t *testing.T) {
	web := values{"cidrs": []any{"10.0.1.0/24", "fd00:0:0:1::/64"}}
	db := values{"cidrs": []any{"10.0.2.0/24"}}
	prior := values{mapKeyOf(model.KindTier): values{"web": web, "db": db}}

	for name, c := range map[string]struct {
		cidrs any
		want  values
	}{
		"same prefixes":        {[]any{"10.0.2.0/24"}, db},
		"gains a prefix":       {[]any{"10.0.9.0/24", "10.0.2.0/24"}, db},
		"loses a prefix":       {[]any{"10.0.1.0/24"}, web},
		"one prefix unknown":   {[]any{unknown{}, "10.0.1.0/24"}, web},
		"other prefix":         {[]any{"10.0.9.0/24"}, nil},
		"overlapping prefix":   {[]any{"10.0.2.0/23"}, nil},
		"all prefixes unknown": {unknown{}, nil},
	} {
		require.Equal(t, c.want, findRenamedTier(prior, values{"cidrs": c.cidrs}), name)
	}

	require.Nil(t, findRenamedTier(nil, db), "a new VPC has no state")
}
