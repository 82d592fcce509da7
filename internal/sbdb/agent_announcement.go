package sbdb

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// optionAgent is the entry of CMSOptions in which an agent announces itself. Its value is the owner
// followed by the agent's services and the URL of its API, if it has one, as in
// "ovn-vpc-agent=default:dns:plugs@https://192.0.2.11:9477". Each owner has its own entry.
const optionAgent = "ovn-vpc-agent"

// The names of the agent's services on which other hosts depend.
const (
	ServiceDNS     = "dns"     // runs the resolvers of VPCs
	ServiceRoutes  = "routes"  // keeps the kernel routes of routed networks
	ServiceObserve = "observe" // records denied packets and counts hits
)

// NoAgentAPI is the URL of an agent without an API.
const NoAgentAPI = ""

// AgentSocketScheme starts the URL of an API on a Unix socket. The rest of that URL is not a path. It tells
// the agent from those of other owners and other installations, whose chassis may have the same name.
const AgentSocketScheme = "unix:"

// AgentSocketPath returns the path of the socket for the URL that a chassis announces. The name of the file is
// a hash of both, so that no URL leads out of dir, or to the agent of another chassis.
func AgentSocketPath(dir, chassis, url string) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q", chassis, url))
	return filepath.Join(dir, fmt.Sprintf("agent-%x.sock", hash[:12]))
}

// AgentAnnouncement says that a chassis has an agent. It remains when the agent stops, because each
// change of a Chassis row makes ovn-northd recompute everything.
type AgentAnnouncement struct {
	Owner    string
	Services []string
	// URL is the address of the API. It is not validated, and a hypervisor can write anything.
	URL string
}

// FindAgent returns the announcement of an owner's agent in the value of CMSOptions, or false if there is none.
func FindAgent(options, owner string) (AgentAnnouncement, bool) {
	for entry := range strings.SplitSeq(options, ",") {
		if announcement, ok := parseAnnouncement(entry); ok && announcement.Owner == owner {
			return announcement, true
		}
	}
	return AgentAnnouncement{}, false
}

func parseAnnouncement(entry string) (AgentAnnouncement, bool) {
	key, value, _ := strings.Cut(entry, "=")
	value, url, _ := strings.Cut(value, "@")
	fields := strings.Split(value, ":")
	return AgentAnnouncement{Owner: fields[0], Services: fields[1:], URL: url}, key == optionAgent
}

// MergeInto returns the value of CMSOptions with this announcement in place of the owner's earlier
// one. It keeps all other entries, and returns options unchanged if they have the announcement.
func (a AgentAnnouncement) MergeInto(options string) string {
	services := slices.Compact(slices.Sorted(slices.Values(a.Services)))
	own := optionAgent + "=" + strings.Join(append([]string{a.Owner}, services...), ":")
	if a.URL != NoAgentAPI {
		own += "@" + a.URL
	}

	entries := strings.Split(options, ",")
	if slices.Contains(entries, own) {
		return options
	}

	entries = slices.DeleteFunc(entries, func(entry string) bool {
		earlier, isAnnouncement := parseAnnouncement(entry)
		isReplaced := isAnnouncement && earlier.Owner == a.Owner
		return entry == "" || isReplaced
	})
	return strings.Join(append(entries, own), ",")
}
