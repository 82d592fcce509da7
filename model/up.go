package model

import "cmp"

// UpReporter is the status of a kind whose resources can be up or down.
// "ovn-vpc wait --for=up" waits until DownReason is empty.
type UpReporter interface {
	// DownReason returns why the resource passes no traffic or only some, or "" if it is fully up.
	DownReason() string
}

var (
	_ UpReporter = (*AttachmentStatus)(nil)
	_ UpReporter = (*GatewayStatus)(nil)
	_ UpReporter = (*PeeringStatus)(nil)
)

// DownReason implements UpReporter.
func (s *AttachmentStatus) DownReason() string {
	if s.Up != nil && *s.Up {
		return s.Reason
	}
	return cmp.Or(s.Reason, "no chassis has bound the port")
}

// DownReason implements UpReporter.
func (s *GatewayStatus) DownReason() string { return s.Reason }

// DownReason implements UpReporter.
func (s *PeeringStatus) DownReason() string {
	if s.State == PeeringActive {
		return ""
	}
	return "the peering is " + string(s.State)
}
