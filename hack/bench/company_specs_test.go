package bench

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

const (
	companyVPC         = "corp"
	companyDepartments = 7
	companyACLRules    = 20
	companyBaseRules   = "{protocol: tcp, ports: [22], securityGroups: [bastion]}, " +
		"{protocol: tcp, ports: [9100], securityGroups: [monitor]}, {protocol: icmp, cidrs: [10.0.0.0/8]}"
)

var companyRoles = []string{"web", "app", "db"}

// company describes one large VPC. Each department has a tier for each role, such as d0-web, and the tiers of a role
// share an ACL. Each application is in one department, and has a security group for each role, such as a0-web.
// All guests are also in the group "base", and some in "backup" or "debug".
type company struct {
	guests       int // without the four in the tier "ops"
	applications int
	expectations int
	blocklist    int // prefixes that the web tiers deny
}

// scaled applies -scale. It keeps two applications with a guest in each role, and an expectation of each kind.
func (c company) scaled() company {
	c.guests = max(2*len(companyRoles), scale(c.guests))
	c.applications = max(2, scale(c.applications))
	c.expectations = max(2, scale(c.expectations))
	if c.blocklist > 0 {
		c.blocklist = scale(c.blocklist)
	}
	return c
}

// buildSpecs returns the VPC and its external network. The result is the same in each run.
func (c company) buildSpecs() string {
	random := rand.New(rand.NewPCG(1, 1))
	return c.buildNetwork(random) + c.buildGroups() + c.buildGuests(random) + c.buildExpectations()
}

func (c company) buildNetwork(random *rand.Rand) string {
	const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n"
	specs := fmt.Sprintf(document, "ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [100.64.0.0/16], chassis: [hv0]")
	specs += fmt.Sprintf(document, "VPC", companyVPC, "cidrs: [10.0.0.0/8]")
	specs += buildCompanySpec("Gateway", "internet", "network: public")

	var offices []string
	for i := range 20 {
		offices = append(offices, fmt.Sprintf("198.18.%d.0/24", 2*i))
	}
	specs += buildCompanySpec("AddressGroup", "offices", "cidrs: [%s]", strings.Join(offices, ", "))

	if c.blocklist > 0 {
		var blocked []string
		for _, n := range random.Perm(60 << 15)[:c.blocklist] {
			n *= 2 // Adjacent prefixes could be merged.
			blocked = append(blocked, fmt.Sprintf("%d.%d.%d.0/24", 20+n>>16, n>>8&255, n&255))
		}
		specs += buildCompanySpec("AddressGroup", "blocklist", "cidrs: [%s]", strings.Join(blocked, ", "))
	}

	specs += buildCompanySpec("Tier", "ops", "cidrs: [10.0.0.0/22], acl: default-allow")
	for i, role := range companyRoles {
		specs += c.buildACL(role, random)
		for department := range companyDepartments {
			subnet := 1 + department*len(companyRoles) + i
			specs += buildCompanySpec("Tier", fmt.Sprintf("d%d-%s", department, role), "cidrs: [10.%d.0.0/22], acl: %s", subnet, role)
		}
	}
	return specs
}

func (c company) buildACL(role string, random *rand.Rand) string {
	var rules []string
	add := func(rule string, args ...any) {
		rules = append(rules, fmt.Sprintf("{number: %d, %s}", 10*(len(rules)+1), fmt.Sprintf(rule, args...)))
	}

	if role == "web" && c.blocklist > 0 {
		add("action: deny, addressGroups: [blocklist]")
	}
	add("protocol: tcp, ports: [22, 9100, 9102], tiers: [ops]")
	add("protocol: icmp, cidrs: [10.0.0.0/8]")
	add("direction: egress, action: deny, protocol: tcp, ports: [25]")
	switch role {
	case "web":
		add("protocol: tcp, ports: [80, 443]")
	case "app":
		add("protocol: tcp, ports: [8080], tiers: [%s]", listCompanyTiers("web"))
	case "db":
		add("protocol: tcp, ports: [5432], tiers: [%s]", listCompanyTiers("app"))
	}

	// The other rules are exceptions for single networks. One in five has a port that the groups use too.
	usualPorts := []int{22, 443, 8080, 5432}
	for len(rules) < companyACLRules {
		port := 10_000 + random.IntN(20_000)
		if len(rules)%5 == 0 {
			port = usualPorts[random.IntN(len(usualPorts))]
		}
		add("protocol: tcp, ports: [%d], cidrs: [172.%d.%d.0/24]", port, 16+random.IntN(16), random.IntN(256))
	}
	return buildCompanySpec("ACL", role, "rules: [%s]", strings.Join(rules, ", "))
}

// listCompanyTiers returns the tiers of a role, separated by commas.
func listCompanyTiers(role string) string {
	var tiers []string
	for department := range companyDepartments {
		tiers = append(tiers, fmt.Sprintf("d%d-%s", department, role))
	}
	return strings.Join(tiers, ", ")
}

// countGroups returns the number of security groups that buildGroups defines.
func (c company) countGroups() int { return 5 + c.applications*len(companyRoles) }

func (c company) buildGroups() string {
	specs := buildCompanyGroup("base", companyBaseRules)
	specs += buildCompanyGroup("bastion", "{protocol: tcp, ports: [22], addressGroups: [offices]}")
	specs += buildCompanyGroup("monitor", "{protocol: tcp, ports: [3000], addressGroups: [offices]}")
	specs += buildCompanyGroup("backup", allowFromGroup("monitor", "9102"))
	specs += buildCompanyGroup("debug", allowFromGroup("bastion", "5005"))

	for n := range c.applications {
		app, db := formatGroupName(n, "app"), formatGroupName(n, "db")
		specs += buildCompanyGroup(formatGroupName(n, "web"),
			"{protocol: tcp, ports: [80]}", "{protocol: tcp, ports: [443]}", "{protocol: tcp, ports: [8443], addressGroups: [offices]}")
		specs += buildCompanyGroup(app, c.listAppRules(n)...)
		specs += buildCompanyGroup(db, allowFromGroup(app, "5432"), allowFromGroup(db, "5432, 8008"), allowFromGroup("bastion", "5432"))
	}
	return specs
}

// listAppRules returns the rules of an application's group for the role "app". The next application is one of its clients.
func (c company) listAppRules(application int) []string {
	next := (application + 1) % c.applications
	return []string{
		allowFromGroup(formatGroupName(application, "web"), "8080"),
		allowFromGroup(formatGroupName(next, "app"), "8080"),
		allowFromGroup(formatGroupName(application, "app"), "7800"),
	}
}

// buildGuests returns the attachments, and a load balancer for each of the first ten applications.
func (c company) buildGuests(random *rand.Rand) string {
	var specs strings.Builder
	for _, group := range []string{"bastion", "monitor"} {
		for n := range 2 {
			specs.WriteString(buildCompanySpec("Attachment", fmt.Sprint(group, "-", n), "tier: ops, securityGroups: [base, %s]", group))
		}
	}

	for n := range c.guests {
		application := n / len(companyRoles) % c.applications
		role := companyRoles[n%len(companyRoles)]
		groups := "base, " + formatGroupName(application, role)
		if role == "db" {
			groups += ", backup"
		}
		if role == "app" && random.IntN(10) == 0 {
			groups += ", debug"
		}
		specs.WriteString(buildCompanySpec("Attachment", fmt.Sprint("vm", n),
			"tier: d%d-%s, securityGroups: [%s]", application%companyDepartments, role, groups))
	}

	for n := range min(c.applications, 10) {
		specs.WriteString(buildCompanySpec("LoadBalancer", fmt.Sprint("a", n),
			"scheme: public, listeners: [{port: 443}], backends: [vm%d]", n*len(companyRoles)))
	}
	return specs.String()
}

// buildExpectations returns pairs of expectations: the database of an application denies its web servers, and allows its app servers.
func (c company) buildExpectations() (specs string) {
	for n := range c.expectations {
		application := n / 2 % c.applications
		from, expect := "web", "deny"
		if n%2 == 1 {
			from, expect = "app", "allow"
		}
		specs += buildCompanySpec("Expectation", fmt.Sprint("e", n), "from: group/%s, to: group/%s, traffic: tcp/5432, expect: %s",
			formatGroupName(application, from), formatGroupName(application, "db"), expect)
	}
	return specs
}

func formatGroupName(application int, role string) string {
	return fmt.Sprintf("a%d-%s", application, role)
}

func allowFromGroup(group, ports string) string {
	return fmt.Sprintf("{protocol: tcp, ports: [%s], securityGroups: [%s]}", ports, group)
}

func buildCompanyGroup(name string, rules ...string) string {
	return buildCompanySpec("SecurityGroup", name, "rules: [%s]", strings.Join(rules, ", "))
}

func buildCompanySpec(kind, name, spec string, args ...any) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %s}, spec: {%s}}\n",
		kind, name, companyVPC, fmt.Sprintf(spec, args...))
}
