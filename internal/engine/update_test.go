package engine_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// An update from random specs A to B must leave the rows that applying its export
// to an empty database creates. B is either complete, and then repairs manual
// changes too, or a single resource, whose dependents must be updated.
func TestUpdateEqualsFreshApplyOfExport(t *testing.T) {
	updated, fresh := newFixture(t, ""), newFixture(t, "")
	accepted, rejected := 0, 0
	testflag.Check(t, 12, 60, func(t *rapid.T) {
		updated.t, fresh.t = t, t
		updated.clear()
		fresh.clear()
		first := drawLayout(t, "a")
		updated.apply(strings.Join(drawSpecs(t, first), ""))
		documents := drawSpecs(t, pick(t, first, first.grow(t), drawLayout(t, "b")))
		prune := pick(t, true, false)
		if !prune {
			documents = []string{pick(t, documents...)}
		}
		for prune && pick(t, false, true) {
			updated.tamper(t)
		}
		text, sent := strings.Join(documents, ""), updated.db.sent.Load()
		t.Log(encode(t, updated.export()), text)
		_, err := updated.Apply(updated.ctx, load(text), prune, api.WaitNone)
		if hasErrorType[*api.InvalidError](err) {
			rejected++
			require.Equal(t, sent, updated.db.sent.Load())
			return
		}
		accepted++
		require.NoError(t, err)
		updated.requireConsistent()
		require.True(t, updated.plan(text).Empty())
		for _, r := range load(text).Resources {
			requireStoredAsWritten(t, r, updated.get(r.ID()).Resource)
		}
		if prune {
			require.Len(t, updated.export(), len(documents))
		}
		export := encode(t, updated.export())
		require.True(t, updated.plan(export).Empty())
		fresh.apply(export)
		require.Equal(t, export, encode(t, fresh.export()))
		require.Equal(t, fresh.rows(translate.Tables()...), updated.rows(translate.Tables()...))
	})
	require.Greater(t, accepted, rejected)
}

// requireStoredAsWritten compares two resources, except for allocated values.
func requireStoredAsWritten(t *rapid.T, written, stored *model.Resource) {
	written = written.KeepGateways(stored)
	if spec, ok := written.Spec.(*model.AttachmentSpec); ok {
		allocated := stored.Spec.(*model.AttachmentSpec)
		spec.MAC = cmp.Or(spec.MAC, allocated.MAC)
		if spec.Addresses == nil {
			spec.Addresses = allocated.Addresses
		}
	}
	if spec, ok := written.Spec.(*model.VPCSpec); ok { // a file that omits the offering keeps it
		spec.Offering = cmp.Or(spec.Offering, stored.Spec.(*model.VPCSpec).Offering)
	}
	require.Equal(t, encode(t, []*model.Resource{written}), encode(t, []*model.Resource{stored}))
}

// tamper changes or destroys a random OVN row.
func (f *fixture) tamper(t *rapid.T) {
	command := pick(t, "set ACL ROW match=ip4 priority=7", "set Logical_Switch_Port ROW addresses=unknown port_security=[] name=ROW",
		"set Logical_Router_Port ROW networks=192.0.2.1/24", "clear Port_Group ROW acls", "clear Logical_Switch ROW ports",
		"clear Logical_Router ROW ports", "destroy Logical_Router ROW", "destroy Logical_Switch ROW", "destroy Port_Group ROW", "destroy DHCP_Options ROW")
	if rows := f.rows(strings.Fields(command)[1]); len(rows) > 0 {
		f.nbctl(strings.Fields(strings.ReplaceAll(command, "ROW", pick(t, rows...).ID()))...)
	}
}

func pick[T any](t *rapid.T, values ...T) T { return rapid.SampledFrom(values).Draw(t, "choice") }

// maybe returns one of the fields, or more often none.
func maybe(t *rapid.T, fields ...string) string { return pick(t, "", "", pick(t, fields...)) }

// layout has the prefixes of each tier, with * for the host part. A prefix cannot be
// taken from an attachment, so attachments are named after their layout.
type layout struct {
	name     string
	prefixes [4][]string
}

func drawLayout(t *rapid.T, name string) layout {
	l := layout{name: name}
	for i, block := range rapid.Permutation([]string{"1", "2", "3", "4"}).Draw(t, "blocks") {
		l.prefixes[i] = strings.Fields("10." + block + ".0.*/24" + maybe(t, " 10."+block+".1.*/24") + maybe(t, " fd00:"+block+"::*/64"))
	}
	return l
}

func (l layout) grow(t *rapid.T) layout {
	for i, prefixes := range l.prefixes {
		l.prefixes[i] = slices.Concat(prefixes, strings.Fields(maybe(t, fmt.Sprintf("10.%d.0.*/24", 10+i))))
	}
	return l
}

// hostsIn returns a YAML list with one address from each prefix.
func hostsIn(prefixes []string, host int) string {
	return "[" + strings.NewReplacer("*/24", fmt.Sprint(host), "*/64", fmt.Sprint(host)).Replace(strings.Join(prefixes, ", ")) + "]"
}

func drawSpecs(t *rapid.T, l layout) []string {
	documents := []string{offering("o", maybe(t, "tiers: 4", "attachments: 50")), vpc("shop", "10.0.0.0/8, fd00::/16",
		maybe(t, "mtu: 1400"), maybe(t, "offering: o"), maybe(t, "distributedRouting: false, chassis: "+pick(t, "h1", "h2")))}
	tiers := rapid.Permutation([]int{0, 1, 2, 3}).Draw(t, "tiers")[pick(t, 1, 0, 2):]
	acls := []string{"l0", "l1", "l2"}[:pick(t, 3, 2, 1)]
	for _, name := range acls {
		documents = append(documents, drawACL(t, name, tiers))
	}
	hosts := rapid.Permutation([]int{10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21}).Draw(t, "hosts")
	for _, i := range tiers {
		name, prefixes := fmt.Sprint("t", i), rapid.Permutation(l.prefixes[i]).Draw(t, "prefixes")
		documents = append(documents, tier(name, strings.ReplaceAll(strings.Join(prefixes, ", "), "*", "0"),
			"acl: "+pick(t, pick(t, acls...), "default-allow", "default-deny"),
			maybe(t, "gatewayAddresses: "+hostsIn(prefixes, 99)), maybe(t, "reserved: "+hostsIn(prefixes, 60)),
			maybe(t, "dhcp: {enabled: false}", "dhcp: {leaseTime: 600}", "dhcp: {dnsServers: [10.0.0.3, fd00::53], domain: shop.example, options: {ntp_server: 192.0.2.1}}")))
		for k, host := range hosts[3*i:][:pick(t, 2, 3, 0)] {
			documents = append(documents, attachment(fmt.Sprint(name, l.name, k), name,
				maybe(t, "addresses: "+hostsIn(pick(t, prefixes, prefixes[:1]), host)),
				maybe(t, fmt.Sprintf(`mac: "02:00:00:00:00:%d"`, host)), maybe(t, fmt.Sprint("interfaceID: i", host)),
				maybe(t, "chassis: h1", "chassis: h1, migratingTo: h2"), maybe(t, "enabled: false"), maybe(t, "hostname: guest"),
				maybe(t, "portSecurity: false", "allowedAddresses: [10.9.9.9, 192.0.2.0/24]")))
		}
	}
	for i, text := range documents {
		documents[i] = strings.Replace(text, "metadata: {", "metadata: {"+maybe(t, "labels: {env: prod}, "), 1)
	}
	return documents
}

func drawACL(t *rapid.T, name string, tiers []int) string {
	action := func() string { return pick(t, "allow", "deny", "reject") }
	rules, number := make([]string, pick(t, 2, 0, 1, 4)), 0
	for i := range rules {
		number += pick(t, 1, 10, 100000)
		rules[i] = fmt.Sprintf("{number: %d, action: %s, %s%s%s%s}", number, action(),
			pick(t, "protocol: tcp", "protocol: udp, ports: [443, 8000-9000]", "protocol: icmp, icmp: {type: 3, code: 1}",
				"protocol: icmpv6", "protocol: 47", "cidrs: [192.0.2.0/24, 2001:db8::/32]"),
			pick(t, fmt.Sprintf(", tiers: [t%d]", pick(t, tiers...)), ""), maybe(t, ", direction: egress"), maybe(t, ", log: true", ", log: alert"))
	}
	return document("ACL "+name, "rules: ["+strings.Join(rules, ", ")+"]", maybe(t, "stateless: true"),
		"defaults: {ingress: "+action()+", egress: "+action()+"}")
}
