package view

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// repeatInterval is the time after which the warning about a chassis that exceeds the rate limit is repeated.
const repeatInterval = time.Minute

// DropOptions selects the format of denied packets.
type DropOptions struct {
	VPC string
	// JSON prints one object per line instead of a table.
	JSON bool
	// Wide adds the tier and the chassis to the table.
	Wide bool
}

// DropPrinter prints consecutive lists of denied packets as one table, whose columns only grow. It
// does not repeat a warning while its cause lasts.
type DropPrinter struct {
	printer *Printer
	options DropOptions

	table           streamingTable
	hasHeader       bool
	unanswered      []api.Unanswered
	warnedOfLogging bool
	warnedOfRate    map[string]time.Time // by chassis
}

// NewDropPrinter returns a printer that has printed nothing yet.
func (p *Printer) NewDropPrinter(options DropOptions) *DropPrinter {
	return &DropPrinter{printer: p, options: options, warnedOfRate: map[string]time.Time{}}
}

// Print prints the packets of a list to standard output, and then its warnings to standard error.
func (p *DropPrinter) Print(list *api.DropList, now time.Time) {
	if p.options.JSON {
		PrintJSONLines(p.printer, list.Items)
	} else if len(list.Items) > 0 {
		p.printRows(list.Items)
	}
	_ = p.printer.Out.Flush() // Out retains the error
	p.printWarnings(list, now)
}

// PrintEmpty says on standard error that a list has no packets.
func (p *DropPrinter) PrintEmpty(list *api.DropList) {
	if list.Since.IsZero() {
		p.printer.Noticef("No packets are recorded, because no agent has seen a guest of VPC %s.", p.options.VPC)
		return
	}
	p.printer.Noticef("No matching packets. The agents have been recording since %s.", formatTime(list.Since))
}

func (p *DropPrinter) printRows(drops []api.Drop) {
	var rows [][]string
	if !p.hasHeader {
		rows = append(rows, p.selectCells("TIME", "CHASSIS", "TIER", "ATTACHMENT", "DIRECTION", "PROTOCOL", "SOURCE", "DESTINATION",
			"ACTION", "BY"))
		p.hasHeader = true
	}
	for _, d := range drops {
		source, destination := formatEnds(d)
		rows = append(rows, p.selectCells(formatTime(d.Time), d.Chassis, d.Tier, d.Attachment, string(d.Direction),
			formatDropProtocol(d.PacketHeader), source, destination, string(d.Action), d.Reason))
	}

	p.table.widen(rows...)
	for _, cells := range rows {
		p.table.printRow(p.printer, cells)
	}
}

// selectCells returns the cells of a row. Only a wide table has the chassis and the tier.
func (p *DropPrinter) selectCells(when, chassis, tier string, rest ...string) []string {
	if p.options.Wide {
		return append([]string{when, chassis, tier}, rest...)
	}
	return append([]string{when}, rest...)
}

func formatDropProtocol(h api.PacketHeader) string {
	text := string(h.Protocol)
	if h.ICMPType != nil && h.ICMPCode != nil {
		text += fmt.Sprintf(" %d/%d", *h.ICMPType, *h.ICMPCode)
	}
	if h.Fragment {
		text += " fragment"
	}
	return text
}

// formatEnds adds the name of the remote attachment to its address.
func formatEnds(d api.Drop) (source, destination string) {
	source = formatSocket(d.Source, d.SourcePort)
	destination = formatSocket(d.Destination, d.DestinationPort)
	switch {
	case d.RemoteAttachment == "":
	case d.Direction == model.Egress:
		destination += " (" + d.RemoteAttachment + ")"
	default:
		source += " (" + d.RemoteAttachment + ")"
	}
	return source, destination
}

func formatSocket(address netip.Addr, port *uint16) string {
	if port == nil {
		return address.String()
	}
	return netip.AddrPortFrom(address, *port).String()
}

func (p *DropPrinter) printWarnings(list *api.DropList, now time.Time) {
	if !list.LogDenied && !p.warnedOfLogging {
		p.printer.Noticef("warning: VPC %s does not set spec.logDenied, so the list has only the packets of rules that set log; "+
			"to record all denied packets, run: ovn-vpc patch vpc %[1]s --set logDenied=true", p.options.VPC)
	}
	p.warnedOfLogging = !list.LogDenied

	isKnown := func(u api.Unanswered) bool {
		return slices.ContainsFunc(p.unanswered, func(known api.Unanswered) bool { return known.Chassis == u.Chassis })
	}
	p.printer.WarnUnanswered(slices.DeleteFunc(slices.Clone(list.Unanswered), isKnown))
	p.unanswered = list.Unanswered

	for _, loss := range list.Lost {
		if loss.Reason == api.LossRateLimit {
			if now.Sub(p.warnedOfRate[loss.Chassis]) < repeatInterval {
				continue
			}
			p.warnedOfRate[loss.Chassis] = now
		}
		p.printer.Noticef("warning: %s", loss)
	}
}

// WarnUnanswered writes one warning per chassis to standard error.
func (p *Printer) WarnUnanswered(all []api.Unanswered) {
	for _, u := range all {
		p.Noticef("warning: %s", u.String())
	}
}
