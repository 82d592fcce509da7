package soak_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// roundTime is the time in which a tenant creates, changes and deletes its VPC, unless the machine is too slow.
const roundTime = 50 * time.Second

// runTenants lets three tenants make changes concurrently. They finish their last round, and so leave nothing behind.
func (c *cluster) runTenants(t *testing.T, duration time.Duration) {
	var tenants sync.WaitGroup
	for i, network := range []string{"public", "public", "routed"} {
		vpc := fmt.Sprint("tenant-", i+1)
		changes := listChanges(vpc, network, c.lab.Hypervisors[i].Name)
		tenants.Go(func() { c.runTenant(t, vpc, changes, duration) })
	}
	tenants.Wait()
}

// runTenant gives each change a time slot, and makes the change at a random moment of that slot.
func (c *cluster) runTenant(t *testing.T, vpc string, changes []command, duration time.Duration) {
	start := time.Now()
	slot := roundTime / time.Duration(len(changes))
	count := int(duration/roundTime) * len(changes)

	for i := range count {
		offset := time.Duration(testflag.Rand(vpc).Int64N(int64(slot)))
		time.Sleep(time.Until(start.Add(time.Duration(i)*slot + offset)))
		if _, err := c.run(t.Context(), changes[i%len(changes)]); !assert.NoError(t, err) {
			return
		}
	}

	time.Sleep(time.Until(start.Add(duration)))
	t.Logf("%s: %d commands", vpc, count)
}

// listChanges returns the life of a VPC, which has the same addresses as the VPC "shop".
func listChanges(vpc, network, chassis string) []command {
	apply := func(kind, spec string) command {
		const document = "{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: web, vpc: %s}, spec: {%s}}"
		return command{args: "apply -f -", stdin: fmt.Sprintf(document, kind, vpc, spec)}
	}
	const vpcDocument = `{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %s}, spec: {cidrs: [10.1.0.0/16, "fd00:1::/32"], dns: {enabled: true}}}`
	web := vpc + "/web"

	return []command{
		{args: "apply -f -", stdin: fmt.Sprintf(vpcDocument, vpc)},
		apply("ACL", "defaults: {ingress: deny, egress: allow}"),
		apply("Tier", `cidrs: [10.1.1.0/24, "fd00:1:1::/64"], acl: web`),
		apply("Gateway", "network: "+network),
		apply("Attachment", "tier: web, plug: {type: tap}, chassis: "+chassis),
		{args: "wait attachment " + web + " --for=up"},
		apply("FloatingIP", "attachment: web"),
		{args: "acl rule add " + web + " --protocol tcp --ports 443"},
		apply("SecurityGroup", "rules: [{protocol: tcp, ports: [443]}]"),
		{args: "patch attachment " + web + " --set securityGroups=web"},
		{args: "delete floatingip " + web + " --yes"},
		apply("LoadBalancer", "scheme: public, listeners: [{port: 443}], backends: [web]"),
		apply("PortForward", "ports: [22], attachment: web"),
		{args: "delete vpc " + vpc + " --cascade --yes --wait hv"},
	}
}
