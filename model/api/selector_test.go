package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestSelectorMatchesLikeKubernetes(t *testing.T) {
	labels := map[string]string{"env": "prod", "example.com/app": "web", "empty": "", "in": "notin"}
	for text, want := range map[string]bool{
		"": true, " ": true,
		"env=prod": true, "env == prod": true, "env=dev": false, "env=": false, "empty=": true, "absent=": false,
		"env!=prod": false, "env != dev": true, "absent!=x": true, "empty!=": false,
		"env in (dev, prod)": true, "env in(dev)": false, "absent in (a,)": false, "empty in (a,)": true, "in in (notin)": true,
		"env notin (dev,prod)": false, "env notin ( dev , test )": true, "absent notin (a,b)": true,
		"env": true, "empty": true, "absent": false, "!env": false, "! absent": true,
		"env in (dev,prod), example.com/app=web,!absent": true, "env=prod,env=dev": false,
	} {
		selector, err := api.ParseSelector(text)
		require.NoError(t, err, text)
		require.Equal(t, want, selector.Matches(labels), text)
		again, err := api.ParseSelector(selector.String())
		require.NoError(t, err, text)
		require.Equal(t, selector, again, text)
	}
}

func TestParseSelectorRejectsInvalidSyntax(t *testing.T) {
	for _, text := range []string{"=", "=a", "!", ",", "a,,b", "!a=b", "a=b=c", "a===b", "a b", "a=b c", "a in", "a in b", "a in (b",
		"a in (b c)", "a in (b))", "a IN (b)", "a>1", "a=(b)", "\x00=b"} {
		_, err := api.ParseSelector(text)
		require.ErrorContains(t, err, "invalid label selector", text)
	}
}
