package server

import (
	"runtime"
	"runtime/debug"
	"sync"
)

const (
	// largeBodyBytes is the size above which the parsed form of a body can take more than about 100 MB.
	largeBodyBytes = 256 << 10
	// largeBodyGCPercent replaces GOGC while the server parses such a body.
	largeBodyGCPercent = 25
)

// garbageLimit is the state of limitGarbage. It is global, because a process has only one garbage collector.
var garbageLimit struct {
	sync.Mutex
	holders      int
	usualPercent int
}

// limitGarbage makes the garbage collector run more often, until all callers have called release.
//
// By default, the heap grows to twice the size of the live data. A body whose parsed form takes 300 MB would
// then cost 600 MB. The limits on a body cannot be halved instead, because a large export needs them.
func limitGarbage() (release func()) {
	garbageLimit.Lock()
	defer garbageLimit.Unlock()
	if garbageLimit.holders == 0 {
		garbageLimit.usualPercent = debug.SetGCPercent(largeBodyGCPercent)
	}
	garbageLimit.holders++

	return func() {
		runtime.GC() // the next goal would otherwise be twice the size of the parsed form, which is now garbage

		garbageLimit.Lock()
		defer garbageLimit.Unlock()
		garbageLimit.holders--
		if garbageLimit.holders == 0 {
			debug.SetGCPercent(garbageLimit.usualPercent)
		}
	}
}
