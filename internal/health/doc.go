// Package health decides whether ovn-northd, chassis, tunnels, uplinks, gateways and backends work, and gives
// the reason if they do not. It does no I/O:
//
//	resources --NewQuery--> Query --package probe reads--> Snapshot --> Uplink, Backend, StateOf, Survey
//
// The status of resources, doctor, trace, the metrics and the server's failover all use its answers.
//
// # Terms
//
//   - A probe of OVN is an increment of nb_cfg, which ovn-northd and each ovn-controller answer by copying the
//     number. A probe of a backend (model.Probe) is unrelated: it is the health check of one target port.
//   - Liveness is how a chassis answers. It is alive if it has applied the latest increment, lagging while it
//     still has time to do so, and unresponsive after that. An unresponsive chassis may still forward packets.
//   - A condition is a fact that an agent reports about its host, such as the state of a tunnel. A fault is a
//     condition that makes the chassis lose traffic.
//   - An agent is silent if it has announced an API, but does not answer there.
//   - A chassis is cut off if one of its tunnels is down, and none is known to be up.
//   - An uplink is the connection between one chassis and one external network.
//   - Gateways avoid a chassis that is drained. A load balancer avoids a backend that is drained.
//
// # Reading order
//
//  1. The evidence: snapshot.go, then northd.go and liveness.go, then agent.go and condition.go.
//  2. The state of one resource: state.go, which leads to uplink.go, gateway.go, backend.go and resolver.go.
//  3. The state of a whole installation: survey.go, with next_hop.go and route.go.
//  4. The reactions to a failure, which the server carries out: uplink_failover.go, gateway_failover.go,
//     backend_failover.go and backend_drain.go. docs/design/failover.md gives the reasons for them.
package health
