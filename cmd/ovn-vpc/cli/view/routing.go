package view

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file has the columns for "get" of routes, virtual IPs and peerings. Each column is
// {title, only with -o wide, cell}; see columns.go.

func routeColumns() []column {
	specOf := func(o api.Object) *model.RouteSpec { return o.Resource.Spec.(*model.RouteSpec) }
	return []column{
		{"DESTINATION", false, func(o api.Object) string { return specOf(o).Destination.String() }},
		{"TIERS", false, func(o api.Object) string { return strings.Join(specOf(o).Tiers, ",") }},
		{"NEXT-HOPS", false, func(o api.Object) string { return joinFunc(specOf(o).NextHops, formatNextHop) }},
		{"BLACKHOLE", false, func(o api.Object) string { return formatBool(specOf(o).Blackhole) }},
	}
}

func formatNextHop(hop model.NextHop) string {
	if hop.VirtualIP != "" {
		return "virtualip:" + hop.VirtualIP
	}
	return hop.Attachment
}

func virtualIPColumns() []column {
	type spec = model.VirtualIPSpec
	type status = model.VirtualIPStatus
	return []column{
		{"TIER", false, typedCell(func(s *spec, _ *status) string { return s.Tier })},
		{"ADDRESSES", false, typedCell(func(s *spec, _ *status) string { return formatList(s.Addresses) })},
		{"ATTACHMENTS", false, typedCell(func(s *spec, _ *status) string { return strings.Join(s.Attachments, ",") })},
		{"HOLDER", false, typedCell(func(_ *spec, s *status) string { return s.Holder })},
	}
}

func peeringColumns() []column {
	type spec = model.PeeringSpec
	type status = model.PeeringStatus
	return []column{
		{"PEER", false, typedCell(func(s *spec, _ *status) string { return s.Peer })},
		{"STATE", false, typedCell(func(_ *spec, s *status) string { return formatPeeringState(s) })},
		{"CIDRS", false, typedCell(func(_ *spec, s *status) string { return formatList(s.CIDRs) })},
		{"PEER-CIDRS", false, typedCell(func(_ *spec, s *status) string { return formatList(s.PeerCIDRs) })},
		{"MTU", true, typedCell(func(_ *spec, s *status) string { return formatMTU(s.MTU) })},
		{"REASON", true, typedCell(func(_ *spec, s *status) string { return s.Reason })},
	}
}

func formatPeeringState(s *model.PeeringStatus) string {
	if s.PeerDeleted {
		return string(s.State) + " (peer deleted)"
	}
	return string(s.State)
}
