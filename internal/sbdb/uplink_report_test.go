package sbdb

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestUplinkReportKeepsOtherOptions(t *testing.T) {
	report := UplinkReport{"a": UplinkUp, "b": UplinkNoAnswer, "c": UplinkNoCarrier}
	options := report.MergeInto("enable-chassis-as-gw,ovn-vpc-uplink-down=old,availability-zones=az0:az1")
	assert.Equal(t, "enable-chassis-as-gw,availability-zones=az0:az1,"+
		"ovn-vpc-uplink-up=a,ovn-vpc-uplink-down=b:c,ovn-vpc-uplink-no-carrier=c", options)
	assert.Equal(t, report, ParseUplinkReport(options))
	assert.Equal(t, "enable-chassis-as-gw,availability-zones=az0:az1", UplinkReport{}.MergeInto(options))
}

func TestParseUplinkReportPrefersTheWorseResult(t *testing.T) {
	assert.Equal(t, UplinkReport{"a": UplinkNoAnswer}, ParseUplinkReport("ovn-vpc-uplink-down=a:,ovn-vpc-uplink-up=a"))
	assert.Empty(t, ParseUplinkReport("ovn-vpc-uplink-down,,="))
}

func TestFailuresOfRoutedNetworksAreAlsoListedAsDown(t *testing.T) {
	report := UplinkReport{"a": UplinkNoRoute, "b": UplinkNoForwarding, "c": UplinkNoFilter}
	options := report.MergeInto("")
	assert.Equal(t, "ovn-vpc-uplink-down=a:b:c,ovn-vpc-uplink-no-route=a,ovn-vpc-uplink-no-forwarding=b,ovn-vpc-uplink-no-filter=c", options)
	assert.Equal(t, report, ParseUplinkReport(options))
	assert.Empty(t, UplinkReport{}.MergeInto(options))
}
