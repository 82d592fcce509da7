package view

import (
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintTrace prints the overall verdict of a trace, followed by the hops of each packet.
func (p *Printer) PrintTrace(report *api.TraceReport) {
	p.PrintDiagnostics(report.Diagnostics)
	var passing, forged int
	for _, path := range report.Paths {
		if path.IsReachable() {
			passing++
			if path.From.Forged {
				forged++
			}
		}
	}

	verdict, color := "reachable", green
	switch {
	case report.Unknown:
		verdict, color = "unknown", yellow
	case passing == 0:
		verdict, color = "not reachable", red
	case passing == forged && passing < len(report.Paths):
		verdict, color = "reachable only for a guest that forges the source address", yellow
	case passing < len(report.Paths):
		verdict, color = "partially reachable", yellow
	}
	if len(report.Drift) > 0 {
		verdict += ", but drift can affect this result"
		color = yellow
	}
	p.Printf("%s -> %s  %s: %s\n", report.From, report.To, report.Traffic, p.colorize(color, verdict))

	for _, path := range report.Paths {
		p.printTracePath(path)
	}

	if len(report.Notes) > 0 {
		p.Printf("\n")
	}
	for _, note := range report.Notes {
		p.Printf("note: %s\n", note)
	}
	p.PrintTrafficDrift(report.Drift)
}

func (p *Printer) printTracePath(path api.TracePath) {
	color := red
	switch {
	case path.IsReachable():
		color = green
	case path.Outcome == api.OutcomeUnknown:
		color = yellow
	}
	to := formatEndpoint(path.To)
	if path.Target != nil {
		to += " -> " + formatEndpoint(*path.Target)
	}
	p.Printf("\n%s -> %s  %s: %s", formatEndpoint(path.From), to, path.Packet, p.colorize(color, formatOutcome(path)))
	if path.Pairs > 1 {
		p.Printf(" (1 of %d equivalent pairs)", path.Pairs)
	}
	p.Printf("\n")

	rows := [][]string{{"DIRECTION", "LOCATION", "CHASSIS", "VERDICT", "REASON"}}
	addHops := func(direction string, hops []api.TraceHop) {
		for _, hop := range hops {
			reason := hop.Text
			if hop.Decision != nil {
				reason = strings.TrimSuffix(hop.Decision.String()+": "+hop.Text, ": ")
			}

			// In the other VPC ops, "tier web" becomes "tier ops/web". "router ops" and "VPC ops" name that VPC already.
			location := hop.Location
			if kind, name, _ := strings.Cut(location, " "); hop.VPC != "" && kind != "router" && kind != "VPC" {
				location = kind + " " + hop.VPC + "/" + name
			}
			rows = append(rows, []string{direction, location, hop.Chassis, hop.Verdict, reason})
		}
	}
	addHops("request", path.Hops)
	if path.Reply != nil {
		addHops("reply", path.Reply.Hops)
	}
	p.printTable("  ", rows)

	if path.OVN != nil {
		p.printOVNVerdict(path)
	}
}

func (p *Printer) printOVNVerdict(path api.TracePath) {
	outcome := string(path.OVN.Outcome)
	switch {
	case path.OVN.Agrees && isAllowedToOutside(path):
		outcome = "reaches the router"
	case path.OVN.Agrees && path.IsForwardedToNextHop():
		outcome = "forwarded to " + path.Target.Attachment
	case path.OVN.Agrees && path.Outcome == api.OutcomeNoHost && path.To.Resource != "":
		outcome = "reaches no attachment"
	case path.OVN.Outcome == api.OutcomeDropped && path.OVN.Routed:
		outcome += " at or after the router"
	}

	if path.OVN.Agrees {
		p.Printf("  ovn-trace agrees: %s\n", outcome)
	} else {
		p.Printf("  %s\n", p.colorize(red, "ovn-trace disagrees: "+outcome))
	}
}

// isAllowedToOutside reports whether the ACLs allow a packet for which the VPC has no route.
func isAllowedToOutside(path api.TracePath) bool {
	return path.Passes && path.Outcome == api.OutcomeNoRoute
}

func formatOutcome(path api.TracePath) string {
	text := string(path.Outcome)
	if isAllowedToOutside(path) {
		text = "allowed to outside"
	}
	if path.IsForwardedToNextHop() {
		text += " to " + path.Target.Attachment
	}
	if path.Reply != nil && !path.Reply.Passes {
		text += ", but the reply is blocked"
	}
	return text
}

func formatEndpoint(e api.TraceEndpoint) string {
	if e.VirtualIP != "" {
		e.Address += " (virtual IP " + e.VirtualIP + ")"
	}
	if e.Forged {
		e.Address += " (forged)"
	}

	switch {
	case e.VPC != "" && e.Attachment != "":
		return fmt.Sprintf("%s/%s %s", e.VPC, e.Attachment, e.Address)
	case e.VPC != "" && e.Resource != "":
		kind, name, _ := strings.Cut(e.Resource, " ")
		return fmt.Sprintf("%s %s/%s %s", kind, e.VPC, name, e.Address)
	case e.VPC != "":
		return fmt.Sprintf("VPC %s %s", e.VPC, e.Address)
	case e.Attachment != "":
		return fmt.Sprintf("%s %s", e.Attachment, e.Address)
	case e.Resource != "":
		return fmt.Sprintf("%s %s", e.Resource, e.Address)
	case e.Tier == "":
		return "outside " + e.Address
	}
	return e.Address
}
