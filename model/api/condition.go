package api

import "github.com/ovn-vpc/ovn-vpc/model"

// Condition is the state of one part of a hypervisor, as its agent sees it.
type Condition struct {
	Type    ConditionType   `json:"type" doc:"Part of the hypervisor."`
	Subject string          `json:"subject,omitempty" doc:"Chassis at the other end of a tunnel, or the VPC whose upstream DNS servers are asked."`
	State   model.PathState `json:"state" doc:"up if the part works, down if it does not, otherwise unknown."`
	Message string          `json:"message,omitempty" doc:"What the agent has seen, unless the state is up."`
}

// ConditionType names a part of a hypervisor that its agent checks.
type ConditionType string

// The values of ConditionType.
const (
	ConditionForwarding  ConditionType = "forwarding"   // ovs-vswitchd answers, and is not in flow-restore-wait
	ConditionTunnel      ConditionType = "tunnel"       // the BFD session, which OVN runs only on the tunnels of gateway chassis
	ConditionConntrack   ConditionType = "conntrack"    // the connection tracking table is not nearly full
	ConditionMeters      ConditionType = "meters"       // Open vSwitch supports meters, which all rate limits need
	ConditionDNSUpstream ConditionType = "dns-upstream" // at least one upstream DNS server of a VPC answers
)

// ConditionTypes returns all values of ConditionType.
func ConditionTypes() []ConditionType {
	return []ConditionType{ConditionForwarding, ConditionTunnel, ConditionConntrack, ConditionMeters, ConditionDNSUpstream}
}

// Fix returns the remedy for a condition of this type that is down.
func (t ConditionType) Fix() string {
	switch t {
	case ConditionForwarding:
		return "on that host, restart ovs-vswitchd if it has stopped or hangs; to end flow-restore-wait, " +
			"run ovs-vsctl set Open_vSwitch . other_config:flow-restore-wait=false, and upgrade OVN to 24.03.9, 25.09.4, 26.03.2 or later"
	case ConditionTunnel:
		return "check the interface with the tunnel address (ovn-encap-ip), its route, " +
			"and that firewalls pass UDP port 4789 (VXLAN) or 6081 (Geneve) in both directions"
	case ConditionConntrack:
		return "on that host, raise net.netfilter.nf_conntrack_max (userspace datapath: ovs-appctl dpctl/ct-set-maxconns), " +
			"or limit each guest and router with ovn_vpc_connection_limit in the inventory (ovs-vsctl set-zone-limit)"
	case ConditionMeters:
		return "drain and reboot that host, because a restart of ovs-vswitchd does not help; " +
			"to keep the meters after the next crash, upgrade Open vSwitch to 3.3.7, 3.4.5, 3.5.3, 3.6.1 or later"
	case ConditionDNSUpstream:
		return "give that host a route to the servers and open UDP and TCP port 53, or correct spec.dnsServers of the external network"
	}
	return "see the log of the agent on that host"
}
