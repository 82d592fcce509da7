package ovs

import (
	"maps"
	"slices"
	"strings"
)

// CMSOptions is the key, in the external_ids of Open_vSwitch, of a comma-separated list that
// ovn-controller copies to the other_config of its Chassis row (ovn-controller(8)).
const CMSOptions = "ovn-cms-options"

// The entries of CMSOptions in which the agent reports. Each value is a colon-separated list of
// external networks, as in "ovn-vpc-uplink-down=public:storage".
const (
	optionUplinkUp        = "ovn-vpc-uplink-up"
	optionUplinkDown      = "ovn-vpc-uplink-down"
	optionUplinkNoCarrier = "ovn-vpc-uplink-no-carrier" // a subset of optionUplinkDown
)

// UplinkResult is the result of the agent's check of one external network.
type UplinkResult int

// The values of UplinkResult.
const (
	UplinkUnchecked UplinkResult = iota // no agent reports on the network
	UplinkUp                            // the link has carrier, and the upstream router answers
	UplinkNoAnswer                      // the upstream router does not answer
	UplinkNoCarrier                     // no interface of the mapped bridge has carrier
)

// UplinkReport holds the results of one chassis by the name of the external network.
type UplinkReport map[string]UplinkResult

// ParseUplinkReport reads a report from the value of CMSOptions. It ignores other entries. If the
// entries contradict each other, the worse result counts.
func ParseUplinkReport(options string) UplinkReport {
	results := map[string]UplinkResult{
		optionUplinkUp:        UplinkUp,
		optionUplinkDown:      UplinkNoAnswer,
		optionUplinkNoCarrier: UplinkNoCarrier,
	}
	report := UplinkReport{}
	for entry := range strings.SplitSeq(options, ",") {
		key, networks, _ := strings.Cut(entry, "=")
		result, ok := results[key]
		if !ok {
			continue
		}
		for network := range strings.SplitSeq(networks, ":") {
			if network != "" {
				report[network] = max(report[network], result)
			}
		}
	}
	return report
}

// MergeInto returns the value of CMSOptions with this report in place of an earlier one. It keeps
// all other entries.
func (r UplinkReport) MergeInto(options string) string {
	entries := slices.DeleteFunc(strings.Split(options, ","), func(entry string) bool {
		key, _, _ := strings.Cut(entry, "=")
		return entry == "" || key == optionUplinkUp || key == optionUplinkDown || key == optionUplinkNoCarrier
	})
	addEntry := func(key string, results ...UplinkResult) {
		networks := slices.DeleteFunc(slices.Sorted(maps.Keys(r)), func(network string) bool {
			return !slices.Contains(results, r[network])
		})
		if len(networks) > 0 {
			entries = append(entries, key+"="+strings.Join(networks, ":"))
		}
	}
	addEntry(optionUplinkUp, UplinkUp)
	addEntry(optionUplinkDown, UplinkNoAnswer, UplinkNoCarrier)
	addEntry(optionUplinkNoCarrier, UplinkNoCarrier)
	return strings.Join(entries, ",")
}
