package engine_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var errPrecondition = errors.New("precondition failed")

func returning(id model.ID, r *model.Resource) engine.Edit {
	return engine.Edit{ID: id, Change: func(*model.Resource) (*model.Resource, error) { return r, nil }}
}

func put(text string) engine.Edit        { return putWithKey(text, "") }
func create(text string) engine.Edit     { return ifStored(nil, put(text)) }
func remove(resource string) engine.Edit { return returning(id(resource), nil) }

func putWithKey(text, idempotencyKey string) engine.Edit {
	r := load(text).Resources[0]
	r.Request = idempotencyKey
	return returning(r.ID(), r)
}

// ifStored adds a precondition to an edit, like If-Match.
func ifStored(expected *model.Resource, edit engine.Edit) engine.Edit {
	change := edit.Change
	edit.Change = func(stored *model.Resource) (*model.Resource, error) {
		if !model.Equal(stored, expected) {
			return nil, errPrecondition
		}
		return change(stored)
	}
	return edit
}

// appendRule returns an edit that is not idempotent: each application adds a rule.
func appendRule(name, text string) engine.Edit {
	return engine.Edit{ID: id("ACL " + name), SkipRepair: true, Change: func(stored *model.Resource) (*model.Resource, error) {
		if stored == nil {
			return nil, errPrecondition
		}
		spec := *stored.Spec.(*model.ACLSpec)
		rule := load(acl(name, text)).Resources[0].Spec.(*model.ACLSpec).Rules[0]
		rule.Number = 100 + len(spec.Rules)
		spec.Rules = append(slices.Clone(spec.Rules), rule)
		return stored.WithSpec(&spec), nil
	}}
}

func (f *fixture) edit(edit engine.Edit) engine.Edited {
	f.t.Helper()
	edited, err := f.Edit(f.ctx, edit)
	require.NoError(f.t, err)
	return edited
}

func changesOf(result api.Result) (changes []string) {
	for _, v := range result.VPCs {
		for _, c := range v.Changes {
			changes = append(changes, c.String())
		}
	}
	return changes
}

// versionsOfEachKind has three versions of one resource of each kind, to add to shop.
var versionsOfEachKind = [][3]string{
	{offering("o", ""), offering("o", "tiers: 1"), offering("o", "tiers: 2")},
	{vpc("lab", "10.0.0.0/16"), vpc("lab", "10.0.0.0/15"), vpc("lab", "10.0.0.0/14")},
	{acl("l"), acl("l", "protocol: tcp"), acl("l", "protocol: udp")},
	{webTier, tier("web", "10.0.3.0/24", "acl: db"), tier("web", "10.0.4.0/24")},
	{attachment("a", "app"), attachment("a", "app", "hostname: h"), attachment("a", "app", "enabled: false")},
	{expectClosed, expectation("closed", "outside", "db", "tcp", "deny"), expectation("closed", "outside", "db", "udp", "deny")},
}

func TestEditReportsOutcomeForEachKind(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, "")
	for name, hooks := range map[string][]hook{"reply": nil, "lost request": {loseRequest}, "lost reply": {loseReply}} {
		f.runFromEachSource(name, shop, func(t *testing.T, f *fixture) {
			for _, versions := range versionsOfEachKind {
				var stored api.Object
				id := put(versions[0]).ID
				edits := []engine.Edit{put(versions[0]), put(versions[1]), returning(id, nil)}
				for i, action := range []string{"create ", "update ", "delete "} {
					f.intercept(hooks...)
					edited := f.edit(ifStored(stored.Resource, edits[i]))
					if i < 2 {
						stored = f.get(id)
					}
					require.Equal(t, stored, edited.Object)
					require.Equal(t, i > 0, edited.Existed)
					require.Equal(t, []string{action + id.String()}, changesOf(edited.Result))
					result := edited.Result.VPCs[0]
					result.ReachSkipped = "" // only some kinds can affect traffic
					require.Equal(t, api.VPCResult{VPC: id.Scope(), Changes: result.Changes, Planned: 1, Committed: 1, Done: true}, result)
					require.EqualValues(t, 1, f.db.committed.Load())
				}
			}
			f.requireConsistent()
		})
	}
}

func TestEditWithoutChangeSendsNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpnGateway)
	f.intercept()
	keep := engine.Edit{ID: id("Tier app"), Change: func(stored *model.Resource) (*model.Resource, error) { return stored, nil }}
	for _, edit := range []engine.Edit{put(vpnGateway), keep} {
		require.Equal(t, f.get(edit.ID), f.edit(edit).Object)
	}
	require.False(t, f.edit(remove("Attachment none")).Existed)
	require.Zero(t, f.db.sent.Load())
}

func TestEditReportsUsers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpnGateway)
	f.apply(offering("o", "") + shopWith("offering: o"))
	require.Equal(t, &model.OfferingStatus{UsedBy: []string{"shop"}}, f.edit(put(offering("o", "tiers: 3"))).Object.Status)
	require.Equal(t, 1, f.edit(put(tier("app", "10.0.1.0/24"))).Object.Status.(*model.TierStatus).Attachments)
	deletion := remove("VPC shop")
	requireCode(t, editing(deletion)(f), diag.CodeInUse)
	deletion.Cascade = true
	edited := f.edit(deletion)
	require.Equal(t, &model.VPCStatus{Tiers: 2, ACLs: 2, Attachments: 1}, edited.Object.Status)
	require.Len(t, changesOf(edited.Result), 6)
}

func TestEditPreconditionHoldsAtCommit(t *testing.T) {
	t.Parallel()
	newFixture(t, "").runFromEachSource("edits", shop, func(t *testing.T, f *fixture) {
		for _, versions := range versionsOfEachKind {
			base, mine, theirs := put(versions[0]), put(versions[1]), put(versions[2])
			absent := returning(base.ID, nil)
			for i, c := range []struct{ stored, mine, theirs engine.Edit }{
				{absent, mine, theirs}, {absent, mine, mine}, {base, mine, theirs}, {base, absent, theirs}, {base, mine, absent},
			} {
				var seen *model.Resource
				if edited := f.edit(c.stored); i >= 2 {
					seen = edited.Object.Resource
				}
				f.intercept(f.preempt(editing(c.theirs)))
				require.ErrorIs(t, editing(ifStored(seen, c.mine))(f), errPrecondition, "%s, case %d", base.ID, i)
				require.Zero(t, f.db.committed.Load())
			}
		}
		f.requireConsistent()
	})
}

func TestEditIsNotRepeatedAfterLostReply(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	edit := appendRule("app", "protocol: tcp")
	another := editing(appendRule("app", "protocol: udp"))
	for name, c := range map[string]struct {
		loss    hook
		then    action
		unknown bool
		rules   int
	}{
		"lost request, unrelated change": {loseRequest, applying(webTier), false, 1},
		"lost request, another rule":     {loseRequest, another, true, 1},
		"lost reply, another rule":       {loseReply, another, false, 2},
		"lost reply, rule removed":       {loseReply, applying(acl("app")), false, 0},
		"false conflict, another rule":   {conflictWithItself, another, false, 2},
		"conflict, equal rule":           {failWith(errConflict), editing(edit), false, 2},
	} {
		f.runFromEachSource(name, shop, func(t *testing.T, f *fixture) {
			f.intercept(f.followWith(c.loss, c.then))
			if err := editing(edit)(f); c.unknown {
				requireError[*nbdb.UnknownOutcomeError](t, err)
			} else {
				require.NoError(t, err)
			}
			require.Len(t, f.rules("app"), c.rules)
		})
	}
}

// Attachments have no history, so another writer can erase all traces of a transaction.
func TestEditWithErasedTracesHasUnknownOutcome(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	plain, named := attachment("a", "app"), attachment("a", "app", "hostname: h")
	for name, c := range map[string]struct {
		stored string
		edit   engine.Edit
		then   action
	}{
		"created, then updated":  {"", create(plain), applying(named)},
		"updated, then reverted": {plain, put(named), applying(plain)},
		"updated, then deleted":  {plain, put(named), deleting("Attachment a")},
		"deleted, then created":  {plain, remove("Attachment a"), applying(plain)},
	} {
		f.runFromEachSource(name, shop+c.stored, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			f.intercept(f.followWith(loseReply, c.then))
			requireError[*nbdb.UnknownOutcomeError](t, editing(c.edit)(f))
			require.EqualValues(t, 1, f.db.sent.Load())
		})
	}
}

func TestEditIsAppliedOnceIfLostRequestArrivesLate(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	var delayed func() error
	f.intercept(func(commit func() error) error {
		delayed = commit
		return errLost
	}, func(commit func() error) error { return errors.Join(delayed(), commit()) })
	f.edit(appendRule("app", "protocol: tcp"))
	require.Len(t, f.rules("app"), 1)
}

func TestIdempotencyKeyIsKeptAndHidden(t *testing.T) {
	t.Parallel()
	const key = "0123456789abcdef fedcba9876543210"
	f := newFixture(t, shop)
	for _, versions := range versionsOfEachKind {
		created := f.edit(putWithKey(versions[0], key)).Object.Resource
		f.apply(versions[1])
		f.edit(putWithKey(versions[2], "another"))
		stored := f.get(created.ID()).Resource
		require.Equal(t, key, stored.Request)
		require.NotEqual(t, model.Version(created), model.Version(stored))
		other := *stored
		other.Manager, other.Request = "other", ""
		require.Equal(t, model.Version(stored), model.Version(&other))
		other.Metadata.Labels = map[string]string{"a": "b"}
		require.NotEqual(t, model.Version(stored), model.Version(&other))
	}
	require.NotContains(t, encode(t, f.export()), key)
	f.nbctl("lsp-del", "shop/a")
	f.repair()
	require.Equal(t, &api.RepeatedError{ID: id("Attachment a")}, editing(putWithKey(attachment("b", "app"), key))(f))
	f.requireConsistent()
}

func TestACLChangeRepairsRowsOfItsRules(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.startCache()
	row := f.nbctl("--bare", "--columns=_uuid", "find", "ACL", `external_ids:"ovn-vpc:key"=acl-rule/shop/db/ingress/10`)
	fromGroup, fromSwitch := "remove Port_Group ovnvpc.shop.db acls "+row, "remove Logical_Switch shop/db acls "+row
	ruleEdit := put(acl("db", allowSQL+", action: deny"))
	ruleEdit.SkipRepair = true
	for _, command := range []string{"set ACL " + row + " match=ip4 priority=7", fromGroup, fromSwitch, fromGroup + " -- " + fromSwitch} {
		for _, edit := range []engine.Edit{put(acl("db", allowSQL)), ruleEdit} {
			f.apply(shop)
			f.nbctl(strings.Fields(command)...)
			f.edit(edit)
			f.requireConsistent()
		}
	}
}
