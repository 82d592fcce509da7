package schema

import (
	"net/netip"
	"reflect"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// enumValues lists the values of the string types that have constants. A test compares it with the source code.
var enumValues = sync.OnceValue(func() map[reflect.Type][]string {
	m := map[reflect.Type][]string{}
	addEnum(m, model.Kinds()...)
	addEnum(m, model.Allow, model.Deny, model.Reject)
	addEnum(m, model.Ingress, model.Egress)
	addEnum(m, "alert", "warning", "notice", model.SeverityInfo, "debug")
	addEnum(m, model.ProtoAll, model.ProtoTCP, model.ProtoUDP, model.ProtoSCTP, model.ProtoICMP, model.ProtoICMPv6)
	addEnum(m, model.IPv4, model.IPv6)
	addEnum(m, model.IPv6DHCP, model.IPv6SLAAC)
	addEnum(m, model.PlugNone, model.PlugNetns, model.PlugTap, model.PlugInternal)
	addEnum(m, model.NetworkBridged, model.NetworkRouted)
	addEnum(m, model.GatewayPublic, model.GatewayPrivate)
	addEnum(m, model.SchemePublic, model.SchemeInternal)
	addEnum(m, model.AffinityNone, model.AffinityClientIP)
	addEnum(m, model.Healthy, model.Unhealthy, model.HealthUnknown, model.HealthUnchecked)
	addEnum(m, model.AttachmentUp, model.AttachmentPlugged, model.AttachmentMigrating, model.AttachmentDegraded,
		model.AttachmentDown, model.AttachmentUnresponsive, model.AttachmentDisabled, model.AttachmentUnknown)
	addEnum(m, model.PathUp, model.PathDown, model.PathUnknown)
	addEnum(m, api.ConditionTypes()...)
	addEnum(m, api.LivenessAlive, api.LivenessLagging, api.LivenessUnresponsive, api.LivenessUnknown)
	addEnum(m, model.DrainReasons()...)
	addEnum(m, model.PeeringPending, model.PeeringActive)
	addEnum(m, diag.LevelError, diag.LevelWarning)
	addEnum(m, diag.CodeInUse, diag.CodeTaken, diag.CodeImmutable, diag.CodeExpectation, diag.CodeProtected, diag.CodeCorrupt,
		diag.CodeLimit, diag.CodeForbidden, diag.CodeSyntax, diag.CodeDisruption, diag.CodeNotPruned)
	addEnum(m, txn.Insert, txn.Update, txn.Delete)
	addEnum(m, api.ActionCreate, api.ActionUpdate, api.ActionDelete, api.ActionRepair, api.ActionDependent)
	addEnum(m, api.LossRateLimit, api.LossOverflow, api.LossInterrupted)
	addEnum(m, api.ConnectionFailed, api.ConnectionUnconfirmed, api.ConnectionEstablished)
	addEnum(m, api.GapStateless, api.GapInTier, api.GapUntracked, api.GapStopped, api.GapMoved, api.GapOutdated,
		api.GapInterrupted, api.GapUnansweredDropped, api.GapFull)
	addEnum(m, api.WaitNone, api.WaitSB, api.WaitHV)
	addEnum(m, api.DriftMissing, api.DriftChanged, api.DriftOrphan, api.DriftUnreadable, api.DriftUnmanaged)
	addEnum(m, api.EffectOpens, api.EffectCloses, api.EffectReplies)
	addEnum(m, api.EndpointTier, api.EndpointAttachment, api.EndpointOutside, api.EndpointAddress, api.EndpointPeer, api.EndpointGroup)
	addEnum(m, api.OperationApply, api.OperationEdit, api.OperationDelete, api.OperationRollback, api.OperationExpiry)
	addEnum(m, api.OutcomeDelivered, api.OutcomeForwarded, api.OutcomeAnswered, api.OutcomeDropped, api.OutcomeRejected,
		api.OutcomeNoRoute, api.OutcomeNoHost, api.OutcomeUnknown)
	return m
})

func addEnum[T ~string](m map[reflect.Type][]string, values ...T) {
	for _, value := range values {
		m[reflect.TypeFor[T]()] = append(m[reflect.TypeFor[T]()], string(value))
	}
}

// textFormat describes a type that is written as a string. The pattern catches
// typical mistakes in an editor; only the type's parser is exact.
type textFormat struct{ name, pattern, example string }

const (
	ipPattern  = `([0-9]{1,3}(\.[0-9]{1,3}){3}|[0-9A-Fa-f]*:[0-9A-Fa-f:.]+)`
	macPattern = `[0-9A-Fa-f][0-9A-Fa-f:.-]{10,15}[0-9A-Fa-f]`
)

var textFormats = sync.OnceValue(func() map[reflect.Type]textFormat {
	return map[reflect.Type]textFormat{
		reflect.TypeFor[netip.Prefix]():         {"CIDR", `^` + ipPattern + `/[0-9]{1,3}$`, "10.0.1.0/24"},
		reflect.TypeFor[netip.Addr]():           {"IP address", `^` + ipPattern + `$`, "10.0.1.10"},
		reflect.TypeFor[netip.AddrPort]():       {"IP address and port", "", "10.0.1.10:80"},
		reflect.TypeFor[model.AllowedAddress](): {"CIDR with optional MAC", "", "10.0.1.128/25"},
		reflect.TypeFor[model.AddrRange]():      {"IP address or range", `^` + ipPattern + `( *- *` + ipPattern + `)?$`, "10.0.1.2-10.0.1.9"},
		reflect.TypeFor[model.PortRange]():      {"port or range", `^[1-9][0-9]{0,4}(-[1-9][0-9]{0,4})?$`, "8000-9000"},
		reflect.TypeFor[model.MAC]():            {"MAC address", `^` + macPattern + `$`, "0a:00:00:00:00:01"},
		reflect.TypeFor[model.Rate]():           {"string", `^[0-9.]+[kKMG]bps$`, "100Mbps"},
		reflect.TypeFor[model.Severity]():       {"boolean or severity", "", ""},
		reflect.TypeFor[traffic.Set]():          {"traffic expression", "", "tcp 80, 443; icmp echo"},
	}
})
