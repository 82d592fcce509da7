package view

import (
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintHistory prints a table of a VPC's revisions, and the change that awaits confirmation, if any.
func (p *Printer) PrintHistory(history *api.History) {
	rows := [][]string{{"REVISION", "TIME", "USER", "MANAGER", "OPERATION", "CHANGES", "MESSAGE"}}
	for _, e := range history.Entries {
		rows = append(rows, []string{
			strconv.Itoa(e.Number), formatTime(e.Time), e.User, e.Manager,
			formatOperation(e), summarizeRevision(e), e.Message,
		})
	}
	p.printTable("", rows)
	if history.Unconfirmed != nil {
		p.printUnconfirmed(history.Unconfirmed)
	}
}

// printUnconfirmed says that a change is in effect. It does so even before the deadline, because the user may
// have interrupted the wait, and that rollback may have failed.
func (p *Printer) printUnconfirmed(u *api.Unconfirmed) {
	if !u.Expired(time.Now()) {
		p.Printf("%s (by the clock of the host that applied it). It is still in effect.\n", u)
		return
	}

	p.Printf("Revision %d is still in effect, although it was not confirmed by %s: its rollback has failed or has not run.\n",
		u.Number, u.Until.Format(time.RFC3339))
	p.Printf("Undo it with %q, which names any obstacle, or keep it with \"ovn-vpc confirm %s\".\n", u.RollbackCommand(), u.VPC)
}

func formatOperation(e api.HistoryEntry) string {
	text := string(e.Operation)
	if e.To != nil {
		text += " to " + strconv.Itoa(*e.To)
	}
	if e.Overridden {
		text += ", override"
	}
	return text
}

func summarizeRevision(e api.HistoryEntry) string {
	text := e.Summary
	if len(e.Dropped) > 0 {
		text += " (" + DescribeDropped(e.Dropped) + ")"
	}
	if e.NoRollbackReason != "" {
		text += " (cannot be rolled back: " + joinLines(e.NoRollbackReason) + ")"
	}
	return strings.TrimSpace(text)
}

// DescribeDropped names the resources of api.HistoryEntry.Dropped.
func DescribeDropped(resources []string) string {
	return "dropped for lack of an attachment or floating IP: " + strings.Join(resources, ", ")
}
