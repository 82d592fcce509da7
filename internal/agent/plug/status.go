package plug

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// Status is the state of an attachment on one hypervisor, as recorded by the agent.
type Status struct {
	Attachment string         `json:"attachment"` // VPC/NAME
	Interface  string         `json:"interface,omitempty"`
	Netns      string         `json:"netns,omitempty"` // the guest's network namespace
	Type       model.PlugType `json:"type,omitempty"`
	State      string         `json:"state"`               // plugging, plugged, unplugging, failed, unplugged
	Since      time.Time      `json:"since,omitzero"`      // time of the last state change
	NoCarrier  bool           `json:"noCarrier,omitempty"` // the interface is plugged, but no guest uses it
	Addresses  []netip.Prefix `json:"addresses,omitempty"`
	Error      string         `json:"error,omitempty"`
	PostCreate *Execution     `json:"postCreate,omitempty"`
	PostDelete *Execution     `json:"postDelete,omitempty"`
}

// IsGuestControlled reports whether the guest can make the plug fail. For example, root in a
// network namespace can remove the alias by which the agent recognizes the namespace.
func (s Status) IsGuestControlled() bool { return s.Type == model.PlugNetns }

// The states of attachments without an interface.
const (
	stateFailed    = "failed"
	StateUnplugged = "unplugged"
)

// ListStatus returns the statuses that owner's agent has recorded in Open vSwitch, sorted by
// attachment and then newest first. An attachment that was unplugged earlier may appear more than
// once. The agent does not have to be running.
func ListStatus(vs *vswitchdb.VSwitch, owner string) []Status {
	all := []Status{}
	for name, bridge := range vs.Bridges {
		for _, i := range bridge.Interfaces {
			if iface, managed := parseManagedInterface(i, name, owner); managed {
				all = append(all, iface.status())
			}
		}

		// Attachments without an interface have their status on the bridge; see annotations.go.
		for key, text := range bridge.ExternalIDs {
			if attachment, ok := strings.CutPrefix(key, failedKeyPrefix); ok {
				if failure := decodeAnnotation[failureAnnotation](text); failure.Owner == owner {
					all = append(all, Status{Attachment: attachment, State: stateFailed, Since: failure.Since, Error: failure.Error})
				}
			}
			if attachment, ok := strings.CutPrefix(key, unpluggedKeyPrefix); ok {
				if removal := decodeAnnotation[removalAnnotation](text); removal.Owner == owner {
					all = append(all, Status{
						Attachment: attachment, Interface: removal.Interface, Type: removal.Type,
						State: StateUnplugged, Since: removal.At, PostDelete: removal.PostDelete,
					})
				}
			}
		}
	}

	slices.SortFunc(all, func(a, b Status) int {
		return cmp.Or(strings.Compare(a.Attachment, b.Attachment), b.Since.Compare(a.Since), strings.Compare(a.State, b.State))
	})
	return all
}

func (iface managedInterface) status() Status {
	ids := iface.ExternalIDs
	s := Status{
		Attachment: iface.config.Attachment,
		Interface:  iface.Name,
		Type:       iface.config.Plug.Type,
		State:      iface.state(),
		Addresses:  iface.config.Net.Addresses,
		Error:      ids[keyError],
		PostCreate: parseOptionalExecution(ids[keyPostCreate]),
	}

	s.NoCarrier = s.State == statePlugged && iface.OFPort > 0 && !iface.LinkUp
	if s.Type == model.PlugNetns {
		s.Netns = iface.config.Plug.Name
	}
	if len(iface.config.Plug.PostDeleteExec) > 0 {
		s.PostDelete = parseOptionalExecution(ids[keyPostDelete])
	}
	if since, err := time.Parse(time.RFC3339, ids[keySince]); err == nil {
		s.Since = since
	}

	// Open vSwitch rejects typeClosed, as the agent intends.
	if s.Error == "" && iface.OFPort < 0 && iface.Type != typeClosed {
		s.Error = "Open vSwitch: " + iface.Error
	}
	return s
}

// parseOptionalExecution is like parseExecution but returns nil if no state is stored.
func parseOptionalExecution(text string) *Execution {
	e := parseExecution(text)
	if e.State == "" {
		return nil
	}
	return &e
}
