package engine_test

import (
	"testing"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// OVN lets packets from this MAC pass all security groups, which the analysis could not know.
func TestApplyRejectsMACOfHealthMonitor(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.nbctl("set", "NB_Global", ".", `options:svc_monitor_mac="02:AA:00:00:00:01"`)
	for field, value := range map[string]string{
		"spec.mac":                 `mac: "02:aa:00:00:00:01"`,
		"spec.allowedAddresses[0]": `allowedAddresses: ["02:aa:00:00:00:01 10.0.1.77"]`,
	} {
		requireError[*api.InvalidError](t, f.tryApply(attachment("shop/a", "app", value)), field, "reserved for OVN's health checks")
	}
	f.apply(attachment("shop/a", "app", `mac: "02:aa:00:00:00:02"`))
}
