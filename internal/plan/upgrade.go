package plan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A VPC is outdated if an earlier version has written its rows, or if OVN has been upgraded since; see
// translate.RowsVersion. A plan that writes any row of an outdated VPC repairs all of them in the same transaction:
//
//  1. An ordinary plan reads the version of each VPC that it compares. If it would write to an outdated VPC,
//     requireUpgrades returns an *OutdatedError.
//  2. The caller plans again with a full snapshot. addFullSnapshot then compares all rows of the VPCs of the
//     request, and of their outdated peers.

// OutdatedError is an ErrNeedFull for a plan that would mix rows of two versions.
type OutdatedError struct {
	// Scopes lists the outdated VPCs whose rows follow a Shared resource, such as those on an external network.
	// Add them to Request.Scopes, so that they are upgraded in the transaction of that resource.
	Scopes []string
}

func (e *OutdatedError) Error() string { return "a VPC has rows of another version" }

// Unwrap returns ErrNeedFull.
func (e *OutdatedError) Unwrap() error { return ErrNeedFull }

// versionRowUUID returns the UUID of the Copp row that has the version of a VPC's rows.
func (p *planner) versionRowUUID(vpc string) string {
	return translate.VersionRowUUID(p.snap.Owner(), vpc)
}

// isOutdated reports whether a scope is a stored VPC whose version, among some rows, is missing or not ours.
func (p *planner) isOutdated(scope string, rows *nbdb.State) bool {
	if p.snap.Graph.Get(model.VPCID(scope)) == nil {
		return false
	}
	row := rows.Get(nbdb.CoppTable, p.versionRowUUID(scope))
	return row == nil || row.IDs()[translate.KeyRowsVersion] != translate.RowsVersion(p.db.SchemaVersion())
}

// listComparedVPCs returns the VPCs of the affected resources. Only the Shared scope has several.
func (sp *scopePlanner) listComparedVPCs() []string {
	vpcs := map[string]bool{}
	for _, c := range sp.affected {
		vpcs[c.id.Scope()] = true
	}
	delete(vpcs, model.SharedScope)
	return slices.Sorted(maps.Keys(vpcs))
}

// requireUpgrades returns an *OutdatedError if the scope would write only some rows of an outdated VPC.
// The actions must have been chosen.
func (sp *scopePlanner) requireUpgrades() error {
	outdated := map[string]bool{}
	for _, c := range sp.affected {
		vpc := c.id.Scope()
		isComparedWhole := vpc == sp.scope && sp.repairsAll
		if c.action != actionNone && !isComparedWhole && sp.planner.isOutdated(vpc, sp.rows) {
			outdated[vpc] = true
		}
	}
	if len(outdated) == 0 {
		return nil
	}

	delete(outdated, sp.scope) // the plan has this scope already
	return &OutdatedError{Scopes: slices.Sorted(maps.Keys(outdated))}
}

// checkUpgradeIsWhole returns an *api.CorruptError if an upgrade would leave out the rows that depend on an unreadable record.
// That must block neither the recovery of a record nor a peer's withdrawal. The last recovery completes the upgrade.
func (sp *scopePlanner) checkUpgradeIsWhole() error {
	writes := slices.ContainsFunc(sp.affected, func(c *change) bool { return c.action != actionNone })
	if !sp.isUpgrade || !writes || len(sp.kept) == 0 {
		return nil
	}

	recovers := func(c *change) bool { return sp.planner.mutations[c.id] != nil && sp.hadUnreadableRecord(c) }
	if slices.ContainsFunc(sp.affected, recovers) || sp.group.isWithdrawal() {
		return nil
	}

	first := slices.MinFunc(slices.Collect(maps.Keys(sp.kept)), model.CompareIDs)
	return &api.CorruptError{
		VPC: sp.scope,
		Err: fmt.Errorf("the rows of VPC %s must be upgraded together: %w (apply or delete that resource first)", sp.scope, sp.kept[first]),
	}
}
