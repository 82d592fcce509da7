package view

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxFailedRows is the number of rows for the failed attempts from one client to one server, above which they are joined.
const maxFailedRows = 3

// PrintConnections prints a table of connections, or nothing if there are none. Unless the table is
// wide, it joins the failed attempts of a port scan, so that they do not bury the other rows.
func (p *Printer) PrintConnections(connections []api.Connection, wide bool, now time.Time) {
	if len(connections) == 0 {
		return
	}
	if wide {
		p.printTable("", listWideConnectionRows(connections, now))
		return
	}
	failed := map[[2]string][]api.Connection{}
	for _, c := range connections {
		if c.State == api.ConnectionFailed {
			failed[formatEndNames(c)] = append(failed[formatEndNames(c)], c)
		}
	}
	rows := [][]string{{"CLIENT", "SERVER", "TRAFFIC", "STATE", "FIRST SEEN", "LAST SEEN"}}
	for _, c := range connections {
		ends := formatEndNames(c)
		traffic := formatConnectionTraffic(c)
		if attempts := failed[ends]; c.State == api.ConnectionFailed && len(attempts) > maxFailedRows {
			if c != attempts[0] {
				continue
			}
			traffic = fmt.Sprintf("%s and %d more", c.Service, len(attempts)-1)
			for _, attempt := range attempts {
				c.FirstSeen = slices.MinFunc([]time.Time{c.FirstSeen, attempt.FirstSeen}, time.Time.Compare)
				c.LastSeen = slices.MaxFunc([]time.Time{c.LastSeen, attempt.LastSeen}, time.Time.Compare)
			}
		}
		rows = append(rows, slices.Concat(ends[:], []string{traffic}, formatConnectionState(c, now)))
	}
	p.printTable("", rows)
}

// formatEndNames returns the client and the server. It adds the server's address to a connection
// that would otherwise look the same over IPv4 and IPv6.
func formatEndNames(c api.Connection) [2]string {
	server := c.Server.Name()
	switch {
	case !c.Server.Address.Is6():
	case c.Server.Merged:
		server += " (IPv6)"
	case c.Server.Attachment != "":
		server += " (" + c.Server.Address.String() + ")"
	}
	return [2]string{c.Client.Name(), server}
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
		p.Noticef("warning: %s", stripControl(warning))
	}
}
