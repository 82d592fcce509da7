package view

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestHistorySaysThatExpiredChangeIsStillInEffect(t *testing.T) {
	expired := &api.Unconfirmed{VPC: "shop", Number: 4, Until: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}
	output := captureOutput(t, func(p *Printer) { p.PrintHistory(&api.History{VPC: "shop", Unconfirmed: expired}) })

	require.Contains(t, output, "Revision 4 is still in effect, although it was not confirmed by 2020-01-01T00:00:00Z")
	require.Contains(t, output, `"ovn-vpc rollback shop --to 3"`)
	require.NotContains(t, output, "awaits confirmation")
}
