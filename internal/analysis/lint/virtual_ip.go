package lint

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// protoVRRP is the IP protocol of VRRP (RFC 9568).
const protoVRRP model.Protocol = "112"

// checkVRRP warns if security groups block VRRP between the attachments of a virtual IP. Several of
// them would then claim the address. To bound the cost, it checks each attachment only against the next.
func (l *linter) checkVRRP(r *model.Resource) {
	names := r.Spec.(*model.VirtualIPSpec).Attachments
	for i, name := range names {
		other := names[(i+1)%len(names)]
		if blocked := l.findBlockedVRRP(name, other); blocked != "" {
			l.addWarning(r, fmt.Sprintf("spec.attachments[%d]", i),
				fmt.Sprintf("the security groups of %s block VRRP with %s", name, other),
				fmt.Sprintf("add an %s rule for protocol %s if the guests use VRRP", blocked, protoVRRP))
			return
		}
	}
}

// findBlockedVRRP returns a direction in which an attachment's groups allow neither multicast nor
// unicast VRRP with the other attachment. It returns "" if there is none.
func (l *linter) findBlockedVRRP(name, otherName string) model.Direction {
	own := l.attachments[name]
	other := l.attachments[otherName]
	if own == nil || other == nil || name == otherName || len(own.SecurityGroups) == 0 {
		return ""
	}

	unicast := iputil.HostPrefixes(other.Addresses)
	if len(unicast) == 0 { // not allocated yet
		unicast = l.tierPrefixes(other.Tier)
	}
	// Advertisements go to VRRP's multicast groups. Over IPv6, they come from a link-local address.
	forMulticast := map[model.Direction][]netip.Prefix{
		model.Ingress: {netip.MustParsePrefix("fe80::/64")},
		model.Egress:  {netip.MustParsePrefix("224.0.0.18/32"), netip.MustParsePrefix("ff02::12/128")},
	}

	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		hosts := remoteHosts{iputil.SetOf(slices.Concat(unicast, forMulticast[d])), other.SecurityGroups}
		allows := func(rule groupRule) bool {
			matchesVRRP := rule.Protocol == protoVRRP || rule.Protocol == model.ProtoAll
			return matchesVRRP && rule.Direction == d && l.matchesAny(rule, hosts)
		}
		if !slices.ContainsFunc(own.SecurityGroups, func(group string) bool { return slices.ContainsFunc(l.groupRules[group], allows) }) {
			return d
		}
	}
	return ""
}
