package api_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestCutChangesKeepsAShareForWhatCloses(t *testing.T) {
	const (
		inbound = "+ outside -> a all\n"
		peer    = "+ peer/ops -> a all\n"
		opened  = "+ a -> b all\n"
		closed  = "- b -> c all\n"
		replies = "~ c -> d all, replies dropped\n"
		note    = "note: a remark\n"
	)
	times := strings.Repeat
	for name, c := range map[string]struct{ text, kept, rest string }{
		"everything fits": {text: times(opened, 5) + closed + note, kept: times(opened, 5) + closed + note},
		"one closing":     {text: times(opened, 9) + closed + note, kept: times(opened, 5) + closed + note, rest: "and 4 more: 4 opened"},
		"one opening":     {text: opened + times(closed, 9), kept: opened + times(closed, 5), rest: "and 4 more: 4 closed"},
		"many of each": {
			text: times(inbound, 5) + peer + times(opened, 3) + times(closed, 4) + replies,
			kept: times(inbound, 4) + times(closed, 2),
			rest: "and 8 more: 5 opened (2 from outside), 2 closed, 1 with changed replies",
		},
	} {
		lines, rest := api.CutChanges(c.text, 6)
		require.Equal(t, c.kept, strings.Join(lines, ""), name)
		require.Equal(t, c.rest, rest, name)
	}
}

func TestDifferenceGivesEachPositionOnce(t *testing.T) {
	line := func(effect api.Effect, from string, rules ...int) api.ChangeLine {
		l := api.ChangeLine{Effect: effect, From: []string{from}, To: []string{"web"}, Traffic: "tcp 80"}
		for _, number := range rules {
			l.By = append(l.By, api.Decision{ACL: "web", Rule: number, File: "shop.yaml", Line: number + 10})
		}
		return l
	}
	diff := api.Difference{
		Exposure: api.ExposureDifference{Lines: []api.ChangeLine{line(api.EffectOpens, "outside", 1), line(api.EffectCloses, "outside", 1)}},
		Lines:    []api.ChangeLine{line(api.EffectOpens, "app", 1, 2), line(api.EffectOpens, "db", 2), line(api.EffectCloses, "ops", 2, 3)},
	}

	require.Equal(t, ""+
		"+ outside -> web tcp 80   by web/rule 1 (shop.yaml:11)\n"+
		"- outside -> web tcp 80   by web/rule 1\n"+
		"+ app -> web tcp 80   by web/rule 1, web/rule 2 (shop.yaml:12)\n"+
		"+ db -> web tcp 80   by web/rule 2\n"+
		"- ops -> web tcp 80   by web/rule 2, web/rule 3 (shop.yaml:13)\n", diff.Exposure.String()+diff.String())
	require.Equal(t, "shop.yaml", diff.Lines[1].By[0].File, "JSON keeps all positions")
}
