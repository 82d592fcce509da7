package condition

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// readsToFail is the number of reads that must find a condition down before it is reported so.
	readsToFail = 3
	// readsToRecover is the number of consecutive other reads after which those are forgotten.
	readsToRecover = 5
)

// Damper hides brief failures, such as a restart of ovs-vswitchd or the start of a BFD session. A condition
// that keeps failing stays down during its brief recoveries. The zero value is ready for use.
//
//	read:      up  down     up  down     down  up    up    up    up    up
//	reported:  up  unknown  up  unknown  down  down  down  down  down  up
type Damper struct {
	entries map[key]entry
}

type key struct {
	conditionType api.ConditionType
	subject       string
}

type entry struct {
	reported   api.Condition
	failures   int // the reads that found the condition down
	recoveries int // the reads since the last of those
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
	if read.State == model.PathDown {
		e = entry{reported: read, failures: e.failures + 1}
		if e.failures < readsToFail {
			e.reported.State = model.PathUnknown
		}
		return e
	}
	e.recoveries++
	if e.recoveries >= readsToRecover {
		e.failures = 0
	}
	if e.failures < readsToFail {
		e.reported = read
	}
	return e
}
