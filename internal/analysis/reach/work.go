package reach

import "github.com/ovn-vpc/ovn-vpc/model/traffic"

// Whoever may edit a VPC can make its analysis slow, for example with thousands of rules. Each loop that grows
// with the specs therefore spends steps on a worklimit.Meter, which ends the query at its limit.
//
// These are the steps that each operation costs. They come from profiles, and are good to a small factor.
const (
	resourceSteps  = 5000 // adding a resource to a policy
	ruleSteps      = 10   // compiling or intersecting one range of a rule's addresses or headers
	pairSteps      = 100  // visiting a pair of endpoints
	replySteps     = 5000 // combining two reply classes
	intervalSteps  = 10   // visiting an interval of headers in a product
	rectangleSteps = 10   // crossing a group of sources with a group of destinations
	flowSteps      = 200  // building and describing a flow
	pathSteps      = 300  // judging one path of a recorded connection
)

// countRanges returns the size of some rules: their number, and that of their ranges of addresses and headers.
func countRanges(rules ...compiledRule) int {
	count := len(rules)
	for _, r := range rules {
		count += len(r.remotes) + len(r.traffic.Spans(traffic.IPv4)) + len(r.traffic.Spans(traffic.IPv6))
	}
	return count
}
