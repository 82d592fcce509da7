package api

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Opening is traffic that a change may open. It has the parts of a line of a plan, such as
// "shop: outside -> web tcp 22 from 192.0.2.0/24". A user lists openings in ChangeOptions, so that a change which
// opens anything else fails.
type Opening struct {
	// VPC is the only VPC in which the opening approves traffic, or InputVPC.
	VPC string
	// From and To are the ends. An attachment in From stands only for the traffic that it can forge.
	From, To []Endpoint
	Traffic  traffic.Set
	// Sources and Destinations limit the addresses of the ends. As in a PacketSet, nil means all of them.
	Sources, Destinations *netipx.IPSet
	// Via limits the opening to the lines that have exactly this text after "via". AnyWay sets no limit.
	Via string
}

// InputVPC is the VPC of an Opening that names none. It stands for the VPC of the change's input.
// A change whose input has several VPCs, or none, rejects such an opening.
const InputVPC = ""

// AnyWay is the Via of an Opening that covers its traffic on every way, such as through any floating IP.
const AnyWay = ""

var (
	// leadingVPC matches the start of a line that names its VPC. Later colons can belong to IPv6 addresses.
	leadingVPC = regexp.MustCompile(`^([a-z0-9][-a-z0-9]*):`)
	// lineRemarks matches the end of a line of a plan, which explains the traffic; see ChangeLine.String.
	lineRemarks = regexp.MustCompile(`( \([^()]* can forge any address: |\s\sby |, replies |\s\sOUTSIDE$).*`)
	// omittedEnds matches the end of a list that JoinEnds or ShortenAddresses has shortened.
	omittedEnds = regexp.MustCompile(` and \d+ more\b`)
	// destinationsAndTraffic splits a text such as "web, db[no groups] tcp 80, 443". The destinations end
	// at the first space that neither follows a comma nor is in brackets.
	destinationsAndTraffic = regexp.MustCompile(`^((?:[^\s,\[]|,\s*|\[[^\]]*\])+)\s+(.+)$`)
)

// ParseOpening parses a line of a plan that opens traffic:
//
//	[VPC:] FROM -> TO TRAFFIC [from ADDRESSES] [to ADDRESSES] [via WAY]
//
// Examples are "group/app -> db tcp 3306" and "shop: outside -> web, mail tcp 80, 443; icmp echo from 192.0.2.0/24".
// It ignores the sign before the line and the remarks after it, such as the deciding rules.
func ParseOpening(text string) (Opening, error) {
	line := strings.TrimPrefix(strings.TrimSpace(text), EffectOpens.Sign())
	line = strings.TrimSpace(lineRemarks.ReplaceAllString(line, ""))

	if omittedEnds.MatchString(line) {
		return Opening{}, fmt.Errorf("invalid opening %q: it is shortened (take the whole line from the error that rejects its traffic)", text)
	}

	vpc := InputVPC
	if match := leadingVPC.FindStringSubmatch(line); match != nil {
		vpc = match[1]
		line = strings.TrimPrefix(line, match[0])
	}

	from, rest, _ := strings.Cut(line, "->")
	match := destinationsAndTraffic.FindStringSubmatch(strings.TrimSpace(rest))
	if match == nil {
		return Opening{}, fmt.Errorf("invalid opening %q: must be [VPC:] FROM -> TO TRAFFIC, such as 'shop: app -> db tcp 3306'", text)
	}

	// Take the optional parts from the end, because the way can contain the word "to".
	rest, via, _ := strings.Cut(match[2], " via ")
	rest, destinations, hasDestinations := strings.Cut(rest, " to ")
	rest, sources, hasSources := strings.Cut(rest, " from ")

	o := Opening{VPC: vpc, Via: strings.TrimSpace(via)}
	var err error
	if o.From, err = parseOpeningEndpoints(from); err != nil {
		return Opening{}, err
	}
	if o.To, err = parseOpeningEndpoints(match[1]); err != nil {
		return Opening{}, err
	}
	if i := slices.IndexFunc(o.To, func(e Endpoint) bool { return e.Kind == EndpointAttachment }); i >= 0 {
		return Opening{}, fmt.Errorf("invalid destination %q: name the attachment's tier or security group", o.To[i].Reference())
	}
	if o.Traffic, err = traffic.Parse(rest); err != nil {
		return Opening{}, err
	}

	if hasSources {
		if o.Sources, err = parseAddresses(sources); err != nil {
			return Opening{}, err
		}
	}
	if hasDestinations {
		if o.Destinations, err = parseAddresses(destinations); err != nil {
			return Opening{}, err
		}
	}
	return o, nil
}

func parseOpeningEndpoints(list string) (endpoints []Endpoint, err error) {
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		e, err := ParseEndpoint(text)
		if err != nil || e.Kind == EndpointAddress {
			return nil, fmt.Errorf("invalid endpoint %q: must be a tier, TIER[GROUPS], group/NAME, peer/VPC or outside", text)
		}
		if e.Kind == "" {
			e.Kind = EndpointTier
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

// parseAddresses parses a text such as "10.1.0.0/24, 10.2.0.2-10.2.0.254 (except 10.1.0.7)".
func parseAddresses(text string) (*netipx.IPSet, error) {
	included, excluded, hasExceptions := strings.Cut(strings.TrimSpace(text), "(except ")
	set, err := parseAddressList(included)
	if err != nil {
		return nil, err
	}
	if !hasExceptions {
		return set, nil
	}

	exceptions, err := parseAddressList(strings.TrimSuffix(excluded, ")"))
	if err != nil {
		return nil, err
	}
	set = iputil.Subtract(set, exceptions)
	if iputil.IsEmpty(set) {
		return nil, fmt.Errorf("invalid addresses %q: the exceptions leave no address", text)
	}
	return set, nil
}

func parseAddressList(list string) (*netipx.IPSet, error) {
	var ranges []netipx.IPRange
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		r := parseAddressRange(text)
		if !r.IsValid() {
			return nil, fmt.Errorf("invalid address %q: must be an IP address, a prefix without host bits, or FIRST-LAST", text)
		}
		ranges = append(ranges, r)
	}
	return iputil.SetOfRanges(ranges), nil
}

// parseAddressRange parses an address, a prefix or a range. For any other text, the result is not valid.
func parseAddressRange(text string) netipx.IPRange {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netipx.IPRangeFrom(addr, addr)
	}
	// 192.0.2.7/2 may be a mistyped 192.0.2.7/32, and must not approve a quarter of the internet.
	if prefix, err := netip.ParsePrefix(text); err == nil && prefix == prefix.Masked() {
		return netipx.RangeOfPrefix(prefix)
	}
	r, _ := netipx.ParseIPRange(text)
	return r
}

// String returns the text that ParseOpening parses to o.
func (o Opening) String() string {
	join := func(endpoints []Endpoint) string {
		var names []string
		for _, e := range endpoints {
			if e.Kind == EndpointAttachment {
				names = append(names, e.Reference())
			} else {
				names = append(names, e.String())
			}
		}
		return strings.Join(names, ", ")
	}
	describe := func(set *netipx.IPSet) *Addresses {
		if set == nil {
			return nil
		}
		return &Addresses{In: set.Prefixes()}
	}

	text := formatTraffic(o.Traffic.String(), describe(o.Sources), describe(o.Destinations), o.Via, joinRanges)
	return PrefixVPC(o.VPC, fmt.Sprintf("%s -> %s %s", join(o.From), join(o.To), text))
}

// PrefixVPC puts the name of a VPC before the text of some traffic, unless the VPC is InputVPC.
func PrefixVPC(vpc, text string) string {
	if vpc == InputVPC {
		return text
	}
	return vpc + ": " + text
}
