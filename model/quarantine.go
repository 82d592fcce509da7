package model

import (
	"net/netip"
	"time"
)

// Quarantine is the time for which a released public address stays with the tenant that had it. DNS records and
// the allow lists of partners still have the address, so its next holder would get that tenant's traffic and trust.
const Quarantine = 7 * 24 * time.Hour

// Release says which VPC has given up an address of an external network, and when.
type Release struct {
	Time     time.Time
	VPC      string // it may have been deleted since
	Offering string // of the VPC at that time, if it had one
}

// QuarantineEnd returns the time from which every tenant may name the address.
func (r Release) QuarantineEnd() time.Time { return r.Time.Add(Quarantine) }

// HasQuarantine reports whether the Quarantine applies after the value is released.
func (c Claim) HasQuarantine() bool {
	if !c.IsWithinShared() {
		return false
	}
	_, err := netip.ParseAddr(c.Value) // a MAC attracts no traffic by itself
	return err == nil
}

// OfferingNameOf returns the name of a VPC's offering. It returns "" if the VPC is missing or has no offering.
func OfferingNameOf(v View, vpc string) string {
	if r := v.Get(VPCID(vpc)); r != nil {
		return r.Spec.(*VPCSpec).Offering
	}
	return ""
}
