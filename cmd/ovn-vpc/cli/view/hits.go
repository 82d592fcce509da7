package view

import (
	"strconv"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// PrintHits prints a table of rules and their counters. onlyUnused says that the report has only rules without hits.
func (p *Printer) PrintHits(report *api.HitReport, onlyUnused bool, now time.Time) {
	if report.Stopped > 0 {
		p.Noticef("warning: %s", describeStopped(report.Stopped))
	}
	switch {
	case len(report.Rules) == 0 && onlyUnused:
		p.Noticef("No rule is known to be unused.")
		return
	case len(report.Rules) == 0:
		p.Noticef("No rules.")
		return
	}

	rows := [][]string{append([]string{"RULE", "ACTION", "TRAFFIC"}, listCounterHeaders()...)}
	for _, rule := range report.Rules {
		rows = append(rows, append([]string{rule.Name(), string(rule.Action), rule.Traffic}, formatCounters(rule, now)...))
	}
	p.printTable("", rows)
}

// WarnRecent names the rules that have not been watched for long enough to call them unused.
func (p *Printer) WarnRecent(rules []api.RuleHits) {
	var names []string
	for _, rule := range rules {
		if rule.Recent {
			names = append(names, rule.Name())
		}
	}
	if len(names) > 0 {
		p.Noticef("warning: less than a day of traffic was counted for %s, which may still be needed: %s "+
			"(counts can be lost when a guest moves or an agent restarts)", FormatCount(len(names), "rule"), diag.Abbreviate(names))
	}
}

func describeStopped(attachments int) string {
	return "no guest is running for " + FormatCount(attachments, "attachment") + ", so earlier traffic may be missing from the counts"
}

func listCounterHeaders() []string {
	return []string{"CONNECTIONS", "PACKETS", "BYTES", "LAST HIT", "SINCE"}
}

// formatCounters leaves the cells empty whose values are not known.
func formatCounters(rule api.RuleHits, now time.Time) []string {
	if !rule.IsCounted() {
		return make([]string, len(listCounterHeaders()))
	}

	var connections, lastHit string
	if rule.Connections != nil {
		connections = strconv.FormatUint(*rule.Connections, 10)
	}
	if !rule.LastHit.IsZero() {
		lastHit = formatAge(now.Sub(rule.LastHit))
	}
	return []string{
		connections, strconv.FormatUint(rule.Packets, 10), strconv.FormatUint(rule.Bytes, 10), lastHit, formatAge(now.Sub(rule.Since)),
	}
}

// formatAge returns a text such as "5m ago". It rounds down, and tolerates clocks that differ.
func formatAge(age time.Duration) string {
	const day = 24 * time.Hour
	unit, suffix := time.Second, "s"
	switch {
	case age >= 2*day:
		unit, suffix = day, "d"
	case age >= 2*time.Hour:
		unit, suffix = time.Hour, "h"
	case age >= 2*time.Minute:
		unit, suffix = time.Minute, "m"
	}
	return strconv.Itoa(int(max(age, 0)/unit)) + suffix + " ago"
}
