package view

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintChassis prints a table of chassis.
func (p *Printer) PrintChassis(all []api.Chassis, wide, headers bool) {
	if len(all) == 0 {
		p.Noticef("No chassis found.")
		return
	}

	var rows [][]string
	add := func(cells ...string) {
		const narrowColumns = 9
		if !wide {
			cells = cells[:narrowColumns]
		}
		rows = append(rows, cells)
	}
	if headers {
		add("NAME", "HOSTNAME", "ENCAP", "IP", "BRIDGE-MAPPINGS", "LIVENESS", "UPLINKS", "DRAINED", "CONDITIONS", "NB-CFG", "LAST-SEEN", "REASON")
	}

	for _, c := range all {
		var types, addresses, mappings []string
		for _, encap := range c.Encaps {
			types = append(types, encap.Type)
			addresses = append(addresses, encap.IP)
		}
		for network, bridge := range c.BridgeMappings {
			mappings = append(mappings, network+":"+bridge)
		}
		add(quoteIfNeeded(c.Name), quoteIfNeeded(c.Hostname), formatSet(types), formatSet(addresses), formatSet(mappings),
			string(c.Liveness), joinFunc(c.Uplinks, formatUplink), formatDrainReasons(c.Uplinks), formatConditions(c.Conditions),
			strconv.Itoa(c.NBCfg), formatTime(c.LastSeen), c.Reason)
	}
	p.printTable("", rows)

	for _, c := range all {
		if !wide && c.Reason != "" {
			p.Noticef("warning: chassis %s: %s", quoteIfNeeded(c.Name), c.Reason)
		}
		if c.AgentError != "" {
			p.Noticef("warning: chassis %s: the agent does not answer: %s", quoteIfNeeded(c.Name), c.AgentError)
		}
		for _, uplink := range c.Uplinks {
			if uplink.State == model.PathDown || uplink.Cause.LacksAgent() {
				p.Noticef("warning: external network %s: %s", uplink.Network, uplink.Reason)
			}
		}

		// Warn once for each type. A host that is cut off would otherwise get a warning for each of its tunnels.
		isSameType := func(a, b api.Condition) bool { return a.Type == b.Type }
		for _, condition := range slices.CompactFunc(listDown(c.Conditions), isSameType) {
			p.Noticef("warning: chassis %s: %s is down: %s", quoteIfNeeded(c.Name), condition.Type, condition.Message)
		}
	}
}

func listDown(conditions []api.Condition) []api.Condition {
	return slices.DeleteFunc(slices.Clone(conditions), func(c api.Condition) bool { return c.State != model.PathDown })
}

// formatConditions returns "ok", or the types that are not up, as in "tunnel:down".
func formatConditions(conditions []api.Condition) string {
	var problems []string
	for _, c := range conditions {
		if c.State != model.PathUp {
			problems = append(problems, string(c.Type)+":"+string(c.State))
		}
	}

	// Only the chassis' own agent reports on forwarding. Without that report, the conditions come from the
	// other ends of its tunnels, which is not enough to say "ok".
	hasOwnReport := slices.ContainsFunc(conditions, func(c api.Condition) bool { return c.Type == api.ConditionForwarding })
	if len(conditions) > 0 && !hasOwnReport {
		problems = append(problems, string(api.ConditionForwarding)+":"+string(model.PathUnknown))
	}

	if hasOwnReport && len(problems) == 0 {
		return "ok"
	}
	return formatSet(problems)
}

// formatDrainReasons returns the reasons for which a chassis is drained on any network.
func formatDrainReasons(uplinks []model.UplinkStatus) string {
	var reasons []string
	for _, uplink := range uplinks {
		for _, reason := range uplink.Drained {
			reasons = append(reasons, string(reason))
		}
	}
	return formatSet(reasons)
}

// formatUplink returns a text such as "public:up" or "public:no-carrier".
func formatUplink(uplink model.UplinkStatus) string {
	if uplink.State == model.PathDown || uplink.Cause.LacksAgent() {
		return uplink.Network + ":" + string(uplink.Cause)
	}
	return uplink.Network + ":" + string(uplink.State)
}

func formatSet(values []string) string {
	slices.Sort(values)
	return quoteIfNeeded(strings.Join(slices.Compact(values), ","))
}

// formatChassis formats the chassis of a port, which is empty if the port is not bound.
func formatChassis(name string, unresponsive, unverified bool) string {
	switch {
	case unresponsive:
		return name + "(unresponsive)"
	case unverified:
		return name + "(unverified)"
	}
	return name
}

// PrintDoctorReport prints one line for each check, followed by its findings, and a summary.
func (p *Printer) PrintDoctorReport(report *api.DoctorReport) {
	colors := map[api.CheckStatus]string{api.CheckOK: green, api.CheckWarning: yellow, api.CheckFailed: red, api.CheckSkipped: yellow}
	problems, warnings, skipped := 0, 0, 0
	for _, check := range report.Checks {
		status := p.colorize(colors[check.Status], fmt.Sprintf("%-7s", check.Status))
		p.Printf("%s  %s\n", status, strings.TrimSpace(fmt.Sprintf("%-15s  %s", check.Name, check.Summary)))
		for _, f := range check.Findings {
			p.Printf("  problem: %s\n      fix: %s\n", f.Problem, f.Fix)
		}

		switch check.Status {
		case api.CheckFailed:
			problems += len(check.Findings)
		case api.CheckWarning:
			warnings += len(check.Findings)
		case api.CheckSkipped:
			skipped++
		}
	}

	summary := "No problems found"
	if problems > 0 {
		summary = FormatCount(problems, "problem") + " found"
	}
	if warnings > 0 {
		summary += ", " + FormatCount(warnings, "warning")
	}
	if skipped > 0 {
		summary += ", " + FormatCount(skipped, "check") + " skipped"
	}
	p.Printf("%s.\n", summary)
}
