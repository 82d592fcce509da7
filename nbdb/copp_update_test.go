package nbdb

import "testing"

func TestMonitorFollowsTheExternalIDsOfACopp(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	r := startRecorder(t, c, Query{Table: CoppTable})
	const a, b = KeyPrefix + "a", KeyPrefix + "b"

	var have Fragment
	for _, ids := range []map[string]string{nil, {a: "1"}, {a: "1", b: ""}, {a: "2", b: ""}, {b: "2"}, {a: "2"}, nil} {
		want := Fragment{Rows: []Row{&Copp{UUID: uid(1), Name: "entry", ExternalIDs: ids}}}
		commit(t, c, Diff(have, want, Managed{CoppTable: {"name": nil}}))
		have = want
		r.requireCurrent()
	}
}
