package dns

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// lingerTime is how long a VPC is still served after its last port has left the chassis. It covers the
// restart of a guest, and the time in which a chassis that has registered again claims its ports.
const lingerTime = 30 * time.Second

// zoneData is what the southbound database says about the names of a VPC. Package resolver builds its zone from it.
type zoneData struct {
	config      string                  // a translate.DNSConfig as JSON
	attachments map[string][]netip.Addr // by name
}

func (z zoneData) equal(other zoneData) bool {
	return z.config == other.config && maps.EqualFunc(z.attachments, other.attachments, slices.Equal)
}

// zoneSelector decides which VPCs need a resolver on this chassis, and builds their zones from the ports in the
// southbound database. The watcher of the Service calls watch for each connection to that database. The state
// outlasts a connection.
type zoneSelector struct {
	owner string
	now   func() time.Time
	// leftAt holds the VPCs that have or recently had a local port that needs a resolver. The time is zero while they have one.
	leftAt map[string]time.Time
}

// watch passes the zones by VPC to loaded, at the start and after each change, until ctx ends or the connection breaks.
func (s *zoneSelector) watch(ctx context.Context, sb sbdb.Southbound, chassis string, loaded func(map[string]zoneData)) error {
	return sb.WatchPorts(ctx, sbdb.PortWatch{
		Chassis:  chassis,
		Select:   s.selectPorts,
		Interval: lingerTime / 3,
		Loaded:   func(state sbdb.PortState) { loaded(s.buildZones(state.Ports)) },
	})
}

// selectPorts selects all ports of the VPCs that need a resolver on this chassis.
func (s *zoneSelector) selectPorts(ports []sbdb.Port, isRegistered bool) (selection sbdb.PortSelection) {
	s.updateLocalVPCs(ports, isRegistered)
	for _, vpc := range slices.Sorted(maps.Keys(s.leftAt)) {
		selection = append(selection, map[string]string{translate.KeyOwner: s.owner, translate.KeyVPC: vpc})
	}
	return selection
}

// updateLocalVPCs updates leftAt. isRegistered is false while the southbound database has no row for this chassis.
func (s *zoneSelector) updateLocalVPCs(ports []sbdb.Port, isRegistered bool) {
	local := map[string]bool{}
	for _, port := range ports {
		if port.IsLocal && port.ExternalIDs[translate.KeyNeedsResolver] != "" && port.ExternalIDs[translate.KeyOwner] == s.owner {
			local[port.ExternalIDs[translate.KeyVPC]] = true
		}
	}

	// Treat each known VPC as if it had left. The last loop undoes that for the VPCs that are still here.
	for vpc, leftAt := range s.leftAt {
		switch {
		case !isRegistered: // Deleting a chassis clears all references to it, but its guests are still there.
			local[vpc] = true
		case leftAt.IsZero():
			s.leftAt[vpc] = s.now()
		case s.now().Sub(leftAt) >= lingerTime:
			delete(s.leftAt, vpc)
		}
	}

	for vpc := range local {
		s.leftAt[vpc] = time.Time{}
	}
}

// findConfigs returns the configuration of each local VPC that has a resolver.
func (s *zoneSelector) findConfigs(ports []sbdb.Port) map[string]string {
	configs := map[string]string{}
	for _, port := range ports {
		vpc := port.ExternalIDs[translate.KeyVPC]
		_, isLocal := s.leftAt[vpc]
		if isLocal && port.ExternalIDs[translate.KeyOwner] == s.owner && port.Name == translate.ResolverPortName(vpc) {
			configs[vpc] = port.ExternalIDs[translate.KeyDNS]
		}
	}
	return configs
}

func (s *zoneSelector) buildZones(ports []sbdb.Port) map[string]zoneData {
	zones := map[string]zoneData{}
	for vpc, config := range s.findConfigs(ports) {
		zones[vpc] = zoneData{config: config, attachments: map[string][]netip.Addr{}}
	}

	for _, port := range ports {
		z, isServed := zones[port.ExternalIDs[translate.KeyVPC]]
		if !isServed || port.ExternalIDs[translate.KeyOwner] != s.owner {
			continue
		}
		if id, ok := model.ParseID(port.ExternalIDs[translate.KeyResource]); ok && id.Kind == model.KindAttachment {
			z.attachments[id.Name] = parseAddresses(port)
		}
	}
	return zones
}

// parseAddresses returns the IP addresses of an attachment's port.
func parseAddresses(port sbdb.Port) (addresses []netip.Addr) {
	for _, entry := range port.Addresses {
		for field := range strings.FieldsSeq(entry) {
			if address, err := netip.ParseAddr(field); err == nil {
				addresses = append(addresses, address)
			}
		}
	}
	return addresses
}
