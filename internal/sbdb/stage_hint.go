package sbdb

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// HintedFlow is a logical flow with a stage hint, on one logical switch.
//
// A stage hint is the first 8 digits of the UUID of the northbound row, such as an ACL, from which ovn-northd has
// made the flow. "ovn-vpc explain" reads these flows when it does not have the row for a hint.
type HintedFlow struct {
	Hint      string
	Switch    string
	IsIngress bool
	Priority  int
	Match     string
}

type hintedFlowRow struct {
	baseRow
	Datapath *string `ovsdb:"logical_datapath"`
	Group    *string `ovsdb:"logical_dp_group"`
	Pipeline string  `ovsdb:"pipeline"`
	Priority int     `ovsdb:"priority"`
	Match    string  `ovsdb:"match"`
}

func (*hintedFlowRow) Table() string { return flowTable }

// ReadHintedFlows returns the logical flows of the named switches that have one of the stage hints.
// For each hint, the server scans all logical flows.
func (s Southbound) ReadHintedFlows(ctx context.Context, hints, switches []string) ([]HintedFlow, error) {
	var queries []nbdb.Query
	for _, hint := range hints {
		queries = append(queries, nbdb.Query{Model: &hintedFlowRow{}, Includes: map[string]string{"stage-hint": hint}})
	}
	rowsByHint, err := s.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	rows := slices.Concat(rowsByHint...)
	if len(rows) == 0 {
		return nil, nil
	}

	// A flow does not name its switch. It refers to a datapath, or to a group of datapaths.
	datapaths, err := s.FindDatapaths(ctx, switches)
	if err != nil {
		return nil, err
	}
	state, err := nbdb.Read(ctx, s, selectGroupsOfFlows(rows)...)
	if err != nil {
		return nil, err
	}

	var flows []HintedFlow
	for _, datapath := range slices.Sorted(maps.Keys(datapaths)) {
		for i, hint := range hints {
			for _, result := range rowsByHint[i] {
				if row := result.(*hintedFlowRow); row.appliesTo(datapath, state) {
					flows = append(flows, HintedFlow{
						Hint: hint, Switch: datapaths[datapath], IsIngress: row.Pipeline == "ingress", Priority: row.Priority, Match: row.Match,
					})
				}
			}
		}
	}
	return flows, nil
}

// appliesTo reports whether a datapath has the flow. The state has the flow's group.
func (r *hintedFlowRow) appliesTo(datapath string, state *nbdb.State) bool {
	if group := nbdb.Lookup[*datapathGroupRow](state, valueOrZero(r.Group)); group != nil {
		return slices.Contains(group.Datapaths, datapath)
	}
	return valueOrZero(r.Datapath) == datapath
}

// selectGroupsOfFlows returns one query for each datapath group that the flows refer to.
func selectGroupsOfFlows(flows []nbdb.Row) (queries []nbdb.Query) {
	seen := map[string]bool{}
	for _, row := range flows {
		if group := row.(*hintedFlowRow).Group; group != nil && !seen[*group] {
			seen[*group] = true
			queries = append(queries, nbdb.Query{Model: &datapathGroupRow{}, UUID: *group})
		}
	}
	return queries
}
