package manifest_test

import (
	"bytes"
	"fmt"
	"math"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

func TestNormalizedResourcesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		resources := drawResources(t)
		var documents []model.Document
		for _, r := range resources {
			documents = append(documents, model.NewDocument(r))
		}
		var out bytes.Buffer
		require.NoError(t, manifest.EncodeYAML(&out, documents...))
		set, diags := manifest.Load(manifest.Input{Name: "x", Data: out.Bytes()})
		require.False(t, diags.HasErrors(), "%s\n%s", diags, out.String())
		require.Len(t, set.Resources, len(resources))
		for i, r := range resources {
			require.Equal(t, r.Metadata, set.Resources[i].Metadata)
			require.Equal(t, r.Spec, set.Resources[i].Spec, out.String())
		}
		diags = model.Validate(set.Resources, set.Get, func(string) bool { return true })
		require.Empty(t, diags)
		requireRoundTrip(t, set)
	})
}

func drawResources(t *rapid.T) []*model.Resource {
	vpc := model.NewSpec(model.KindVPC).(*model.VPCSpec)
	vpc.CIDRs = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fd00::/16")}
	if vpc.DistributedRouting = new(rapid.Bool().Draw(t, "distributed")); !vpc.IsDistributed() {
		vpc.Chassis = rapid.StringMatching(`[!#-&*+\-./0-:<-Z^_a-z|~]{1,20}`).Draw(t, "chassis")
	}
	offering := &model.VPCOfferingSpec{Capabilities: model.Capabilities{DistributedRouting: new(true)}}
	if rapid.Bool().Draw(t, "limited") {
		limit := rapid.IntRange(100, 1000).Draw(t, "limit")
		offering.Limits.ACLRules = &limit
	}
	vpc.Offering = "gold"
	meta := model.Metadata{VPC: "shop"}
	named := func(name string) model.Metadata { meta.Name = name; return meta }
	resources := []*model.Resource{
		{Kind: model.KindVPCOffering, Metadata: model.Metadata{Name: "gold"}, Spec: offering},
		{Kind: model.KindVPC, Metadata: model.Metadata{Name: "shop", Labels: drawLabels(t)}, Spec: vpc},
		{Kind: model.KindACL, Metadata: named("rules"), Spec: drawACL(t)},
	}
	for i := range 3 {
		name := fmt.Sprintf("t%d", i)
		resources = append(resources,
			&model.Resource{Kind: model.KindTier, Metadata: named(name), Spec: drawTier(t, i)},
			&model.Resource{Kind: model.KindAttachment, Metadata: named("a" + name), Spec: drawAttachment(t, i)})
	}
	resources = append(resources, &model.Resource{Kind: model.KindExpectation, Metadata: named("expected"), Spec: drawExpectation(t)})
	return resources
}

func drawExpectation(t *rapid.T) *model.ExpectationSpec {
	return &model.ExpectationSpec{
		From:    rapid.SampledFrom([]string{"t0", "tier/t0", "at0", "attachment/at1", "192.0.2.1", "fd00::7"}).Draw(t, "from"),
		To:      rapid.SampledFrom([]string{"t1", "at2", "10.2.0.9", "outside"}).Draw(t, "to"),
		Traffic: traffic.Ports(traffic.TCP, 1, rapid.Uint16Range(1, 65535).Draw(t, "port")).Union(traffic.ICMPTypes(traffic.IPv4, 8, 8)),
		Expect:  rapid.SampledFrom([]model.Action{model.Allow, model.Deny}).Draw(t, "expect"),
	}
}

func drawLabels(t *rapid.T) map[string]string {
	labels := rapid.MapOfN(rapid.StringMatching(`([a-z]{1,9}\.[a-z]{1,3}/)?[A-Za-z0-9]([-_.a-z0-9]{0,9}[A-Za-z0-9])?`),
		rapid.StringMatching(`([A-Za-z0-9]([-_.a-z0-9]{0,9}[A-Za-z0-9])?)?`), 0, 4).Draw(t, "labels")
	if len(labels) == 0 {
		return nil
	}
	return labels
}

func drawACL(t *rapid.T) *model.ACLSpec {
	spec := model.NewSpec(model.KindACL).(*model.ACLSpec)
	spec.Stateless = rapid.Bool().Draw(t, "stateless")
	spec.Defaults.Egress = rapid.SampledFrom([]model.Action{model.Allow, model.Deny, model.Reject}).Draw(t, "egress")
	for number := range rapid.IntRange(0, 5).Draw(t, "rules") {
		rule := model.Rule{
			Number:      number*rapid.IntRange(1, 1000).Draw(t, "step") + 1,
			Action:      rapid.SampledFrom([]model.Action{model.Allow, model.Deny, model.Reject}).Draw(t, "action"),
			Direction:   rapid.SampledFrom([]model.Direction{model.Ingress, model.Egress}).Draw(t, "direction"),
			Protocol:    rapid.SampledFrom([]model.Protocol{"all", "tcp", "udp", "sctp", "icmp", "icmpv6", "47"}).Draw(t, "protocol"),
			Log:         rapid.SampledFrom([]model.Severity{"", "info", "alert", "debug"}).Draw(t, "log"),
			Description: rapid.StringOf(rapid.RuneFrom([]rune("ab \"'#:-{}[]&*!|>%@`,?\\~=<nulltrue0189é漢😀"))).Draw(t, "description"),
		}
		if n := len(spec.Rules); n > 0 && rule.Number <= spec.Rules[n-1].Number {
			rule.Number = spec.Rules[n-1].Number + 1
		}
		if rule.Protocol.HasPorts() && rapid.Bool().Draw(t, "ports") {
			first := rapid.Uint16Range(1, 60000).Draw(t, "first")
			rule.Ports = []model.PortRange{{First: first, Last: rapid.Uint16Range(first, 60000).Draw(t, "last")}, {First: 60002, Last: 60002}}
		}
		if rule.Protocol.IsICMP() && rapid.Bool().Draw(t, "icmp") {
			rule.ICMP = model.NewICMP(rapid.IntRange(0, 255).Draw(t, "type"), rapid.IntRange(-1, 255).Draw(t, "code"))
		}
		if rapid.Bool().Draw(t, "cidrs") {
			rule.CIDRs = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0"), netip.MustParsePrefix("2001:db8::/32")}
		}
		if rapid.Bool().Draw(t, "tiers") {
			rule.Tiers = []string{"t1", "t0"}
		}
		spec.Rules = append(spec.Rules, rule)
	}
	return spec
}

func drawTier(t *rapid.T, i int) *model.TierSpec {
	spec := model.NewSpec(model.KindTier).(*model.TierSpec)
	spec.CIDRs = []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", i)), netip.MustParsePrefix(fmt.Sprintf("fd00:%d::/64", i))}
	spec.GatewayAddresses = []netip.Addr{netip.MustParseAddr(fmt.Sprintf("10.%d.0.%d", i, rapid.IntRange(1, 255).Draw(t, "gateway"))),
		netip.MustParseAddr(fmt.Sprintf("fd00:%d::1", i))}
	spec.ACL = rapid.SampledFrom([]string{"rules", model.ACLDefaultAllow, model.ACLDefaultDeny}).Draw(t, "acl")
	spec.DHCP.LeaseTime = rapid.IntRange(10, math.MaxUint32).Draw(t, "lease")
	if rapid.Bool().Draw(t, "reserved") {
		spec.Reserved = []model.AddrRange{
			{First: spec.CIDRs[0].Addr(), Last: spec.GatewayAddresses[0]},
			{First: spec.GatewayAddresses[1], Last: spec.GatewayAddresses[1]},
		}
	}
	if rapid.Bool().Draw(t, "options") {
		spec.DHCP.DNSServers = []netip.Addr{spec.GatewayAddresses[1], spec.GatewayAddresses[0]}
		spec.DHCP.Domain = "example.org"
		spec.DHCP.Options = map[string]string{"ntp_server": "10.0.0.1,10.0.0.2", "default_ttl": "7", "ip_forward_enable": "true", "tftp_server": "10.0.0.9"}
	}
	return spec
}

func drawAttachment(t *rapid.T, i int) *model.AttachmentSpec {
	spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
	spec.Tier = fmt.Sprintf("t%d", i)
	spec.InterfaceID = fmt.Sprintf("%s-%d", rapid.StringMatching(`[!#-&*+\-./0-:<-Z^_a-z|~]{1,20}`).Draw(t, "interface"), i)
	spec.Enabled = new(rapid.Bool().Draw(t, "enabled"))
	spec.PortSecurity = new(rapid.Bool().Draw(t, "security"))
	if rapid.Bool().Draw(t, "fixed") {
		spec.Addresses = []netip.Addr{netip.MustParseAddr(fmt.Sprintf("fd00:%d::%x", i, rapid.IntRange(2, 0xffff).Draw(t, "host")))}
		spec.MAC = model.MAC(fmt.Sprintf("0a:00:00:00:00:%02x", rapid.IntRange(0, 255).Draw(t, "mac")))
	}
	if spec.HasPortSecurity() && rapid.Bool().Draw(t, "allowed") {
		spec.AllowedAddresses = []model.AllowedAddress{{Prefix: netip.MustParsePrefix("10.9.9.9/32"), MAC: "00:00:5e:00:01:07"},
			{Prefix: netip.MustParsePrefix("fd00::/8")}}
	}
	return spec
}

// requireRoundTrip checks that encoding and decoding, as YAML and in the stored form, preserves the
// resources.
func requireRoundTrip(t require.TestingT, set *model.Set) {
	var documents []model.Document
	for _, r := range set.Resources {
		documents = append(documents, model.NewStoredDocument(r, map[string]string{"ignored": "yes"}))
	}
	var out bytes.Buffer
	require.NoError(t, manifest.EncodeYAML(&out, documents...))
	reloaded, diags := manifest.Load(manifest.Input{Name: "reloaded", Data: out.Bytes()})
	require.False(t, diags.HasErrors(), "%s\n%s", diags, out.String())
	require.Len(t, reloaded.Resources, len(set.Resources))
	for i, r := range set.Resources {
		got := reloaded.Resources[i]
		require.Equal(t, r.ID(), got.ID())
		require.Equal(t, r.Metadata, got.Metadata, out.String())
		require.Equal(t, r.Spec, got.Spec, out.String())
		data, err := model.MarshalStored(r)
		require.NoError(t, err)
		stored, err := model.ParseStored(r.Kind, data)
		require.NoError(t, err)
		require.Equal(t, r.Spec, stored.Spec)
		require.Equal(t, r.Metadata, stored.Metadata)
	}
}

func TestMergeKeyAsStringValueRoundTrips(t *testing.T) {
	set, diags := manifest.Load(manifest.Input{Data: []byte(`{"apiVersion": "ovn-vpc/v1", "kind": "ACL",
		"metadata": {"name": "a", "vpc": "shop"}, "spec": {"rules": [{"description": "<<"}]}}`)})
	require.Empty(t, diags)
	requireRoundTrip(t, set)
}

func TestOutputMeansTheSameInYAML11(t *testing.T) {
	encode := func(value any) string {
		var out bytes.Buffer
		require.NoError(t, manifest.EncodeYAML(&out, value))
		return out.String()
	}

	for _, text := range []string{
		"no", "Yes", "ON", "off", "y", "true", "~", "=", "<<", "52:54:00:00:01:11", "2001:0:0:1:2:3:4:5", "1:30.5", "0_", "1_0.5",
		"0x52540000011152540000", "2027-13-45", "2027-01-05 10:00:00 -5",
	} {
		require.Equal(t, fmt.Sprintf("%q: %q\n", text, text), encode(map[string]string{text: text}))
	}
	for _, text := range []string{"none", "10.0.0.1", "10.0.0.0/8", "0a:00:00:00:01:11", "8000-9000"} {
		require.Equal(t, text+"\n", encode(text))
	}
	require.Equal(t, "[1.0e-7, 1.5e-7, 1.0e+21, 3, true]\n", encode([]any{1e-7, 1.5e-7, 1e21, 3, true}))
}
