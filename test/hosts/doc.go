// Package hosts runs the how-to guides on Debian hosts with systemd.
//
// Each host is a systemd-nspawn container. The test itself is the upstream router
// and the client on the external network:
//
//	            central       hv1           hv2
//	eth0        192.0.2.1     192.0.2.11    192.0.2.12    bridge underlay
//	eth1                      no address    no address    bridge external: 203.0.113.1, the test
//
// [Main] moves the test into its own network, mount and PID namespaces. The hosts
// therefore have no route out, and end with the test even if it is killed.
//
// In a guide, the line before each sh block says where the block runs. Readers
// of the page do not see it:
//
//	<!-- run on: central -->
//	<!-- run on: hv1 hv2 -->
//	<!-- run on: central for hv1 hv2 -->
//	<!-- not run: the hosts have no dnf -->
//
// The second and the third block are written for hv1, and are repeated with the name and address of hv2.
//
// The tests that boot hosts have the build tag "hosts". Run them with "make test-hosts".
package hosts
