package sbdb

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
	optionUplinkUp   = "ovn-vpc-uplink-up"
	optionUplinkDown = "ovn-vpc-uplink-down"
	// These entries give the cause, and list subsets of optionUplinkDown.
	optionUplinkNoCarrier    = "ovn-vpc-uplink-no-carrier"
	optionUplinkNoRoute      = "ovn-vpc-uplink-no-route"
	optionUplinkNoForwarding = "ovn-vpc-uplink-no-forwarding"
	optionUplinkNoFilter     = "ovn-vpc-uplink-no-filter"
)

// UplinkResult is the result of the agent's check of one external network.
type UplinkResult int

// The values of UplinkResult. The last three occur only on a routed network.
const (
	UplinkUnchecked    UplinkResult = iota // no agent reports on the network
	UplinkUp                               // the chassis can exchange packets with the network
	UplinkNoAnswer                         // the upstream router does not answer
	UplinkNoCarrier                        // no interface of the mapped bridge has carrier, or the bridge or the host's port is missing
	UplinkNoRoute                          // the host has no default route in one of the network's IP families
	UplinkNoForwarding                     // the host does not forward one of the network's IP families
	UplinkNoFilter                         // the agent cannot load the filter that protects the host
)

// IsFailure reports whether the result says that the uplink is down.
func (r UplinkResult) IsFailure() bool { return r > UplinkUp }

// uplinkOptions holds the entry of CMSOptions for each result, from UplinkUp on.
var uplinkOptions = []string{
	UplinkUp:           optionUplinkUp,
	UplinkNoAnswer:     optionUplinkDown,
	UplinkNoCarrier:    optionUplinkNoCarrier,
	UplinkNoRoute:      optionUplinkNoRoute,
	UplinkNoForwarding: optionUplinkNoForwarding,
	UplinkNoFilter:     optionUplinkNoFilter,
}

// parseUplinkOption returns the result for which an entry of CMSOptions lists networks, or false for other entries.
func parseUplinkOption(key string) (UplinkResult, bool) {
	result := UplinkResult(slices.Index(uplinkOptions, key))
	return result, result >= UplinkUp
}

// UplinkReport holds the results of one chassis by the name of the external network.
type UplinkReport map[string]UplinkResult

// ParseUplinkReport reads a report from the value of CMSOptions. It ignores other entries. If the
// entries contradict each other, the worse result counts.
func ParseUplinkReport(options string) UplinkReport {
	report := UplinkReport{}
	for entry := range strings.SplitSeq(options, ",") {
		key, networks, _ := strings.Cut(entry, "=")
		result, ok := parseUplinkOption(key)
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
		_, isReport := parseUplinkOption(key)
		return entry == "" || isReport
	})

	for result := UplinkUp; int(result) < len(uplinkOptions); result++ {
		key := uplinkOptions[result]
		var networks []string
		for _, network := range slices.Sorted(maps.Keys(r)) {
			isListedAsDown := key == optionUplinkDown && r[network].IsFailure()
			if r[network] == result || isListedAsDown {
				networks = append(networks, network)
			}
		}
		if len(networks) > 0 {
			entries = append(entries, key+"="+strings.Join(networks, ":"))
		}
	}
	return strings.Join(entries, ",")
}
