package store

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// fieldWithdrawal is a field of a VPC's record. Until that time, in RFC 3339 format, the VPC's peers
// must let it end a link. No plan guards the field, and consistency does not depend on it.
const fieldWithdrawal = "withdrawing-until"

// AnnounceWithdrawal returns the change that makes IsWithdrawing true until a deadline. It has no
// precondition, and does nothing if the VPC has no record.
func (s Store) AnnounceWithdrawal(vpc string, until time.Time) txn.EntryChange {
	return txn.EntryChange{
		Table: Table,
		Row:   s.rowUUID(recordKey(model.VPCID(vpc))),
		Set:   map[string]string{fieldWithdrawal: until.UTC().Format(time.RFC3339)},
	}
}

// ClearWithdrawal returns the change that undoes AnnounceWithdrawal.
func (s Store) ClearWithdrawal(vpc string) txn.EntryChange {
	return txn.EntryChange{Table: Table, Row: s.rowUUID(recordKey(model.VPCID(vpc))), Remove: []string{fieldWithdrawal}}
}

// IsWithdrawing reports whether a VPC has announced that it is ending a link. It returns false
// for a VPC that the snapshot does not cover.
func (s *Snapshot) IsWithdrawing(vpc string, now time.Time) bool {
	until, err := time.Parse(time.RFC3339, s.entry(recordKey(model.VPCID(vpc))).field(fieldWithdrawal))
	return err == nil && now.Before(until)
}
