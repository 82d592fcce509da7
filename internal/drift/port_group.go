package drift

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// OVN applies the ACL rows of a port group to every switch on which the group has a port (ovn-nb(5), Port_Group).
// Suppose that someone adds a port of "shop" to a port group of another tool, or of the VPC "bank". That group's
// rules now filter a tier of "shop", although no row of "shop" has changed. detect uses this file to find such groups.

// reportForeignGroups notes the port groups outside the scope that contain a port of one of its switches.
// groups has the candidates, by the UUID of a port.
func (d *detector) reportForeignGroups(c plan.Comparison, groups map[string][]*nbdb.PortGroup) {
	for _, sw := range nbdb.All[*nbdb.LogicalSwitch](c.Rows) {
		if translate.ScopeOf(sw) != c.Scope {
			continue
		}

		seen := map[string]bool{}
		for _, port := range sw.Ports {
			for _, group := range groups[port] {
				owner := group.ExternalIDs[translate.KeyOwner]
				isLabeledOurs := owner == d.snap.Owner() && translate.ScopeOf(group) == c.Scope
				wasCompared := c.Rows.Get(nbdb.PortGroupTable, group.UUID) != nil // even without its labels
				if isLabeledOurs || wasCompared || seen[group.UUID] {
					continue
				}
				seen[group.UUID] = true

				name := "the unmanaged " + plan.Describe(group)
				if owner != "" { // the name of the group would reveal its VPC
					name = fmt.Sprintf("a port group of another VPC (row %s)", group.UUID)
				}
				d.addNote(rowFinding(api.DriftUnmanaged, sw, "the ACL rows of "+name+" apply, because it contains a port of this switch"), true)
			}
		}
	}
}

// indexFilteringGroups returns the port groups that have ACLs, by the UUIDs of their ports.
func indexFilteringGroups(state *nbdb.State) map[string][]*nbdb.PortGroup {
	byPort := map[string][]*nbdb.PortGroup{}
	for _, group := range nbdb.All[*nbdb.PortGroup](state) {
		if len(group.ACLs) > 0 {
			for _, port := range group.Ports {
				byPort[port] = append(byPort[port], group)
			}
		}
	}
	return byPort
}

// groupFinder finds the installation's port groups that contain ports of another scope.
//
// A snapshot of "shop" lacks the port groups of "bank", so finding them takes a search of the database.
// The finder remembers its results, so that one search usually serves all scopes of the snapshot.
type groupFinder struct {
	db   nbdb.Database
	snap *store.Snapshot

	searched map[string]bool              // by the UUID of a port; nil before the first search
	byPort   map[string][]*nbdb.PortGroup // see indexFilteringGroups
	groups   *nbdb.State                  // the snapshot's rows, and the groups that were found
}

// find returns at least the groups of other scopes that have a port of this scope, by port.
func (f *groupFinder) find(ctx context.Context, c plan.Comparison) (map[string][]*nbdb.PortGroup, error) {
	switches := slices.DeleteFunc(nbdb.All[*nbdb.LogicalSwitch](c.Rows),
		func(sw *nbdb.LogicalSwitch) bool { return translate.ScopeOf(sw) != c.Scope })

	// The first call searches for the ports of all switches in the snapshot. That leaves for later calls
	// only the switches that the snapshot lacks, because they have lost a label.
	if f.searched == nil {
		f.searched = map[string]bool{}
		f.groups = nbdb.NewState(f.snap.Rows...)
		f.byPort = indexFilteringGroups(f.groups)
		switches = append(switches, nbdb.All[*nbdb.LogicalSwitch](f.groups)...)
	}
	if f.snap.HasAllScopes() {
		return f.byPort, nil // the snapshot already has the groups of all VPCs
	}

	var ports []string
	for _, sw := range switches {
		for _, port := range sw.Ports {
			if !f.searched[port] {
				f.searched[port] = true
				ports = append(ports, port)
			}
		}
	}

	if len(ports) > 0 {
		if err := f.readGroupsOf(ctx, ports); err != nil {
			return nil, err
		}
		f.byPort = indexFilteringGroups(f.groups)
	}
	return f.byPort, nil
}

// readGroupsOf adds the installation's groups that contain any of the ports.
func (f *groupFinder) readGroupsOf(ctx context.Context, ports []string) error {
	uuids, err := f.snap.Store().FindReferrers(ctx, nbdb.PortGroupTable, map[string][]string{"ports": ports})
	if err != nil {
		return err
	}

	owned := map[string]string{translate.KeyOwner: f.snap.Owner()}
	var queries []nbdb.Query
	for _, uuid := range uuids {
		if f.groups.Get(nbdb.PortGroupTable, uuid) == nil {
			queries = append(queries, nbdb.Query{Table: nbdb.PortGroupTable, UUID: uuid, Includes: owned})
		}
	}
	results, err := f.db.Select(ctx, queries...)
	if err != nil {
		return err
	}

	for _, group := range slices.Concat(results...) {
		f.groups.Put(group)
	}
	return nil
}
