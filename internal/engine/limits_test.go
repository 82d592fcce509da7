package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestOfferingLimitsAreEnforced(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app"))
	f.apply(offering("small", "vpcs: 1, tiers: 2, attachments: 2, aclRules: 1") + shopWith("offering: small"))
	for _, text := range []string{webTier, attachments("b", "app", 2), acl("more", "protocol: udp"), vpc("lab", "10.0.0.0/8", "offering: small")} {
		requireCode(t, f.requireRejected(text), diag.CodeLimit, "small permits")
	}
	requireCode(t, f.tryApply(offering("small", "tiers: 1")), diag.CodeInUse, "spec.limits.tiers")
	requireCode(t, f.tryApply(document("VPCOffering small", "capabilities: {distributedRouting: false}")), diag.CodeInUse, "distributedRouting")
	requireCode(t, f.tryDelete("VPCOffering small"), diag.CodeInUse, "VPC shop")
	f.apply(offering("small", "tiers: 3") + webTier)
	f.requireConsistent()
	f.delete("VPCOffering small", "VPC shop")
	f.requireEmpty()
}

func TestOfferingLimitsACLsAndExpectations(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+expectClosed)
	requireCode(t, f.tryApply(offering("o", "acls: 1")+shopWith("offering: o")), diag.CodeLimit, "would have 2 ACLs")
	f.apply(offering("o", "acls: 2, expectations: 1") + shopWith("offering: o"))
	requireCode(t, f.requireRejected(acl("empty")), diag.CodeLimit, "would have 3 ACLs, but VPCOffering o permits 2")
	requireCode(t, f.requireRejected(expectServed), diag.CodeLimit, "would have 2 expectations, but VPCOffering o permits 1")
	requireCode(t, f.tryApply(offering("o", "acls: 1")), diag.CodeInUse, "spec.limits.acls")
	requireCode(t, f.tryApply(offering("o", "expectations: 0")), diag.CodeInUse, "spec.limits.expectations")
}

func TestOfferingLimitsLogRate(t *testing.T) {
	t.Parallel()
	const logsAllowed, logsDenied = "protocol: tcp, log: true", "action: reject, protocol: udp, log: true"
	f := newFixture(t, shop)
	f.apply(offering("o", "logRate: 0") + shopWith("offering: o"))
	requireCode(t, f.requireRejected(shopWith("offering: o, logDenied: true")), diag.CodeLimit, "spec.logDenied", "permits 0")
	requireCode(t, f.requireRejected(acl("app", "protocol: udp", logsAllowed)), diag.CodeLimit, "spec.rules[1].log", "up to 100 packets")

	f.apply(offering("o", "logRate: 100") + shopWith("offering: o, logDenied: true") + acl("app", logsDenied) + acl("x", logsDenied))
	requireCode(t, f.requireRejected(acl("y", logsAllowed)), diag.CodeLimit, "up to 200 packets", "permits 100")
	requireCode(t, f.tryApply(offering("o", "logRate: 99")), diag.CodeInUse, "spec.limits.logRate")
}

func TestVPCSharesTwoLogMeters(t *testing.T) {
	t.Parallel()
	logging := func(name string) string { return acl(name, "protocol: tcp, log: true", "action: deny, log: true") }
	f := newFixture(t, shop)
	listLogMeters := func() (names []string) {
		for _, meter := range f.rows(nbdb.MeterTable) {
			if name := nbdb.NameOf(meter); !strings.Contains(name, "._control.") {
				names = append(names, name)
			}
		}
		return names
	}

	f.edit(appendRule("app", "log: true"))
	require.Len(t, listLogMeters(), 1)

	f.apply(shopWith("logDenied: true") + logging("app") + logging("db") + securityGroup("g", "protocol: tcp"))
	existing := listLogMeters()
	require.Len(t, existing, 2)
	for _, row := range f.rows(nbdb.ACLTable) {
		if rule := row.(*nbdb.ACL); rule.Log {
			require.Contains(t, existing, *rule.Meter)
		}
	}

	t.Log("without the record of the last ACL that logs, a repair keeps its meters")
	f.apply(shopWith("") + acl("app"))
	f.destroyEntry("record/ACL/shop/db")
	f.repair()
	require.Len(t, listLogMeters(), 2)
	f.apply(acl("db"))
	require.Empty(t, listLogMeters())
	f.requireConsistent()
}

func TestPortLimitDependsOnEncapsulation(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, shop+tier("big", "10.0.128.0/17"))
	f.requireRejected(attachments("a", "big", 2047), "2048", "2047", "VXLAN")
	require.Contains(t, f.apply(attachments("a", "big", 2045)).Diagnostics.String(), "at most 2047")
	f.intercept(f.preempt(applying(attachment("last", "big"))))
	f.requireRejected(attachment("surplus", "big"), "2048")
	f.nbctl("set", "NB_Global", ".", "options:max_tunid=16711680")
	f.apply(attachment("surplus", "big"))
}

func TestDatapathLimitCountsAllOwners(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	capacity := func() []int {
		used, limit, err := f.Capacity(f.ctx)
		require.NoError(t, err)
		return []int{used, limit}
	}
	require.Equal(t, []int{3, 4095}, capacity())
	f.nbctl("ls-add", "theirs", "--", "lr-add", "theirs", "--", "set", "NB_Global", ".", "options:max_tunid=6")
	require.Equal(t, []int{5, 6}, capacity())
	f.apply(webTier)
	f.requireRejected(tier("surplus", "10.0.4.0/24"), "7 logical switches and routers", "at most 6")
	f.requireRejected(vpc("shop", "10.0.0.0/16", "dns: {enabled: true}"), "7 logical switches and routers", "at most 6")
}
