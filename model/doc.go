// Package model defines the resource kinds: their fields, defaults, references, unique values,
// validation and status. It does not depend on OVN's tables, and it does no I/O.
//
// A [Resource] consists of a [Kind], [Metadata] and a kind-specific [Spec]. Package manifest loads
// resources from YAML and JSON, and package diag defines the errors and warnings about them.
//
// Validation has two stages. [Resource.Check] examines the fields of a single resource. A
// [Validator] then checks resources against each other: references, conflicts and quotas.
//
// To add a kind, implement [Spec] in a new file and add an entry to registry.go. route.go is a
// small, complete example.
package model
