package uplink

import (
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// Status is the state of the uplink to one external network, as reported by the agent.
type Status struct {
	Network string `json:"network"`
	State   string `json:"state"`            // up or down
	Reason  string `json:"reason,omitempty"` // why the uplink is down
}

// ListStatus returns the results in the external_ids of Open_vSwitch, sorted by network. The agent
// does not have to be running.
func ListStatus(externalIDs map[string]string, overrides vswitchdb.Host) []Status {
	report := parseHostSettings(externalIDs, overrides).report()
	all := []Status{}
	for _, name := range slices.Sorted(maps.Keys(report)) {
		if report[name].IsFailure() {
			all = append(all, Status{Network: name, State: "down", Reason: describeFailure(report[name])})
		} else {
			all = append(all, Status{Network: name, State: "up"})
		}
	}
	return all
}

func describeFailure(result sbdb.UplinkResult) string {
	switch result {
	case sbdb.UplinkNoCarrier:
		return "no carrier"
	case sbdb.UplinkNoRoute:
		return "no default route"
	case sbdb.UplinkNoForwarding:
		return "no forwarding"
	case sbdb.UplinkNoFilter:
		return "no filter"
	}
	return "no answer"
}
