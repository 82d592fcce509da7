// Package store keeps resources in the northbound database, and turns reads into the preconditions of
// optimistic transactions. Only member_mac.go and offer.go depend on specific resource kinds.
//
// [Store.Read] provides a [Snapshot]. A [ReadSet] tracks what a caller reads from it, and a [Writer] builds
// transactions that fail if any of that has changed.
//
// # An example
//
// Everything is stored as entries. An entry is a row of [Table], with a key and some fields. These are some
// entries of a tier with one attachment:
//
//	record/Tier/shop/web             spec={...}  version=A  index/all=B
//	record/Attachment/shop/web-1     spec={...}  version=B
//	claim/address/shop/web/10.0.1.5  holder="Attachment shop/web-1"
//
// A and B stand for the random IDs of the transactions that have created the two resources. The attachment refers
// to the tier, so transaction B has also replaced the tier's token index/all.
//
// Now Alice attaches web-2, while Bob deletes the tier together with web-1:
//
//   - Alice has read the tier, so her transaction requires version=A. It fails if Bob commits first.
//   - Bob has listed the tier's users, so his transaction requires index/all=B. It fails if Alice commits first,
//     because she replaces that token.
//
// The loser plans again. Two attaches normally do not conflict: both replace the token, but neither requires its
// value. If they choose the same address, both insert the same claim, and the second insertion fails.
//
// # Terms
//
//   - A record is the entry with a resource's spec.
//   - A precondition makes a transaction fail if something that its plan has read changes.
//   - A claim is an entry that reserves a unique value, such as an IP address or the name of a port.
//   - An index selects resources that refer to a resource, such as the attachments of a tier. Its token is a
//     field of the tier's record that changes when one of those attachments is written.
//   - A marker is an entry that shows that a record should exist.
//   - A scope is a VPC, or model.SharedScope for the resources outside all VPCs.
//   - Labels are the external_ids by which rows are selected. A row without our owner label is unmanaged.
//   - A point read finds a row by its UUID. A scan searches a whole table, and delays all other clients.
//   - A full snapshot also has the claims and OVN rows of its scopes, which a check for drift needs.
//
// # Reading order
//
//  1. How entries are stored: copp.go and record.go.
//  2. Reading: store.go, snapshot.go and readset.go.
//  3. Writing: writer.go and claim.go, and then the special cases in released.go, offer.go, member_mac.go, pause.go and format.go.
//  4. Avoiding scans: cache.go, index.go, release_index.go and search.go.
//  5. Full snapshots: full.go and inventory.go.
//
// See docs/design/store.md for the reasons, and docs/design/concurrency.md for the numbered "concurrency rules".
package store
