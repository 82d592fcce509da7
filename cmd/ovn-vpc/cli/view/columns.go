package view

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// column defines one column of a resource table.
type column struct {
	title string
	wide  bool // shown only with -o wide
	cell  func(o api.Object) string
}

// columnsFor returns all columns of a kind's table. A kind without custom columns gets one column
// per spec field.
func columnsFor(kind model.Kind) []column {
	name := column{title: "NAME", cell: func(o api.Object) string { return o.Resource.Metadata.Name }}
	labels := column{"LABELS", true, func(o api.Object) string { return formatMap(o.Resource.Metadata.Labels) }}
	columns := []column{name}
	if !kind.Global() {
		columns = []column{{title: "VPC", cell: func(o api.Object) string { return o.Resource.Metadata.VPC }}, name}
	}

	switch kind {
	case model.KindVPC:
		columns = append(columns, vpcColumns()...)
	case model.KindVPCOffering:
		columns = append(columns, offeringColumns()...)
	case model.KindTier:
		columns = append(columns, tierColumns()...)
	case model.KindACL:
		columns = append(columns, aclColumns()...)
	case model.KindAttachment:
		columns = append(columns, attachmentColumns()...)
	case model.KindSecurityGroup:
		columns = append(columns, securityGroupColumns()...)
	case model.KindAddressGroup:
		columns = append(columns, addressGroupColumns()...)
	case model.KindVirtualIP:
		columns = append(columns, virtualIPColumns()...)
	case model.KindRoute:
		columns = append(columns, routeColumns()...)
	case model.KindPeering:
		columns = append(columns, peeringColumns()...)
	case model.KindExternalNetwork:
		columns = append(columns, externalNetworkColumns()...)
	case model.KindGateway:
		columns = append(columns, gatewayColumns()...)
	case model.KindFloatingIP:
		columns = append(columns, floatingIPColumns()...)
	case model.KindPortForward:
		columns = append(columns, portForwardColumns()...)
	case model.KindLoadBalancer:
		columns = append(columns, loadBalancerColumns()...)
	default:
		columns = append(columns, specColumns(kind)...)
	}
	return append(columns, labels)
}

// typedCell adapts a function of a typed spec and status to column.cell. The cell is empty if the object
// has no status of that type.
func typedCell[Spec, Status any](format func(*Spec, *Status) string) func(api.Object) string {
	return func(o api.Object) string {
		spec, isSpec := any(o.Resource.Spec).(*Spec)
		status, isStatus := o.Status.(*Status)
		if !isSpec || !isStatus || status == nil {
			return ""
		}
		return format(spec, status)
	}
}

func vpcColumns() []column {
	type spec = model.VPCSpec
	type status = model.VPCStatus
	return []column{
		{"CIDRS", false, typedCell(func(s *spec, _ *status) string { return formatList(s.CIDRs) })},
		{"ROUTING", false, typedCell(func(s *spec, _ *status) string { return formatRouting(s) })},
		{"TIERS", false, typedCell(func(_ *spec, s *status) string { return strconv.Itoa(s.Tiers) })},
		{"ATTACHMENTS", false, typedCell(func(_ *spec, s *status) string { return strconv.Itoa(s.Attachments) })},
		{"ACLS", true, typedCell(func(_ *spec, s *status) string { return strconv.Itoa(s.ACLs) })},
		{"CHASSIS", true, typedCell(func(s *spec, _ *status) string { return s.Chassis })},
		{"OFFERING", true, typedCell(func(s *spec, _ *status) string { return s.Offering })},
		{"MTU", true, typedCell(func(s *spec, _ *status) string { return strconv.Itoa(s.MTU) })},
	}
}

func offeringColumns() []column {
	type spec = model.VPCOfferingSpec
	type status = model.OfferingStatus
	limits := fieldColumns(reflect.TypeFor[model.Limits](), "unlimited", func(s model.Spec) any { return s.(*spec).Limits })
	for i, c := range limits {
		limits[i].wide = !slices.Contains([]string{"VPCS", "TIERS", "ATTACHMENTS", "ACL-RULES"}, c.title)
	}
	return slices.Concat(
		[]column{{"DISTRIBUTED", false, typedCell(func(s *spec, _ *status) string {
			return formatBool(s.Capabilities.PermitsDistributedRouting())
		})}},
		limits,
		[]column{{"USED-BY", false, typedCell(func(_ *spec, s *status) string { return strings.Join(s.UsedBy, ",") })}},
	)
}

func tierColumns() []column {
	type spec = model.TierSpec
	type status = model.TierStatus
	return []column{
		{"CIDRS", false, typedCell(func(s *spec, _ *status) string { return formatList(s.CIDRs) })},
		{"ACL", false, typedCell(func(s *spec, _ *status) string { return s.ACL })},
		{"ATTACHMENTS", false, typedCell(func(_ *spec, s *status) string { return strconv.Itoa(s.Attachments) })},
		{"GATEWAY-ADDRESSES", true, typedCell(func(s *spec, _ *status) string { return formatList(s.GatewayAddresses) })},
		{"USED", true, typedCell(func(_ *spec, s *status) string { return joinFunc(s.Prefixes, formatUsed) })},
		{"FREE", true, typedCell(func(_ *spec, s *status) string { return joinFunc(s.Prefixes, formatFree) })},
		{"ROUTER-MAC", true, typedCell(func(_ *spec, s *status) string { return string(s.RouterMAC) })},
		{"DHCP", true, typedCell(func(s *spec, _ *status) string { return formatBool(s.DHCP.IsEnabled()) })},
	}
}

func aclColumns() []column {
	type spec = model.ACLSpec
	type status = model.ACLStatus
	return []column{
		{"INGRESS", false, typedCell(func(s *spec, st *status) string { return formatRuleCount(st.Ingress, s.Defaults.Ingress) })},
		{"EGRESS", false, typedCell(func(s *spec, st *status) string { return formatRuleCount(st.Egress, s.Defaults.Egress) })},
		{"STATELESS", false, typedCell(func(s *spec, _ *status) string { return formatBool(s.Stateless) })},
		{"USED-BY", false, typedCell(func(_ *spec, s *status) string { return strings.Join(s.UsedBy, ",") })},
	}
}

func attachmentColumns() []column {
	type spec = model.AttachmentSpec
	type status = model.AttachmentStatus
	return []column{
		{"TIER", false, typedCell(func(s *spec, _ *status) string { return s.Tier })},
		{"ADDRESSES", false, typedCell(func(_ *spec, s *status) string { return formatList(s.Addresses) })},
		{"STATE", false, typedCell(formatAttachmentState)},
		{"CHASSIS", false, typedCell(func(_ *spec, s *status) string {
			return formatChassis(s.Chassis, s.ChassisUnresponsive, s.ChassisUnverified)
		})},
		{"MAC", true, typedCell(func(_ *spec, s *status) string { return string(s.MAC) })},
		{"INTERFACE-ID", true, typedCell(func(_ *spec, s *status) string { return s.InterfaceID })},
		{"SECURITY-GROUPS", true, typedCell(func(s *spec, _ *status) string { return strings.Join(s.SecurityGroups, ",") })},
		{"REASON", true, typedCell(func(_ *spec, s *status) string { return s.Reason })},
	}
}

func formatAttachmentState(spec *model.AttachmentSpec, status *model.AttachmentStatus) string {
	if spec.Suspended {
		return string(status.State) + " (suspended)"
	}
	return string(status.State)
}

func formatRouting(s *model.VPCSpec) string {
	if s.IsDistributed() {
		return "distributed"
	}
	return "centralized"
}

// formatRuleCount summarizes one direction of an ACL or security group, as in "2 rules, default deny".
func formatRuleCount(n int, defaultAction model.Action) string {
	return fmt.Sprintf("%s, default %s", FormatCount(n, "rule"), defaultAction)
}

func formatUsed(p model.PrefixStatus) string { return formatAddressCount(p.Used) }
func formatFree(p model.PrefixStatus) string { return formatAddressCount(p.Free) }

// formatAddressCount uses scientific notation for the large counts of IPv6 prefixes.
func formatAddressCount(n uint64) string {
	const scientificFrom = 1_000_000
	if n >= scientificFrom {
		return fmt.Sprintf("%.1e", float64(n))
	}
	return strconv.FormatUint(n, 10)
}
