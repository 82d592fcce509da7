package aclgen

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// scanSize is the number of ports or addresses without an answer from which a client counts as a scanner.
const scanSize = 10

// evidence says how certain it is that the application needs some traffic.
type evidence int

// The levels of evidence, from the strongest to the weakest.
const (
	answered        evidence = iota // the server answered
	answeredScanner                 // the server answered a client that was scanning
	unanswered                      // no answer was seen
)

// ratedConnection is a connection that needs rules.
type ratedConnection struct {
	api.Connection
	evidence evidence
}

// ratedList divides connections into those that need rules, and those that do not.
type ratedList struct {
	used []ratedConnection
	// failed is the number of failed attempts.
	failed int
	// scans describes the scans whose unconfirmed connections are left out.
	scans []string
}

// scanPattern describes a way to scan. Connections with the same series belong together, and each of them tries a target.
type scanPattern struct {
	classify func(c api.Connection) (series, target string)
	// targets is the plural noun for the targets.
	targets string
	// hasOneClient is false if a series can also contain the regular clients of a service. Their failed
	// attempts then prove nothing.
	hasOneClient bool
}

// listScanPatterns returns the patterns in the order in which they apply.
func listScanPatterns() []scanPattern {
	onePort := scanPattern{
		classify: func(c api.Connection) (string, string) {
			return fmt.Sprintf("%s from %s", c.Service, c.Client.Name()), c.Server.Name()
		},
		targets:      "addresses",
		hasOneClient: true,
	}
	oneServer := scanPattern{
		classify: func(c api.Connection) (string, string) {
			return fmt.Sprintf("%s from %s to %s", c.Protocol, c.Client.Name(), c.Server.Name()), c.Service.String()
		},
		targets:      "ports",
		hasOneClient: true,
	}
	// The internet probes each public address, from many clients that try one port each.
	internet := scanPattern{
		classify: func(c api.Connection) (string, string) {
			return fmt.Sprintf("%s from %s to %s", c.Protocol, nameOrInternet(c.Client), nameOrInternet(c.Server)), c.Service.String()
		},
		targets: "ports",
	}
	return []scanPattern{oneServer, onePort, internet}
}

func nameOrInternet(e api.ConnectionEndpoint) string {
	if e.Tier == "" && !e.Address.IsPrivate() {
		return "public addresses"
	}
	return e.Name()
}

// rateConnections decides which recorded connections deserve a rule. A port scan leaves entries too,
// and rules for those would open every port that the scanner has tried.
func rateConnections(connections []api.Connection) ratedList {
	var list ratedList
	for _, c := range connections {
		if c.Protocol.HasPorts() && c.Port == 0 { // no service listens there, and no rule can name it
			c.State = api.ConnectionFailed
		}
		rated := ratedConnection{Connection: c, evidence: unanswered}
		switch c.State {
		case api.ConnectionEstablished:
			rated.evidence = answered
		case api.ConnectionFailed:
			list.failed++
		}
		list.used = append(list.used, rated)
	}

	// The failed attempts help to recognize scans, so they are removed last.
	for _, pattern := range listScanPatterns() {
		list.removeScans(pattern)
	}
	list.used = slices.DeleteFunc(list.used, func(c ratedConnection) bool { return c.State == api.ConnectionFailed })
	return list
}

// removeScans removes the attempts of each scan, and lowers the evidence of the connections that it has opened.
func (l *ratedList) removeScans(pattern scanPattern) {
	tried := map[string]map[string]bool{} // the targets of each series
	for _, c := range l.used {
		countsAsFailure := c.State == api.ConnectionFailed && pattern.hasOneClient
		isAttempt := c.State == api.ConnectionUnconfirmed || countsAsFailure
		if !isAttempt {
			continue
		}
		series, target := pattern.classify(c.Connection)
		if tried[series] == nil {
			tried[series] = map[string]bool{}
		}
		tried[series][target] = true
	}

	var kept []ratedConnection
	leftOut := map[string]bool{}
	for _, c := range l.used {
		series, _ := pattern.classify(c.Connection)
		switch {
		case len(tried[series]) < scanSize: // not a scan
		case c.State == api.ConnectionUnconfirmed:
			leftOut[series] = true
			continue
		case c.State == api.ConnectionFailed:
			continue
		case pattern.hasOneClient:
			c.evidence = answeredScanner
		}
		kept = append(kept, c)
	}
	l.used = kept

	for _, series := range slices.Sorted(maps.Keys(leftOut)) {
		l.scans = append(l.scans, fmt.Sprintf("%s (%d %s)", series, len(tried[series]), pattern.targets))
	}
}
