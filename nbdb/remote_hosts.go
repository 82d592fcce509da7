package nbdb

import (
	"net/url"
	"strings"
)

// RemoteHosts returns the host names and addresses of the tcp and ssl remotes in
// comma-separated lists. As in ovn-controller's ovn-remote, ports are optional.
func RemoteHosts(lists ...string) []string {
	var hosts []string
	for _, remote := range strings.Fields(strings.ReplaceAll(strings.Join(lists, " "), ",", " ")) {
		if method, address, _ := strings.Cut(remote, ":"); method == "tcp" || method == "ssl" {
			hosts = append(hosts, (&url.URL{Host: address}).Hostname())
		}
	}
	return hosts
}
