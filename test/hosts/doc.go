// Package hosts runs the how-to guides on Debian hosts with systemd.
//
// Each host is a systemd-nspawn container. The test itself is the upstream router
// and the client on the external network:
//
//	        control     hv1 to hv4
//	eth0    192.0.2.1   192.0.2.11 to 14    bridge underlay: 192.0.2.254, the test
//	eth1    no address  no address          bridge external: 203.0.113.1, the test
//	eth2    no address  no address          bridge tunnels, for the userspace datapath
//
// [Main] moves the test into its own network, mount and PID namespaces. The hosts
// therefore have no route out, and end with the test even if it is killed.
//
// In a guide, the line before each sh block says where the block runs. Readers
// of the page do not see it:
//
//	<!-- run on: control -->
//	<!-- not run: the hosts have no dnf -->
//
// The tests that boot hosts have the build tag "hosts". Run them with "make test-hosts".
package hosts
