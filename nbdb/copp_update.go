package nbdb

import (
	"maps"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
)

// toggleCoppIDs is togglePorts for the external_ids of a Copp row, which can have thousands of pairs.
// The modification has each new or changed pair with its new value, and each removed pair with its old one.
func toggleCoppIDs(old Row, modification *wireRow) (*Copp, bool) {
	copp, isCopp := old.(*Copp)
	if !isCopp || len(copp.ExternalIDs) == 0 || modification == nil || len(*modification) != 1 {
		return nil, false
	}
	toggled, isMap := (*modification)[columnExternalIDs].(ovsdb.OvsMap)
	if !isMap {
		return nil, false
	}

	modified := *copp
	modified.ExternalIDs = maps.Clone(copp.ExternalIDs)
	for rawKey, rawValue := range toggled.GoMap {
		key, _ := rawKey.(string) // the schema allows only strings
		value, _ := rawValue.(string)
		if present, ok := copp.ExternalIDs[key]; ok && present == value {
			delete(modified.ExternalIDs, key)
		} else {
			modified.ExternalIDs[key] = value
		}
	}
	if len(modified.ExternalIDs) == 0 {
		modified.ExternalIDs = nil // as in the rows of a select
	}
	return &modified, true
}
