package store

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// maxReadsByUUID is the number of attempts after which loadFull scans for all scopes.
const maxReadsByUUID = 3

// loadFull reads a full snapshot of some scopes: their records, claims and OVN rows at one moment.
//
// Reading by UUID is cheap, but takes several transactions, between which another writer may change a scope. The next
// attempt then scans all tables for that scope. That is expensive, but takes one transaction, and so is always consistent.
func (s Store) loadFull(ctx context.Context, sel Selection) (*Snapshot, error) {
	scanned := map[string]bool{}
	for range maxReadsByUUID {
		r := &fullReader{store: s, snap: newSnapshot(s, sel), scanned: scanned, requested: map[rowRef]bool{}}
		changed, err := r.read(ctx)
		if err != nil || len(changed) == 0 {
			return r.snap, err
		}

		for _, scope := range changed {
			scanned[scope] = true
		}
		// A VPC's ports must be from the same moment as the external switches that refer to them.
		scanned[model.SharedScope] = true
	}

	sel.All = len(sel.Scopes) > maxFullScans
	return s.loadSnapshot(ctx, sel)
}

// fullReader makes one attempt to read a full snapshot, in three steps:
//
//  1. Get the entries of the scopes. The same transaction reads all rows of the scanned scopes.
//  2. Read the claims and rows of the other scopes by UUID, and then their children, in any number of transactions.
//  3. Read the entries of those scopes again.
//
// Every change of a spec changes an entry of its VPC, or else a Shared resource or a peer's offer. If step 3
// finds no change, all reads have thus seen the specs of step 1. Manual changes and the repair of a surplus
// row may be seen in part. That is drift either way, and the preconditions of a repair detect it.
type fullReader struct {
	store Store
	snap  *Snapshot

	// Each selected scope is read in one of two ways.
	scanned map[string]bool // the set of scopes that step 1 scans, because an earlier attempt has met a change
	byUUID  []string        // the other scopes

	requested map[rowRef]bool // the rows that have ever been in queries
	queries   []nbdb.Query    // for the next transaction of step 2
}

// read fills the snapshot. The snapshot is consistent only if no scope has changed.
func (r *fullReader) read(ctx context.Context) (changed []string, err error) {
	for _, scope := range r.snap.selected.Scopes {
		if !r.scanned[scope] {
			r.byUUID = append(r.byUUID, scope)
		}
	}

	if err := r.readEntries(ctx); err != nil {
		return nil, err
	}
	if !r.snap.hasFormat() { // Store.Read then scans everything
		return nil, nil
	}

	if err := r.readRows(ctx); err != nil {
		return nil, err
	}
	if len(r.byUUID) == 0 { // scanned scopes need no step 3
		return nil, nil
	}

	changed, err = r.findChangedScopes(ctx)
	if err != nil {
		return nil, err
	}
	return append(changed, r.findScopesWithoutRecords()...), nil
}

// readEntries is step 1. It also requests the labeled rows that the cache or the inventory lists, or else the root rows.
func (r *fullReader) readEntries(ctx context.Context) error {
	s := r.store
	inventory := r.snap.selected.Inventory
	if inventory == nil {
		inventory = newInventory()
	}

	// known has the entries that need no scan, by scope. They may be out of date, which step 3 detects.
	known := inventory.stateEntries
	cached := s.cachedSnapshot(ctx)
	if cached != nil {
		known = cached.groupEntries(r.byUUID)
	}

	queries := s.pointQueries(r.snap.selected.IDs)
	var rootQueries []nbdb.Query

	// A scanned scope is read completely. The others need a scan only for what is not known yet.
	for scope := range r.scanned {
		queries = append(queries, scopeQueries(s.scopeLabels(scope), r.snap.selected.Tables)...)
	}
	for _, scope := range r.byUUID {
		for _, e := range known[scope] {
			r.snap.setEntry(e.key, e)
		}
		r.request(inventory.listRows(scope)...)
		if cached != nil {
			r.request(cached.index.listRoots(scope)...)
		} else if known[scope] == nil {
			queries = append(queries, scopeQueries(s.scopeLabels(scope), nil)...)
			for _, table := range rootTables() {
				rootQueries = append(rootQueries, nbdb.Query{Table: table, Includes: s.scopeLabels(scope), Columns: []string{}})
			}
		}
	}
	if err := r.snap.load(ctx, queries); err != nil {
		return err
	}

	// Queue the remaining rows for step 2.
	for scope := range r.scanned {
		r.requestUnscanned(inventory.listRows(scope))
		if cached != nil {
			r.requestUnscanned(cached.index.listRoots(scope))
		}
	}
	roots, err := s.DB.Select(ctx, rootQueries...)
	if err != nil {
		return err
	}
	for _, row := range slices.Concat(roots...) {
		r.request(rowRef{row.Table(), row.ID()})
	}
	return nil
}

// groupEntries returns the entries of some scopes.
func (s *Snapshot) groupEntries(scopes []string) map[string][]*entry {
	groups := map[string][]*entry{}
	for _, scope := range scopes {
		groups[scope] = []*entry{}
	}
	s.entries.Scan(func(e *entry) bool {
		if scope := e.field(labelVPC); groups[scope] != nil {
			groups[scope] = append(groups[scope], e)
		}
		return true
	})
	return groups
}

// request adds rows to the next transaction, unless they were requested before.
func (r *fullReader) request(refs ...rowRef) {
	for _, ref := range refs {
		if !r.requested[ref] {
			r.requested[ref] = true
			r.queries = append(r.queries, nbdb.Query{Table: ref.table, UUID: ref.uuid})
		}
	}
}

// requestUnscanned requests the OVN rows of a scanned scope that the scan has not found. They were deleted, or lack the label of their VPC.
func (r *fullReader) requestUnscanned(refs []rowRef) {
	found := nbdb.NewState(r.snap.Rows...)
	for _, ref := range refs {
		if ref.table != Table && found.Get(ref.table, ref.uuid) == nil {
			r.request(ref)
		}
	}
}

// readRows is step 2. It ends after a few transactions, because children are nested only as deep as the schema allows.
func (r *fullReader) readRows(ctx context.Context) error {
	expected := r.requestExpected()
	for len(r.queries) > 0 {
		results, err := r.store.DB.Select(ctx, r.queries...)
		if err != nil {
			return err
		}
		r.queries = nil

		for _, row := range slices.Concat(results...) {
			if isTranslatedRow(row) {
				r.visitOVNRow(row, expected)
			} else {
				r.addClaim(row)
			}
		}
	}
	return nil
}

// visitOVNRow adds a row to the snapshot if it has the right labels, and requests its children.
// expected has the scope of each row that should exist according to the specs.
func (r *fullReader) visitOVNRow(row nbdb.Row, expected map[rowRef]string) {
	scope, isExpected := expected[rowRef{row.Table(), row.ID()}]
	isLabeled := r.belongsToScopes(row)
	if isLabeled {
		r.snap.Rows = append(r.snap.Rows, row)
	}
	if !isLabeled && !isExpected { // an expected row is followed even if it has lost its labels
		return
	}

	if !isExpected {
		scope = translate.ScopeOf(row)
	}
	children := listChildren(row)
	if scope == model.SharedScope {
		// An external switch has about ten children for each VPC. Those of the selected VPCs are expected, and so
		// already requested. Follow only the children that were added by hand, which have random UUIDs.
		children = slices.DeleteFunc(children, func(child rowRef) bool { return translate.IsDerivedUUID(child.uuid) })
	}
	r.request(children...)
}

// addClaim adds a row of Table, unless it has lost its labels or has passed to another scope.
func (r *fullReader) addClaim(row nbdb.Row) {
	e := r.store.parseRow(row)
	if e.field(labelOwner) == r.store.Owner && slices.Contains(r.byUUID, e.scope()) {
		r.snap.setEntry(e.key, e)
	}
}

// requestExpected requests the claims and rows that follow from the records. It returns the scopes of the rows.
func (r *fullReader) requestExpected() map[rowRef]string {
	scopes := map[rowRef]string{}
	for _, scope := range r.byUUID {
		translator := translate.New(r.store.Owner, r.snap.Graph)
		for _, resource := range r.snap.Graph.InScope(scope) {
			for _, c := range r.snap.Graph.StoredClaims(resource) {
				r.request(rowRef{Table, r.store.rowUUID(claimKey(c))})
			}

			fragment, _ := translator.Fragment(resource) // the planner reports the error
			for _, row := range fragment.Rows {
				ref := rowRef{row.Table(), row.ID()}
				scopes[ref] = scope
				r.request(ref)
			}
		}
	}
	return scopes
}

// belongsToScopes reports whether an OVN row is labeled for a selected scope, and is not covered by a scan.
func (r *fullReader) belongsToScopes(row nbdb.Row) bool {
	scope := translate.ScopeOf(row)
	vpc, hasVPC := row.IDs()[labelVPC]
	switch {
	case !hasLabel(row, labelOwner, r.store.Owner):
		return false
	case r.scanned[scope]:
		// A scan selects by the VPC label, so it has missed a row whose label was removed or changed.
		return !hasVPC || !r.scanned[vpc]
	}
	return slices.Contains(r.byUUID, scope)
}

// listChildren returns the rows that a row keeps alive.
func listChildren(row nbdb.Row) (children []rowRef) {
	for _, ref := range nbdb.References(row.Table()) {
		if ref.Owning && nbdb.HasModel(ref.Target) {
			for _, uuid := range ref.Targets(row) {
				children = append(children, rowRef{ref.Target, uuid})
			}
		}
	}
	return children
}

// findChangedScopes is step 3. It need not search for new records, because creating a resource also changes a field
// (an index token) of its VPC's record.
func (r *fullReader) findChangedScopes(ctx context.Context) (changed []string, err error) {
	scopes := map[string]string{} // the scope that depends on an entry, by key
	for scope, entries := range r.snap.groupEntries(append([]string{model.SharedScope}, r.byUUID...)) {
		for _, e := range entries {
			if e.field(labelClass) == string(ClassState) {
				scopes[e.key] = scope
			}
		}
	}

	for _, vpc := range r.byUUID {
		if vpc == model.SharedScope {
			continue
		}
		scopes[recordKey(model.VPCID(vpc))] = vpc // also if it is absent

		// A VPC's rows also depend on what its peers offer. The loop above has not covered the scanned peers.
		for peer := range r.scanned {
			if r.snap.entry(offerKey(vpc, peer)) != nil {
				scopes[offerKey(peer, vpc)] = vpc
			}
		}
	}

	keys := slices.Collect(maps.Keys(scopes))
	current, err := r.store.fetchEntries(ctx, keys)
	if err != nil {
		return nil, err
	}
	for i, key := range keys {
		if !isUnchanged(r.snap.entry(key), current[i]) {
			changed = append(changed, scopes[key])
		}
	}
	return changed, nil
}

// isUnchanged compares two states of an entry, which may be nil.
func isUnchanged(before, after *entry) bool {
	if before == nil || after == nil {
		return before == after
	}

	// Ignore the tokens of a Shared resource, such as an external network, because unrelated VPCs replace them too.
	if before.field(labelVPC) == model.SharedScope {
		return sameRecord(before, after) && before.field(fieldVersion) == after.field(fieldVersion)
	}
	return maps.Equal(before.fields, after.fields) && after.wrongName == nil
}

// findScopesWithoutRecords returns the scopes that have rows or claims of a resource without a record. No token covers
// the creation of a VPC or a Shared resource, so only a scan can tell a lost record from one that is newer than step 1.
func (r *fullReader) findScopesWithoutRecords() (scopes []string) {
	ids := slices.Collect(maps.Keys(r.snap.ClaimRows()))
	for _, row := range r.snap.Rows {
		// Labels that disagree were not written by this program, and a scan would miss the row.
		if id, ok := translate.ResourceOf(row); ok && hasLabel(row, labelVPC, id.Scope()) {
			ids = append(ids, id)
		}
	}

	for _, id := range ids {
		if r.snap.entry(recordKey(id)) == nil && slices.Contains(r.byUUID, id.Scope()) {
			scopes = append(scopes, id.Scope())
		}
	}
	return scopes
}

func hasLabel(row nbdb.Row, label, value string) bool {
	actual, exists := row.IDs()[label]
	return exists && actual == value
}
