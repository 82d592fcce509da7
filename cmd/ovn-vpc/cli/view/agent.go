//go:build linux

package view

import (
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/uplink"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintAgentStatus prints a table of the attachments that a hypervisor's agent manages.
func (p *Printer) PrintAgentStatus(statuses []plug.Status) {
	if len(statuses) == 0 {
		p.Noticef("No attachments found.")
		return
	}

	rows := [][]string{{"ATTACHMENT", "INTERFACE", "NETNS", "TYPE", "STATE", "SINCE", "ADDRESSES", "HOOKS", "ERROR"}}
	for _, s := range statuses {
		rows = append(rows, []string{
			s.Attachment, s.Interface, s.Netns, string(s.Type), formatPlugState(s), formatTime(s.Since),
			formatList(s.Addresses), formatHooks(s), s.Error,
		})
	}
	p.printTable("", rows)
}

// PrintUplinkStatus prints a table of a hypervisor's uplinks below that of PrintAgentStatus. It
// prints nothing if there are none.
func (p *Printer) PrintUplinkStatus(statuses []uplink.Status) {
	if len(statuses) == 0 {
		return
	}

	rows := [][]string{{"NETWORK", "UPLINK", "REASON"}}
	for _, s := range statuses {
		rows = append(rows, []string{s.Network, s.State, s.Reason})
	}
	p.Printf("\n")
	p.printTable("", rows)
}

// PrintAgentRoutes prints a table of a hypervisor's routes below that of PrintUplinkStatus. It prints nothing if there are none.
func (p *Printer) PrintAgentRoutes(routes []api.AgentRoute) {
	if len(routes) == 0 {
		return
	}

	rows := [][]string{{"ROUTE", "NETWORK", "GATEWAY", "PORT", "STATE", "ERROR"}}
	for _, r := range routes {
		state := "installed"
		if r.Error != "" {
			state = "missing"
		} else if r.Gateway == "" {
			state = "unexplained"
		}
		rows = append(rows, []string{
			r.Prefix.String(), r.Network, r.Gateway, r.Port, state, r.Error,
		})
	}
	p.Printf("\n")
	p.printTable("", rows)
}

func formatPlugState(s plug.Status) string {
	if s.NoCarrier {
		return s.State + " (no carrier)"
	}
	return s.State
}

func formatHooks(s plug.Status) string {
	var parts []string
	if s.PostCreate != nil {
		parts = append(parts, "post-create "+formatHook(s.PostCreate))
	}
	if s.PostDelete != nil {
		parts = append(parts, "post-delete "+formatHook(s.PostDelete))
	}
	return strings.Join(parts, ", ")
}

// formatHook returns a hook's state, exit code and duration. Unless the hook succeeded, it adds the
// last line of output.
func formatHook(hook *plug.Execution) string {
	text := hook.State
	if hook.Exit != nil {
		text += fmt.Sprintf(" (%d)", *hook.Exit)
	}
	if hook.Seconds > 0 {
		text += fmt.Sprintf(" %gs", hook.Seconds)
	}
	if line := lastLine(hook.Error + "\n" + hook.Output); line != "" && hook.State != plug.HookDone {
		text += ": " + line
	}
	return text
}

// lastLine returns the last non-empty line of text, truncated on the left to fit a table cell.
func lastLine(text string) string {
	const maxWidth = 40
	text = strings.TrimSpace(text)
	lineStart := strings.LastIndexByte(text, '\n') + 1
	line := []rune(text[lineStart:])
	if len(line) > maxWidth {
		return "..." + string(line[len(line)-maxWidth:])
	}
	return string(line)
}
