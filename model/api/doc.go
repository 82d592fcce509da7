// Package api defines the queries, results and errors that the engine, the REST
// server and the Go client share. JSON field names and values are part of the
// REST API. Most fields are described by their doc tag, which the OpenAPI document shows too.
//
// Each group of files can be read on its own:
//
//   - Reading resources: object.go and selector.go.
//   - Changing them: change.go, plan.go and history.go.
//   - The traffic that the specs allow: first endpoint.go and decision.go, then reach.go, exposure.go,
//     verify.go and trace.go.
//   - The traffic that a change opens and closes: difference.go, difference_text.go and opening.go.
//   - The traffic that the agents have seen: drop.go, connection.go and hits.go. agent.go has the answers
//     of a single agent, from which those reports are merged.
//   - The state of an installation: status.go, condition.go, drift.go and drift_summary.go.
//   - Errors and HTTP bodies: errors.go, problem.go, request.go and response.go.
//
// Stored resources have no file positions. The Locate methods add them to a result, so that a client can
// point to a rule in the user's own files.
package api
