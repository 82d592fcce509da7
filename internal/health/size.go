package health

import "time"

// Size is the size of a deployment, as a number of the VPCs that docs/design/performance.md measures.
type Size int

const (
	// resourcesPerVPC and datapathsPerVPC describe such a VPC, which has 3 tiers and 20 attachments.
	resourcesPerVPC = 33
	datapathsPerVPC = 4

	// maxSizeForDefaultTimer leaves some room below 130 VPCs, at which a start of ovn-northd blocks the
	// northbound leader for the default election timer of one second. The time grows in proportion to the size.
	maxSizeForDefaultTimer Size = 100
	// sizeForRecommendedTimer is the size that needs all of the recommended election timer.
	sizeForRecommendedTimer Size = 1000
)

// EstimateSize takes the larger of two estimates. The resources include the ports, and the logical
// switches and routers include those of other installations and tools.
func EstimateSize(resources, datapaths int) Size {
	return Size(max(resources/resourcesPerVPC, datapaths/datapathsPerVPC))
}

// NeedsLongerElectionTimer reports whether the default election timer is too short. A leader sends no
// heartbeat while it prepares a reply, and the other members replace it when their timer expires.
func (s Size) NeedsLongerElectionTimer() bool { return s > maxSizeForDefaultTimer }

// ScaleElectionTimer returns the part of a recommended election timer that this size needs.
func (s Size) ScaleElectionTimer(recommended time.Duration) time.Duration {
	return recommended * time.Duration(min(s, sizeForRecommendedTimer)) / time.Duration(sizeForRecommendedTimer)
}
