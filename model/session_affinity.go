package model

// SessionAffinity determines whether the connections of one client go to one backend.
type SessionAffinity string

// The session affinities, named as in a Kubernetes Service.
const (
	AffinityNone     SessionAffinity = "none"
	AffinityClientIP SessionAffinity = "client-ip"
)

// Parse implements [Enum].
func (a *SessionAffinity) Parse(text string) (err error) {
	*a, err = parseEnum(text, "session affinity", AffinityNone, AffinityClientIP)
	return err
}

// IsZero omits the default from JSON.
func (a SessionAffinity) IsZero() bool { return a == "" || a == AffinityNone }

// CanHashIPv6 reports whether the load balancers of a northbound schema can select a backend by the
// client's IPv6 address. That needs OVN 25.03. An unknown version, "", counts as the newest.
func CanHashIPv6(schemaVersion string) bool { return !isSchemaOlder(schemaVersion, 7, 10) }

// warnAboutAffinity explains the weaker affinity that older versions of OVN have for external IPv6 clients.
func warnAboutAffinity(v *Validator, s *Service) {
	isPublicIPv6 := s.Tier == "" && s.Address.Is6()
	if !s.KeepsClients || !isPublicIPv6 || CanHashIPv6(v.SchemaVersion) {
		return
	}
	at := fieldRef{s.Resource, "spec.sessionAffinity"}
	if s.HealthCheck != nil {
		v.warn(at, "before OVN 25.03, affinity with a health check sends all IPv6 clients behind one router to the same backend",
			"upgrade OVN, or remove the health check to spread the clients")
		return
	}
	v.warn(at, "before OVN 25.03, IPv6 affinity applies to each listener separately, and ends at a failover or when the backend is removed",
		"upgrade OVN")
}
