// Package sbdb accesses OVN's southbound database (ovn-sb(5)) through an nbdb.Client. It also has the
// format of the entries that agents publish there, in ovn-cms-options.
//
// Start with southbound.go, which reads chassis and port bindings, and rows.go, which has the models of
// the rows. The other files fall into five groups:
//
//   - Further single reads: logical_flow.go, stage_hint.go and resolver.go.
//   - Watches, with which the agent's services follow the rows that concern their chassis: requests.go,
//     ports.go, localnet.go and routed.go. A [Watcher] restarts a watch that has failed.
//   - The server's failover: mirror.go follows the rows that show failures, and service_monitor.go writes
//     the status of health checks.
//   - The agent's only write: mac_binding.go deletes the MACs that an upstream router no longer has.
//   - The entries of ovn-cms-options: agent_announcement.go and uplink_report.go.
package sbdb
