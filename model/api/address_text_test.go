package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// listOf formats the numbers from 1 to count.
func listOf(format string, count int) string {
	var items []string
	for i := range count {
		items = append(items, fmt.Sprintf(format, i+1))
	}
	return strings.Join(items, ", ")
}

func TestShortenAddresses(t *testing.T) {
	hosts := func(count int) string { return listOf("10.0.%d.7", count) }
	for name, c := range map[string]struct{ text, want string }{
		"one address too many": {"tcp 22 from " + hosts(21), "tcp 22 from " + hosts(8) + " and 13 more"},
		"each list by itself": {
			"all from 10.0.0.0/8 (except " + hosts(30) + ") to " + hosts(40) + " via gateway a",
			"all from 10.0.0.0/8 (except " + hosts(8) + " and 22 more) to " + hosts(8) + " and 32 more via gateway a",
		},
		"the widest come first": {
			hosts(30) + ", 10.9.0.0/24, 10.10.0.2-10.10.255.254",
			"10.10.0.2-10.10.255.254, 10.9.0.0/24, " + hosts(6) + " and 24 more",
		},
		"the whole IPv6 internet": {hosts(30) + ", ::/0", "::/0, " + hosts(7) + " and 23 more"},
		"a public host among private networks": {
			listOf("10.%d.0.0/16", 30) + ", 198.51.100.7",
			"10.1.0.0/16, 198.51.100.7, " + strings.TrimPrefix(listOf("10.%d.0.0/16", 7), "10.1.0.0/16, ") + " and 23 more",
		},
		"IPv6 hosts": {"all from " + listOf("fd00::%d", 30), "all from " + listOf("fd00::%d", 8) + " and 22 more"},
	} {
		require.Equal(t, c.want, api.ShortenAddresses(c.text), name)

		_, err := api.ParseOpening("a -> b all from " + c.want)
		require.ErrorContains(t, err, "it is shortened", name)
	}

	for _, text := range []string{"tcp " + listOf("%d", 50), "all from " + hosts(20) + " to " + hosts(20), listOf("a.%d", 50)} {
		require.Equal(t, text, api.ShortenAddresses(text))
	}
}
