package sbdb

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// maxFlowQueries is the number of logical flows that one transaction reads.
const maxFlowQueries = 500

// LogicalFlow is a row of the table Logical_Flow. The first 32 bits of its UUID are the cookie of its OpenFlow flows.
type LogicalFlow struct {
	UUID           string
	Stage          string // such as ls_in_acl
	Priority       int
	Match, Actions string
}

// FindDatapaths returns the names of logical switches or routers, by the UUID of their Datapath_Binding.
// It omits the names that have none.
func (s Southbound) FindDatapaths(ctx context.Context, names []string) (map[string]string, error) {
	var queries []nbdb.Query
	wanted := map[string]bool{}
	for _, name := range names {
		wanted[name] = true
		queries = append(queries, nbdb.Query{Model: &namedDatapathRow{}, Includes: map[string]string{"name": name}})
	}
	if len(queries) > maxNameQueries {
		queries = []nbdb.Query{{Model: &namedDatapathRow{}}}
	}

	state, err := nbdb.Read(ctx, s, queries...)
	if err != nil {
		return nil, err
	}

	byUUID := map[string]string{}
	for _, row := range nbdb.All[*namedDatapathRow](state) {
		if name := row.ExternalIDs["name"]; wanted[name] {
			byUUID[row.UUID] = name
		}
	}
	return byUUID, nil
}

// ReadLogicalFlows returns the logical flows of some datapaths that have certain priorities, by the UUID of
// the datapath. They are from one state of the database. It omits a datapath if one of its flows is
// deleted while they are being read.
//
// The server scans the table once, and sends no flows of other datapaths.
func (s Southbound) ReadLogicalFlows(
	ctx context.Context, datapaths []string, hasPriority func(int) bool,
) (map[string][]LogicalFlow, error) {
	// First find the UUIDs of the flows, with a short-lived monitor. A select has no "or", so it would scan
	// the table once for each datapath and each group.
	finder := &flowFinder{monitoredRows: newMonitoredRows(), datapaths: datapaths, hasPriority: hasPriority}
	if err := s.Monitor(ctx, finder, finder.listQueries(nil)...); !errors.Is(err, errFlowsFound) {
		return nil, err
	}

	flows := map[string][]LogicalFlow{}
	for _, datapath := range datapaths {
		flows[datapath] = nil
	}

	// Then read the flows by UUID, which needs no scan.
	var changed []string // the datapaths that have lost a flow since the monitor ended
	for uuids := range slices.Chunk(slices.Sorted(maps.Keys(finder.found)), maxFlowQueries) {
		var queries []nbdb.Query
		for _, uuid := range uuids {
			queries = append(queries, nbdb.Query{Model: &flowRow{}, UUID: uuid})
		}
		results, err := s.Select(ctx, queries...)
		if err != nil {
			return nil, err
		}

		for i, rows := range results {
			if len(rows) == 0 {
				changed = append(changed, finder.found[uuids[i]]...)
				continue
			}

			row := rows[0].(*flowRow)
			flow := LogicalFlow{UUID: row.UUID, Stage: row.ExternalIDs["stage-name"], Priority: row.Priority, Match: row.Match, Actions: row.Actions}
			for _, datapath := range finder.found[row.UUID] {
				flows[datapath] = append(flows[datapath], flow)
			}
		}
	}

	for _, datapath := range changed {
		delete(flows, datapath)
	}
	return flows, nil
}

// errFlowsFound ends the monitor of a flowFinder that has succeeded.
var errFlowsFound = errors.New("found the logical flows")

// flowFinder finds the UUIDs of logical flows. A flow belongs to one datapath, or to a group of them.
type flowFinder struct {
	*monitoredRows
	datapaths   []string
	hasPriority func(int) bool
	// found is the result: by the UUID of a flow, those of datapaths that have the flow.
	found map[string][]string
}

// Run implements nbdb.DynamicHandler. The first queries load the groups that contain the datapaths, but not the
// flows of those groups. Run adds a query for each group, and repeats that until the groups no longer change.
func (f *flowFinder) Run(_ context.Context, replace func(...nbdb.Query) error) error {
	current := f.listQueries(nil)
	for {
		wanted := f.listQueries(f.collectFlows())
		if reflect.DeepEqual(wanted, current) {
			return errFlowsFound
		}
		if err := replace(wanted...); err != nil {
			return err
		}
		current = wanted
	}
}

func (f *flowFinder) listQueries(groups []string) (queries []nbdb.Query) {
	for _, datapath := range f.datapaths {
		queries = append(queries,
			nbdb.Query{Model: &datapathGroupRow{}, Contains: map[string][]string{"datapaths": {datapath}}},
			nbdb.Query{Model: &flowOwnerRow{}, Where: map[string]any{"logical_datapath": datapath}})
	}
	for _, group := range groups {
		queries = append(queries, nbdb.Query{Model: &flowOwnerRow{}, Where: map[string]any{"logical_dp_group": group}})
	}
	return queries
}

// collectFlows sets found from the rows that are loaded so far. It returns the sorted groups of the datapaths.
func (f *flowFinder) collectFlows() (groups []string) {
	f.mu.Lock()
	defer f.mu.Unlock()

	members := map[string][]string{} // the wanted datapaths of each group
	for _, group := range nbdb.All[*datapathGroupRow](f.rows) {
		for _, datapath := range group.Datapaths {
			if slices.Contains(f.datapaths, datapath) {
				members[group.UUID] = append(members[group.UUID], datapath)
			}
		}
	}

	f.found = map[string][]string{}
	for _, flow := range nbdb.All[*flowOwnerRow](f.rows) {
		switch {
		case !f.hasPriority(flow.Priority):
		case flow.Datapath != nil:
			f.found[flow.UUID] = []string{*flow.Datapath}
		default:
			f.found[flow.UUID] = members[valueOrZero(flow.Group)]
		}
	}
	return slices.Sorted(maps.Keys(members))
}
