// Package server implements the REST API. Its handlers decode and authorize requests, call the
// engine and encode the results. See docs/reference/api.md for the routes.
//
// The engine is internal to this module. Other programs run "ovn-vpc serve" and connect with
// package [github.com/ovn-vpc/ovn-vpc/server/client].
//
// # Terms
//
//   - A route is one operation of the API, with its documentation and its handler.
//   - A principal is the identity and the permissions of a caller (package auth).
//   - A document is one resource in JSON or YAML. A collection is the REST path of one kind.
//   - A problem is an error response (RFC 9457). A handler returns any error, and the router converts it.
//   - Propagation is the way of a committed change to the southbound database and the hypervisors.
//
// # Reading order
//
// server.go puts the parts together, and runs the background loops. A request then passes these files:
//
//  1. middleware.go logs it, and limits its size and time.
//  2. access.go authenticates the caller, and throttle.go applies the caller's limits.
//  3. router.go finds the route and checks its role. request.go validates the query.
//  4. The handler reads the body (body.go, documents.go), and calls the engine with the caller's
//     permissions (engine_options.go).
//  5. A write records its result (audit.go), and may wait for propagation (wait.go).
//
// Most other files have a group of routes with their handlers. Start with resource.go for single resources,
// or with apply.go for many. openapi.go turns the routes into the OpenAPI document.
package server
