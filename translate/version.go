package translate

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The rows of a VPC work only together. For example, a tier drops the opening packets for its members, unless
// a row of their security group lets those packets pass. So a VPC records the version of its rows, and the planner
// never writes rows of another version without replacing all of them.

// KeyRowsVersion is the key in external_ids that has the RowsVersion of a VPC. It is on the VPC's Copp row, because
// ovn-northd recomputes everything if the external_ids of a router change.
const KeyRowsVersion = nbdb.KeyPrefix + "rows-version"

// rowsGeneration must increase with each release that translates the same specs into other rows.
const rowsGeneration = 2

// schemaFeatures has each property of the northbound schema on which rows depend. A newer schema never loses one.
var schemaFeatures = []func(schemaVersion string) bool{
	model.CanMarkPackets,
	model.CanExemptFromAging,
	model.CanMatchNAT,
	model.CanHashIPv6,
}

// RowsVersion returns the version of the rows that this program writes for a northbound schema, such as "1.4".
// The second number counts the features of the schema, so an upgrade of OVN can change it.
func RowsVersion(schemaVersion string) string {
	numFeatures := 0
	for _, hasFeature := range schemaFeatures {
		if hasFeature(schemaVersion) {
			numFeatures++
		}
	}
	return fmt.Sprintf("%d.%d", rowsGeneration, numFeatures)
}

// VersionRowUUID returns the UUID of the Copp row that has a VPC's KeyRowsVersion.
func VersionRowUUID(owner, vpc string) string {
	return RowUUID(owner, nbdb.CoppTable, controlPlaneKey(vpc))
}
