package condition

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// readsToConfirm is the number of consecutive reads after which a condition becomes down, or stops being down.
const readsToConfirm = 3

// Damper hides brief failures, such as a restart of ovs-vswitchd or the start of a BFD session, and brief recoveries.
// The zero value is ready for use.
//
//	read:      up  down     down     down  up    up    up
//	reported:  up  unknown  unknown  down  down  down  up
type Damper struct {
	entries map[key]entry
}

type key struct {
	conditionType api.ConditionType
	subject       string
}

type entry struct {
	reported api.Condition
	// contrary counts the consecutive reads that disagree with reported about being down.
	contrary int
}

// Observe takes the result of a read, and returns the conditions to report, in the same order.
func (d *Damper) Observe(read []api.Condition) (reported []api.Condition) {
	entries := map[key]entry{}
	for _, c := range read {
		k := key{c.Type, c.Subject}
		entries[k] = d.entries[k].next(c)
		reported = append(reported, entries[k].reported)
	}
	d.entries = entries
	return reported
}

func (e entry) next(read api.Condition) entry {
	wasDown := e.reported.State == model.PathDown
	isDown := read.State == model.PathDown
	if wasDown == isDown || e.contrary+1 == readsToConfirm {
		return entry{reported: read}
	}
	e.contrary++
	if isDown {
		e.reported = read
		e.reported.State = model.PathUnknown
	}
	return e
}
