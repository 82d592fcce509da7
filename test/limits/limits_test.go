// Package limits_test applies specs at each size limit to a real ovn-controller,
// and checks that one element more is rejected.
package limits_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// sizes holds the size of each bounded part of the test VPC, by name.
type sizes map[string]int

// limit describes a size limit. message is a substring of the error for exceeding it.
type limit struct {
	name    string
	maximum int
	message string
}

// fieldLimits are cheap enough to be at their maximum all at once.
func fieldLimits() []limit {
	return []limit{
		{"labels", model.MaxLabels, "metadata.labels: has"},
		{"vpcPrefixes", model.MaxVPCPrefixes, "spec.cidrs: has"},
		{"reserved", model.MaxReserved, "spec.reserved: has"},
		{"addresses", model.MaxAddresses, "spec.addresses: has"},
		{"allowedAddresses", model.MaxAllowedAddresses, "spec.allowedAddresses: has"},
		{"allowedMACs", model.MaxAllowedMACs, "different MACs"},
		{"interfaceID", 255, "interfaceID: invalid interface ID"},
		{"chassis", 255, "chassis: invalid chassis name"},
		{"description", 255, "description: is too long"},
		{"hook", model.MaxHookBytes, "postCreateExec: has"},
		{"trafficPorts", (model.MaxTrafficBytes - len("tcp 9")) / len(", 1001"), "spec.traffic: has"},
		{"rulePorts", model.MaxRulePorts, "ports: has"},
		{"prefixesWith100Ports", model.MaxRuleMatches / 100, "the limit is 10000 "},
	}
}

// costlyLimits are at their maximum one at a time.
func costlyLimits() []limit {
	return []limit{
		{"rulePrefixes", model.MaxRuleMatches, "cidrs: has"},
		{"rangeRules", model.MaxVPCMatches / (model.MaxRulePorts * model.PortRangeMatches), "the limit is 50000 "},
		{"rules", model.MaxRules, "per direction"},
		{"vpcMatches", model.MaxVPCMatches, "the limit is 50000 "},
		{"tiers", model.MaxTiers, "tiers (use at most"},
		{"tierPrefixes", model.MaxVPCTierPrefixes, "tier prefixes (use at most"},
		{"statelessTiers", 110, "the limit is 50000 "}, // 110 x 112 gateways x 4
		{"acls", model.MaxACLs, "ACLs (use at most"},
		{"expectations", model.MaxExpectations, "expectations (use at most"},
	}
}

// formatList formats n list elements. Their numbers are not adjacent, so that ports
// and prefixes are not merged.
func formatList(n int, format string) string {
	var out strings.Builder
	for i := range n {
		fmt.Fprintf(&out, format+", ", 1001+2*i)
	}
	return out.String()
}

// buildRules returns ACL rules that reject TCP port 1001 from the client, padded to the requested
// sizes.
func (s sizes) buildRules() string {
	reject := func(prefixes, ports int) string {
		return fmt.Sprintf("{action: reject, protocol: tcp, log: true, description: %q, cidrs: [%s'fd00:1::2/128'], ports: [%s]}, ",
			strings.Repeat("é", s["description"]), formatList(prefixes-1, "'2001:db8::%x/128'"), formatList(max(ports, 1), "%d"))
	}
	rules := ""
	if n := s["prefixesWith100Ports"]; n > 0 {
		rules += reject(n, 100)
	}
	ranges := ""
	for i := range model.MaxRulePorts {
		ranges += fmt.Sprintf("%d-%d, ", 256*i+1, 256*i+254)
	}
	rules += strings.Repeat("{action: deny, protocol: udp, ports: ["+ranges+"]}, ", s["rangeRules"])
	if n := s["vpcMatches"]; n > 0 {
		return strings.Repeat(reject(100, 100), n/10_000) + strings.Repeat(reject(1, 1), n%10_000)
	}
	return rules + formatList(s["rules"]-1, "{cidrs: ['2001:db8:%[1]x::/48']}") + reject(s["rulePrefixes"], s["rulePorts"])
}

// loadVPC builds and validates a VPC with the attachments "client" and "server".
func (s sizes) loadVPC() (*model.Set, diag.Diagnostics) {
	var yaml strings.Builder
	vpc := strings.Repeat("v", 63)
	labels := formatList(s["labels"], strings.Repeat("k.", 126)+"k/%063[1]d: 'v%062[1]d'")
	fmt.Fprintf(&yaml, "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %s, labels: {%s}}, spec: {cidrs: [%s'fd00::/16']}}\n",
		vpc, labels, formatList(s["vpcPrefixes"]-1, "'fd01:%x::/32'"))
	add := func(kind, name, spec string, args ...any) {
		fmt.Fprintf(&yaml, "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %s, labels: {%s}}, spec: {%s}}\n",
			kind, name, vpc, labels, fmt.Sprintf(spec, args...))
	}
	add("ACL", "rules", "rules: [%s], defaults: {ingress: allow}", s.buildRules())
	add("Tier", "front", "cidrs: ['fd00:1::/64'], acl: default-allow")
	add("Tier", "back", "cidrs: ['fd00:2::/64'], acl: rules, reserved: [%s]", formatList(s["reserved"], "'fd00:2::%[1]x:0-fd00:2::%[1]x:ff'"))
	add("Attachment", "client", "tier: front, mac: '02:00:00:00:00:01', addresses: ['fd00:1::2']")
	allowed := formatList(s["allowedAddresses"]-s["allowedMACs"], "'2001:db8:%x::/48'") + formatList(s["allowedMACs"], "'0200.0001.%04[1]x fd00:2::1:%[1]x'")
	const punctuation = "^a$b@c/*d//e%s#!&|<=>[]?~:"
	add("Attachment", "server", "tier: back, mac: '02:00:00:00:00:02', addresses: ['fd00:2::2', %s], allowedAddresses: [%s], interfaceID: %q",
		formatList(s["addresses"]-1, "'fd00:2::%x'"), allowed, padTo(punctuation, s["interfaceID"]))
	add("Attachment", "remote", "tier: back, chassis: %s, migratingTo: %s, plug: {type: netns, postCreateExec: [%s]}",
		padTo("a", s["chassis"]), padTo("b", s["chassis"]), padTo("/hook", s["hook"]))
	if n := s["trafficPorts"]; n > 0 {
		add("Expectation", "ports", "from: back, to: front, traffic: 'tcp %s9', expect: allow", formatList(n, "%d"))
	}
	for i := 2; i < s["tiers"]; i++ {
		add("Tier", fmt.Sprint("t", i), "cidrs: ['fd00:3:%x::/64']", i)
	}
	for i := 2; i < s["tierPrefixes"]; i += 16 {
		add("Tier", fmt.Sprint("t", i), "cidrs: [%s]", formatList(min(16, s["tierPrefixes"]-i), fmt.Sprintf("'fd00:3:%x:%%x::/64'", i)))
	}
	for i := range s["statelessTiers"] {
		add("ACL", fmt.Sprint("a", i), "stateless: true")
		add("Tier", fmt.Sprint("t", i), "cidrs: ['fd00:3:%[1]x::/64'], acl: a%[1]d", i)
	}
	for i := 1; i < s["acls"]; i++ {
		add("ACL", fmt.Sprint("a", i), "")
	}
	for i := range s["expectations"] {
		add("Expectation", fmt.Sprint("e", i), "from: back, to: front, traffic: tcp/9, expect: allow")
	}
	set, diags := manifest.Load(manifest.Input{Name: "limits", Data: []byte(yaml.String())})
	diags = append(diags, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return true })...)
	return set, diags.Errors()
}

func padTo(text string, length int) string {
	return text + strings.Repeat("x", max(length-len(text), 0))
}

func TestOneAboveEachLimitIsRejected(t *testing.T) {
	for _, l := range append(fieldLimits(), costlyLimits()...) {
		t.Run(l.name, func(t *testing.T) {
			_, diags := sizes{l.name: l.maximum + 1}.loadVPC()
			require.Contains(t, diags.String(), l.message)
			require.NotZero(t, diags[0].Line)
		})
	}
}

// Of all VPCs at one of the limits, this one has the largest stored size.
func TestLargestACLFitsStoredSize(t *testing.T) {
	testflag.FullOnly(t)
	_, diags := sizes{"rules": model.MaxRules}.loadVPC()
	require.Empty(t, diags)
}

func TestOVNHandlesFieldsAtTheirLimits(t *testing.T) {
	all := sizes{}
	for _, l := range fieldLimits() {
		all[l.name] = l.maximum
	}
	requireOVNHandles(t, all)
}

func TestOVNHandlesLargestVPCs(t *testing.T) {
	testflag.LongOnly(t)
	for _, l := range costlyLimits() {
		t.Run(l.name, func(t *testing.T) {
			requireOVNHandles(t, sizes{l.name: l.maximum, "vpcPrefixes": model.MaxVPCPrefixes})
		})
	}
}

// requireOVNHandles applies the VPC in a new lab. It requires allowed traffic to
// pass, denied traffic to be rejected, and no errors in ovn-controller's log.
func requireOVNHandles(t *testing.T, s sizes) {
	set, diags := s.loadVPC()
	require.Empty(t, diags)
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(10*time.Minute))
	defer cancel()
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 1, Encap: "vxlan"})
	hypervisor := l.Hypervisors[0]
	// A busy southbound database would otherwise be disconnected repeatedly.
	_, err := hypervisor.Vsctl(ctx, "set", "Open_vSwitch", ".", "external_ids:ovn-remote-probe-interval=180000")
	require.NoError(t, err)
	client, server := plugGuest(t, hypervisor, set, "client"), plugGuest(t, hypervisor, set, "server")
	const allowedPort, rejectedPort = 80, 1001
	for _, port := range []uint16{allowedPort, rejectedPort} {
		_, err := server.Listen("tcp", port)
		require.NoError(t, err)
	}

	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: l.NB()})
	require.NoError(t, err)
	defer nb.Close()
	_, err = engine.New(nb, "limits", "test").Apply(ctx, set, false, api.WaitHV)
	require.NoError(t, err)

	for port, want := range map[uint16]lab.Outcome{allowedPort: lab.Answered, rejectedPort: lab.Refused} {
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			got, err := client.Probe(ctx, "tcp", netip.AddrPortFrom(server.Spec.Addresses[0].Addr(), port))
			require.NoError(t, err)
			require.Equal(t, want, got, "port %d", port)
		}, testflag.Scale(5*time.Minute), 100*time.Millisecond)
	}
	flows, err := hypervisor.CountFlows(ctx)
	require.NoError(t, err)
	t.Logf("%d OpenFlow flows", flows)
	log, err := os.ReadFile(filepath.Join(l.Dir(), hypervisor.Name, "controller.log"))
	require.NoError(t, err)
	require.Empty(t, regexp.MustCompile(`(\|EMER\||error parsing|OpenFlow error|too big).{0,200}`).FindAllString(string(log), 5))
}

// plugGuest starts the guest of an attachment.
func plugGuest(t *testing.T, hypervisor *lab.Hypervisor, set *model.Set, name string) *lab.Guest {
	spec := set.Get(model.ID{Kind: model.KindAttachment, VPC: set.VPCs()[0], Name: name}).Spec.(*model.AttachmentSpec)
	address := netip.PrefixFrom(spec.Addresses[0], 64)
	guest, err := hypervisor.Plug(t.Context(), lab.GuestSpec{
		Name: name, InterfaceID: spec.InterfaceID, MAC: string(spec.MAC),
		Addresses: []netip.Prefix{address}, Gateways: []netip.Addr{model.FirstUsable(address.Masked())},
	})
	require.NoError(t, err)
	return guest
}
