package view

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestConditionsAreOKOnlyWithAReportOfTheChassisItself(t *testing.T) {
	tunnel := api.Condition{Type: api.ConditionTunnel, Subject: "hv2", State: model.PathUp}
	forwarding := api.Condition{Type: api.ConditionForwarding, State: model.PathUp}
	require.Equal(t, "ok", formatConditions([]api.Condition{forwarding, tunnel}))
	require.Equal(t, "forwarding:unknown", formatConditions([]api.Condition{tunnel}))
	require.NotEqual(t, "ok", formatConditions(nil))
}
