package cost

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// The first release of OVN in which a change is known to be incremental. 23.03 recomputes for every transaction.
const (
	since2503 = "25.03"
	since2603 = "26.03"
	since2609 = "26.09"
	never     = "99.99"
)

// classifiedChange is a change from the list in docs/how-to/sizing.md.
type classifiedChange struct {
	name string
	// incrementalSince is the first release whose ovn-northd needs no full recompute for the change.
	incrementalSince string
	run              func()
}

func buildSpec(vpc, kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %s}, spec: {%s}}\n", kind, name, vpc, spec)
}

// listClassifiedChanges adds the resources that the changes need to an empty OVN. The sequence can be repeated.
func listClassifiedChanges(t *testing.T, f *Fixture) []classifiedChange {
	const (
		oneRule  = "rules: [{number: 20, protocol: tcp, ports: [80]}]"
		twoRules = "rules: [{number: 10, protocol: tcp, ports: [%d]}, {number: 20, protocol: tcp, ports: [80]}]"
		balance  = "scheme: public, listeners: [{port: 443}], backends: [%s]"
		checked  = "scheme: internal, tier: web, listeners: [{port: 443}], healthCheck: {}, backends: [%s]"
	)
	apply := func(kind, name, spec string, args ...any) func() {
		return func() { f.Apply(buildSpec(VPC, kind, name, fmt.Sprintf(spec, args...))) }
	}
	udpBalancer := func(backends string) string {
		return buildSpec("no-groups", "LoadBalancer", "dns", "scheme: public, listeners: [{protocol: udp, port: 53}], backends: ["+backends+"]")
	}
	remove := func(args ...string) func() {
		return func() { f.Run("", append([]string{"delete", "--wait=sb"}, args...)...) }
	}
	sbctl := func(args ...string) string {
		out, err := f.Sandbox.SBCtl(t.Context(), args...)
		require.NoError(t, err)
		return strings.TrimSpace(out)
	}
	bind := func(port string) { sbctl("lsp-bind", port, "hv0", "--", "set", "Port_Binding", port, "up=true") }
	setProbe := func(status string) func() {
		return func() {
			monitor := sbctl("--bare", "--columns=_uuid", "find", "Service_Monitor", "logical_port=vpc-0/vm-9")
			sbctl("set", "Service_Monitor", monitor, "status="+status)
		}
	}

	f.Apply(CloudNetworkSpec + CloudSpecs(0, 1) +
		buildSpec(VPC, "Attachment", "appliance", "tier: db, allowedAddresses: [172.16.0.0/24]") +
		// With security groups, an ACL row would list the backends of a UDP service too.
		"---\n{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: no-groups}, spec: {cidrs: [10.0.0.0/16]}}\n" +
		buildSpec("no-groups", "Tier", "dns", "cidrs: [10.0.0.0/24], acl: default-allow") +
		buildSpec("no-groups", "Gateway", "internet", "network: public") +
		buildSpec("no-groups", "Attachment", "a", "tier: dns") + buildSpec("no-groups", "Attachment", "b", "tier: dns") +
		udpBalancer("a") +
		buildSpec(VPC, "LoadBalancer", "checked", fmt.Sprintf(checked, "vm-9")))
	apply("ACL", "db", oneRule)()
	f.Apply(strings.Replace(CloudSpecs(1, 2), "spec: {cidrs:", "spec: {dns: {enabled: true}, cidrs:", 1))
	sbctl("chassis-add", "hv0", "geneve", "192.0.2.1")
	bind("vpc-0/vm-9")

	detach := remove("attachment", "vpc-0/new")
	return []classifiedChange{
		{"attach", since2503, apply("Attachment", "new", "tier: web, securityGroups: [group-0]")},
		{"bind a port", since2503, func() { bind("vpc-0/new") }},
		{"join a group", since2603, apply("Attachment", "new", "tier: web, securityGroups: [group-0, group-1]")},
		{"leave a group", since2603, apply("Attachment", "new", "tier: web, securityGroups: [group-0]")},
		{"create a floating IP", since2503, apply("FloatingIP", "new", "attachment: new")},
		{"unassign a floating IP", since2503, apply("FloatingIP", "new", "")},
		{"assign a floating IP", since2503, apply("FloatingIP", "new", "attachment: new")},
		{"delete a floating IP", since2503, remove("floatingip", "vpc-0/new")},
		{"add a backend", since2503, apply("LoadBalancer", "www", balance, "vm-3, vm-6, new")},
		{"remove a backend", since2503, apply("LoadBalancer", "www", balance, "vm-3, vm-6")},
		{"add a UDP backend", since2503, func() { f.Apply(udpBalancer("a, b")) }},
		{"remove a UDP backend", since2503, func() { f.Apply(udpBalancer("a")) }},
		{"detach", since2503, detach},
		{"attach with DNS", since2503, func() { f.Apply(buildSpec("vpc-1", "Attachment", "new", "tier: web")) }},
		{"detach with DNS", since2503, remove("attachment", "vpc-1/new")},
		{"insert an ACL rule", since2603, apply("ACL", "db", twoRules, 22)},
		{"edit an ACL rule", since2603, apply("ACL", "db", twoRules, 23)},
		{"delete an ACL rule", since2603, apply("ACL", "db", oneRule)},
		{"edit a group's rule", since2603, apply("SecurityGroup", "group-0", "rules: [{protocol: tcp, ports: [81]}]")},
		{"restore a group's rule", since2603, apply("SecurityGroup", "group-0", "rules: [{protocol: tcp, ports: [80]}]")},

		{"disable an attachment", never, apply("Attachment", "appliance", "tier: db, allowedAddresses: [172.16.0.0/24], enabled: false")},
		{"enable an attachment", never, apply("Attachment", "appliance", "tier: db, allowedAddresses: [172.16.0.0/24]")},
		{"attach with a bandwidth limit", never, apply("Attachment", "new", "tier: web, bandwidth: {egress: 50Mbps}")},
		{"detach with a bandwidth limit", never, detach},
		{"attach without port security", never, apply("Attachment", "new", "tier: web, portSecurity: false")},
		{"detach without port security", never, detach},
		{"add a backend with health checks", never, apply("LoadBalancer", "checked", checked, "vm-9, vm-12")},
		{"remove a backend with health checks", never, apply("LoadBalancer", "checked", checked, "vm-9")},
		{"a backend passes its health check", never, setProbe("online")},
		{"a backend fails its health check", never, setProbe("offline")},
		{"create the first port forward", never, apply("PortForward", "new", "protocol: tcp, ports: [2222], attachment: vm-1")},
		{"create another port forward", since2603, apply("PortForward", "other", "protocol: tcp, ports: [2223], attachment: vm-2")},
		{"delete that port forward", never, remove("portforward", "vpc-0/other")},
		{"delete the last port forward", never, remove("portforward", "vpc-0/new")},
		{"create a virtual IP", never, apply("VirtualIP", "new", "tier: web, attachments: [vm-15]")},
		{"delete a virtual IP", never, remove("virtualip", "vpc-0/new")},
		{"create a route", since2609, apply("Route", "new", "destination: 172.16.0.0/24, nextHops: [{attachment: appliance}]")},
		{"delete a route", since2609, remove("route", "vpc-0/new")},
		{"create a tier", never, apply("Tier", "new", "cidrs: [10.0.64.0/24], acl: web")},
		{"delete a tier", never, remove("tier", "vpc-0/new")},
		{"create a VPC", never, func() { f.Apply(CloudSpecs(2, 3)) }},
		{"delete a VPC", never, remove("vpc", "vpc-2", "--cascade")},
		{"add a chassis", never, func() { sbctl("chassis-add", "hv1", "geneve", "192.0.2.2") }},
		{"change a chassis", never, func() { sbctl("set", "Chassis", "hv1", "other_config:ovn-bridge-mappings=physnet1\\:br-ex") }},
		{"delete a chassis", never, func() { sbctl("chassis-del", "hv1") }},
	}
}

// testIncrementalChanges checks which changes make ovn-northd recompute everything, and which do not.
func testIncrementalChanges(t *testing.T, path string) {
	f := NewFixture(t, path, sandbox.Options{})
	release := labtest.Version(t)
	changes := listClassifiedChanges(t, f)
	f.Raw.PrepareSync()()

	// Depending on timing, ovn-northd sometimes recomputes without need. A change is therefore
	// incremental if it caused no recompute in any one round.
	const minRounds, maxRounds = 2, 10
	wasIncremental := map[string]bool{}
	listMisclassified := func() (problems []string) {
		for _, c := range changes {
			if actual := wasIncremental[c.name]; actual != (release >= c.incrementalSince) {
				problems = append(problems, fmt.Sprintf("%s: incremental is %t", c.name, actual))
			}
		}
		return problems
	}
	for round := range maxRounds {
		for _, c := range changes {
			if countRecomputes(t, f, c.run) == (recomputes{}) {
				wasIncremental[c.name] = true
			}
		}
		if round+1 >= minRounds && listMisclassified() == nil {
			break
		}
	}
	require.Empty(t, listMisclassified(), "OVN %s differs from the list in docs/how-to/sizing.md", release)
}
