//go:build linux

package cli

import (
	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
)

// maxDNSLimit is far more than a hypervisor can serve.
const maxDNSLimit = 1_000_000

// dnsLimitFlag is a flag that sets one number of resolver.Limits.
type dnsLimitFlag struct {
	name  string
	value *int
	usage string
}

// dnsLimitFlags has one group of flags for each limit. In a group, each flag covers more guests than the one before.
type dnsLimitFlags [][]dnsLimitFlag

// addDNSLimitFlags adds hidden flags: they are for tuning, and may change in any release.
func addDNSLimitFlags(cmd *cobra.Command, limits *resolver.Limits) dnsLimitFlags {
	*limits = resolver.DefaultLimits()
	groups := dnsLimitFlags{{
		{"dns-guest-rate", &limits.GuestRate, "DNS queries per second of each guest; twice as many may arrive at once"},
		{"dns-vpc-rate", &limits.VPCRate, "DNS queries per second of each VPC; twice as many may arrive at once"},
	}, {
		{"dns-guest-connections", &limits.Connections.Guest, "Open DNS connections over TCP of each guest"},
		{"dns-vpc-connections", &limits.Connections.VPC, "Open DNS connections over TCP of each VPC"},
		{"dns-total-connections", &limits.Connections.Total, "Open DNS connections over TCP of all VPCs together"},
	}, {
		{"dns-guest-forwards", &limits.Forwards.Guest, "DNS queries of each guest that may wait for upstream servers"},
		{"dns-vpc-forwards", &limits.Forwards.VPC, "DNS queries of each VPC that may wait for upstream servers"},
		{"dns-total-forwards", &limits.Forwards.Total, "DNS queries of all VPCs together that may wait for upstream servers"},
	}}

	for _, group := range groups {
		for _, f := range group {
			cmd.Flags().IntVar(f.value, f.name, *f.value, f.usage)
			cmd.Flags().Lookup(f.name).Hidden = true
		}
	}
	return groups
}

func (groups dnsLimitFlags) validate() error {
	for _, group := range groups {
		for i, f := range group {
			if *f.value < 1 || *f.value > maxDNSLimit {
				return usageErrorf("invalid --%s %d: must be between 1 and %d", f.name, *f.value, maxDNSLimit)
			}
			if i == 0 {
				continue
			}
			if narrower := group[i-1]; *narrower.value > *f.value {
				return usageErrorf("invalid --%s %d: must not exceed --%s, which is %d", narrower.name, *narrower.value, f.name, *f.value)
			}
		}
	}
	return nil
}
