package plan

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// changedFields returns the fields in which two versions of a resource differ, sorted by path.
//
// It compares their JSON forms. A path looks like "spec.mtu" or "spec.rules[number=20].action".
func changedFields(before, after *model.Resource) (changes []api.FieldChange) {
	compareValues("", toTree(before), toTree(after), &changes)
	compareValues("status.peerDeleted", model.HasDeletedPeer(before), model.HasDeletedPeer(after), &changes)

	// The owners of fields change with the values, and a listing stops being tentative when the managers
	// change. So those two are worth a line only if nothing else explains the update.
	old := model.NewExportedDocument(before).Metadata.Managers
	managers := model.NewExportedDocument(after).Metadata.Managers
	compareValues("metadata.managers.listedBy", toJSONValue(old.ListedBy), toJSONValue(managers.ListedBy), &changes)
	if len(changes) == 0 {
		compareValues("metadata.managers.fields", toJSONValue(old.Fields), toJSONValue(managers.Fields), &changes)
		compareValues("metadata.managers.tentative", old.Tentative, managers.Tentative, &changes)
	}

	slices.SortFunc(changes, func(a, b api.FieldChange) int { return strings.Compare(a.Field, b.Field) })
	return changes
}

func toTree(r *model.Resource) (tree any) {
	if data, err := model.MarshalStored(r); err == nil { // writing the record reports the error
		_ = json.Unmarshal(data, &tree)
	}
	return tree
}

func toJSONValue(value any) (tree any) {
	data, _ := json.Marshal(value) // the callers pass only strings and structs of strings
	_ = json.Unmarshal(data, &tree)
	return tree
}

// compareValues appends the differences between two JSON values at a path. It descends into objects and lists of objects.
func compareValues(path string, old, value any, changes *[]api.FieldChange) {
	if reflect.DeepEqual(old, value) {
		return
	}

	oldMembers := membersOf(old)
	members := membersOf(value)
	isAddedOrRemoved := old == nil || value == nil
	isWholeElement := isAddedOrRemoved && strings.HasSuffix(path, "]") // such as an added rule
	if isWholeElement || len(oldMembers)+len(members) == 0 {
		*changes = append(*changes, api.FieldChange{Field: strings.TrimPrefix(path, "."), Old: old, New: value})
		return
	}

	isKeyedByPosition := members["[0]"] != nil
	if isKeyedByPosition { // omit the elements that an insertion or removal has only shifted
		removed := subtractMembers(oldMembers, members)
		added := subtractMembers(members, oldMembers)
		if len(removed)+len(added) > 0 {
			oldMembers = removed
			members = added
		}
	}

	all := maps.Clone(members)
	maps.Copy(all, oldMembers)
	for suffix := range all {
		compareValues(path+suffix, oldMembers[suffix], members[suffix], changes)
	}
}

// subtractMembers returns the members of a whose value is not in b.
func subtractMembers(a, b map[string]any) map[string]any {
	inB := map[string]bool{}
	for _, member := range b {
		inB[fmt.Sprintf("%#v", member)] = true
	}
	rest := maps.Clone(a)
	maps.DeleteFunc(rest, func(_ string, member any) bool { return inB[fmt.Sprintf("%#v", member)] })
	return rest
}

// membersOf returns the members of an object or a list of objects by path suffix.
// Objects with a number are keyed by it, so that an insertion does not shift the rest.
func membersOf(value any) map[string]any {
	members := map[string]any{}
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			members["."+name] = member
		}
	case []any:
		for i, element := range value {
			if object, ok := element.(map[string]any); ok && object["number"] != nil {
				members[fmt.Sprintf("[number=%.0f]", object["number"])] = object
			} else if ok {
				members[fmt.Sprintf("[%d]", i)] = object
			}
		}
	}
	return members
}
