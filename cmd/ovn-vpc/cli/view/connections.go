package view

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxFailedRows is the number of rows for similar failed attempts, above which they are joined.
const maxFailedRows = 3

// connectionRow is a row of the table. Its times are those of all connections that it stands for.
type connectionRow struct {
	api.Connection
	client, server, traffic string
}

// PrintConnections prints a table of connections, or nothing if there are none. Unless the table is
// wide, it joins the failed attempts of a scan, so that they do not bury the other rows.
func (p *Printer) PrintConnections(connections []api.Connection, wide bool, now time.Time) {
	if len(connections) == 0 {
		return
	}
	if wide {
		p.printTable("", listWideConnectionRows(connections, now))
		return
	}

	var rows []connectionRow
	for _, c := range connections {
		rows = append(rows, connectionRow{Connection: c, client: c.Client.Name(), server: formatServer(c), traffic: formatConnectionTraffic(c)})
	}

	serverCell := func(r *connectionRow) *string { return &r.server }
	trafficCell := func(r *connectionRow) *string { return &r.traffic }
	rows = joinFailed(rows, serverCell, trafficCell) // many ports of one server
	rows = joinFailed(rows, trafficCell, serverCell) // the same ports of many servers

	table := [][]string{{"CLIENT", "SERVER", "TRAFFIC", "STATE", "FIRST SEEN", "LAST SEEN"}}
	for _, r := range rows {
		table = append(table, append([]string{r.client, r.server, r.traffic}, formatConnectionState(r.Connection, now)...))
	}
	p.printTable("", table)
}

// joinFailed replaces a client's failed attempts that agree in one cell with a single row, if there are more
// than maxFailedRows. common selects that cell, and varying the cell that gets the count. For example, a scan
// of 100 ports of one server becomes one row, whose traffic is the first port followed by "and 99 more".
func joinFailed(rows []connectionRow, common, varying func(*connectionRow) *string) (joined []connectionRow) {
	keyOf := func(r connectionRow) [2]string { return [2]string{r.client, *common(&r)} }
	counts := map[[2]string]int{}
	for _, r := range rows {
		if r.State == api.ConnectionFailed {
			counts[keyOf(r)]++
		}
	}

	positions := map[[2]string]int{} // the index in joined of the row that stands for a group
	for _, r := range rows {
		key := keyOf(r)
		i, hasRow := positions[key]
		switch {
		case r.State != api.ConnectionFailed || counts[key] <= maxFailedRows:
			joined = append(joined, r)
		case !hasRow:
			*varying(&r) += fmt.Sprintf(" and %d more", counts[key]-1)
			positions[key] = len(joined)
			joined = append(joined, r)
		default:
			if r.FirstSeen.Before(joined[i].FirstSeen) {
				joined[i].FirstSeen = r.FirstSeen
			}
			if r.LastSeen.After(joined[i].LastSeen) {
				joined[i].LastSeen = r.LastSeen
			}
		}
	}
	return joined
}

// formatServer adds the address to a connection that would otherwise look the same over IPv4 and IPv6.
func formatServer(c api.Connection) string {
	server := c.Server.Name()
	switch {
	case !c.Server.Address.Is6():
	case c.Server.Merged:
		server += " (IPv6)"
	case c.Server.Attachment != "":
		server += " (" + c.Server.Address.String() + ")"
	}
	return server
}

func formatConnectionTraffic(c api.Connection) string {
	if c.Via.IsValid() {
		return fmt.Sprintf("%s via %s", c.Service, c.Via)
	}
	return c.Service.String()
}

func listWideConnectionRows(connections []api.Connection, now time.Time) [][]string {
	rows := [][]string{{
		"CLIENT", "CLIENT ADDRESS", "CLIENT TIER", "SERVER", "SERVER ADDRESS", "SERVER TIER", "TRAFFIC", "VIA", "NEXT HOP",
		"STATE", "FIRST SEEN", "LAST SEEN",
	}}
	for _, c := range connections {
		via := ""
		if c.Via.IsValid() {
			via = c.Via.String()
		}
		path := []string{c.Service.String(), via, c.NextHop.Attachment}
		rows = append(rows, slices.Concat(formatWideEnd(c.Client), formatWideEnd(c.Server), path, formatConnectionState(c, now)))
	}
	return rows
}

func formatWideEnd(e api.ConnectionEndpoint) []string {
	address := e.Address.String()
	if e.Merged {
		address += " and others"
	}
	return []string{e.Name(), address, e.Tier}
}

func formatConnectionState(c api.Connection, now time.Time) []string {
	return []string{string(c.State), formatAge(now.Sub(c.FirstSeen)), formatAge(now.Sub(c.LastSeen))}
}

// NoteCoverage says on standard error since when the connections are complete, and which can be missing.
// It flushes standard output first, so that the notes follow the list.
func (p *Printer) NoteCoverage(coverage api.Coverage, now time.Time) {
	_ = p.Out.Flush() // Out retains the error
	p.Noticef("%s", describeCoverage(coverage, now))
	for _, warning := range coverage.ListWarnings() {
		p.Noticef("warning: %s", warning)
	}
}
