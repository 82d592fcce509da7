package model

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// bridgeMapping identifies an entry of ovn-bridge-mappings.
type bridgeMapping struct{ chassis, physicalNetwork string }

// BridgeMappingFix returns the fix for a chassis that has no bridge mapping for a physical network.
func BridgeMappingFix(physicalNetwork string) string {
	return fmt.Sprintf("on that host, add %s:BRIDGE to external_ids:ovn-bridge-mappings of Open_vSwitch", physicalNetwork)
}

// checkBridgeMappings warns about the chassis of a network or gateway that lack the physical network. OVN
// makes gateways active on them nonetheless. An operation gets one warning for each missing mapping, however many
// gateways it affects.
//
// chassis has the names to check. listed is the resource's spec.chassis, and only serves to point the warning at an
// entry. The two differ for a gateway that leaves the choice of chassis to its network.
func (v *Validator) checkBridgeMappings(r *Resource, physicalNetwork string, chassis, listed []string) {
	if v.FindUnmapped == nil || !isInput(r) || !isValid(r, "spec") {
		return
	}

	if v.checkedMappings == nil {
		v.checkedMappings = map[bridgeMapping]bool{}
	}
	var unchecked []string
	for _, name := range chassis {
		if mapping := (bridgeMapping{name, physicalNetwork}); !v.checkedMappings[mapping] {
			v.checkedMappings[mapping] = true
			unchecked = append(unchecked, name)
		}
	}

	for _, name := range v.FindUnmapped(physicalNetwork, unchecked) {
		field := "spec.chassis"
		if i := slices.Index(listed, name); i >= 0 {
			field = fieldpath.Index(field, i)
		}
		v.warn(fieldRef{r, field},
			fmt.Sprintf("chassis %q has no bridge mapping for %q, so a gateway that is active there passes no traffic", name, physicalNetwork),
			BridgeMappingFix(physicalNetwork))
	}
}
