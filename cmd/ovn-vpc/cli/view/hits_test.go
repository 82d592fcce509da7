package view

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestWarnRecentNamesOnlyRecentRules(t *testing.T) {
	var notices strings.Builder
	printer := &Printer{Err: &notices}
	old := api.RuleHits{ACL: "app", Rule: 20}
	printer.WarnRecent([]api.RuleHits{old})
	require.Empty(t, notices.String())

	printer.WarnRecent([]api.RuleHits{{ACL: "app", Rule: 10, Recent: true}, old})
	require.Contains(t, notices.String(), "warning: less than a day of traffic was counted for 1 rule, which may still be needed: app/rule 10 (")
}
