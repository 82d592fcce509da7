package model

// Inherit returns a copy of r with the manager, request, creation time and allocated values of its stored version.
func (r *Resource) Inherit(old *Resource) *Resource {
	merged := *r
	merged.Manager = old.Manager
	merged.Request = old.Request
	merged.CreationTime = old.CreationTime
	if spec, ok := r.Spec.(allocatable); ok {
		merged.Spec = spec.inherit(old)
	}
	return merged.KeepGateways(old)
}
