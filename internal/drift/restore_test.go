package drift_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// restore gives every row a new UUID.
func (f *fixture) restore() { labtest.BackUpAndRestore(f.t, f.sandbox) }

func (f *fixture) restoreWithNorthd() {
	f.NoError(f.sandbox.Stop(f.ctx, "northd"))
	f.restore()
	f.NoError(f.sandbox.Start(f.ctx))
}

// readSouthbound returns the logical flows, ports and sets, without UUIDs and tunnel keys.
func (f *fixture) readSouthbound() []string {
	f.nbctl("--wait=sb sync")
	out, err := f.sandbox.SBCtl(f.ctx, strings.Fields("--format=csv lflow-list -- --columns=logical_port,mac,type list Port_Binding"+
		" -- --columns=name,addresses list Address_Set -- --columns=ports list Port_Group -- --columns=name list Meter")...)
	f.NoError(err)
	out = regexp.MustCompile(`(ecmp_reply_port = |_rtr_lb_)\d+`).ReplaceAllString(out, "")
	return slices.Sorted(strings.Lines(anyUUID.ReplaceAllString(out, "")))
}

var anyUUID = regexp.MustCompile(`\w{8}(-\w{4}){3}-\w{12}`)

func TestRecoveryResumesAfterEveryTransaction(t *testing.T) {
	testflag.FullOnly(t)
	f := startFixture(t, sandbox.Options{})
	f.nbctl(addUnmanagedKeys + " -- lsp-add v/web guest -- lsp-set-dhcpv4-options guest " + dhcpRow + " -- qos-add v/web from-lport 1 ip dscp=1" +
		" -- lr-nat-add v snat 192.0.2.1 10.0.1.0/24 -- lr-route-add v 0.0.0.0/0 10.0.1.9 -- lb-add lb 10.0.9.1:80 10.0.1.2:80")
	f.nbctl("acl-add v/web to-lport 7 sctp drop -- ls-lb-add v/db lb")
	southbound, entries := f.readSouthbound(), f.dump(store.Table)
	readOVN := func() []string {
		return slices.Sorted(strings.Lines(anyUUID.ReplaceAllString(strings.Join(f.dumpOVN(), "\n")+"\n", "UUID")))
	}
	rows := readOVN()
	f.restoreWithNorthd()

	crash, runs := errors.New("crash"), 0
	for err := crash; err != nil; runs++ {
		f.ErrorIs(err, crash)
		f.Contains(f.findings(), "drift --repair")
		f.ErrorIs(f.apply(document("Attachment v/new", "tier: web")), store.ErrRestored)
		committed := false
		err = f.beforeEachCommit(func(t txn.Transaction) error {
			if committed {
				return crash
			}
			committed = true
			f.Zero(plan.CountDatapaths(t, txn.Insert) * plan.CountDatapaths(t, txn.Delete))
			f.Equal(f.nbctl("get NB_Global . nb_cfg"), f.nbctl("get NB_Global . sb_cfg"))
			names := map[string]bool{}
			for _, row := range t.Rows {
				f.False(row.Table == nbdb.PortGroupTable && names[row.Name], "%s is deleted and inserted", row.Name)
				names[row.Name] = true
			}
			return nil
		}).tryRepair()
		current := f.readSouthbound()
		for _, line := range southbound {
			_, found := slices.BinarySearch(current, line)
			f.False(!found && strings.Contains(line, "table="), "step %d lost the flow %s", runs, line)
		}
	}
	f.Greater(runs, 10)
	f.Empty(f.findings())
	f.Equal(southbound, f.readSouthbound())
	f.Equal(entries, f.dump(store.Table))
	f.Equal(rows, readOVN())
	f.NoError(f.apply(document("Attachment v/new", "tier: web")))
}

func TestConcurrentRecoveriesSucceed(t *testing.T) {
	testflag.FullOnly(t)
	f := startFixture(t, sandbox.Options{})
	southbound, rows := f.readSouthbound(), f.dumpAll()
	f.restoreWithNorthd()
	results := make(chan error, 3)
	for range cap(results) {
		go func() { results <- f.tryRepair() }()
	}
	f.NoError(errors.Join(<-results, <-results, <-results))
	f.Equal(southbound, f.readSouthbound())
	f.Equal(rows, f.dumpAll())
}

func TestRecoveryWaitsForNorthd(t *testing.T) {
	testflag.FullOnly(t)
	f := startFixture(t, sandbox.Options{})
	f.nbctl("--wait=sb sync")
	f.NoError(f.sandbox.Stop(f.ctx, "northd"))
	f.restore()
	before := f.dumpAll()
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	_, err := engine.New(cancelAtWait{f.NB, cancel}, f.Owner, "test").Drift(ctx, "", true, api.WaitNone)
	f.ErrorContains(err, "check that ovn-northd is running")
	f.Equal(before, f.dumpAll())
	f.NoError(f.sandbox.Start(f.ctx))
	f.True(f.repair())
}

type cancelAtWait struct {
	nbdb.Database
	cancel func()
}

func (c cancelAtWait) WaitCfg(ctx context.Context, column string, target int) error {
	c.cancel()
	return c.Database.WaitCfg(ctx, column, target)
}

func TestRecoveryLimitsTransactionsAndDatapaths(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t)
	text := document("Tier other/big", "cidrs: [10.0.16.0/20]")
	padding := "annotations: {padding: " + strings.Repeat("x", 8000) + "}"
	for i := range 120 {
		text += strings.Replace(document(fmt.Sprint("Attachment other/a", i), "tier: big"), "name:", padding+", name:", 1)
	}
	f.NoError(f.apply(text))
	f.nbctl("set NB_Global . options:max_tunid=8")
	before := f.dumpAll()
	f.restore()
	f.True(f.beforeEachCommit(func(t txn.Transaction) error {
		used, limit, err := f.Capacity(f.ctx)
		f.LessOrEqual(used, limit)
		f.Less(len(fmt.Sprint(t.Rows)), 700_000)
		if t.Rows[0].Table == store.Table {
			f.ErrorIs(f.apply(document("VPCOffering new", "")), store.ErrRestored)
		}
		return err
	}).repair())
	f.Equal(before, f.dumpAll())
}

type eventCounter struct{ atomic.Int64 }

func (*eventCounter) Reset([]api.Object)          {}
func (*eventCounter) Lost(error)                  {}
func (c *eventCounter) Change(events []api.Event) { c.Add(int64(len(events))) }

func TestCachedEngineSurvivesRestore(t *testing.T) {
	f := newFixture(t)
	f.NoError(f.apply(document("Tier v/new", "cidrs: [10.0.3.0/24]")))
	f.nbctl("set Logical_Switch_Port v/w up=true")
	f.Cache = &store.Cache{}
	events, done := &eventCounter{}, make(chan error)
	go func() { done <- f.Watch(f.ctx, events) }()
	t.Cleanup(func() { <-done })
	f.Eventually(func() bool { return f.Cache.Ready(f.ctx) }, testflag.Scale(time.Minute), time.Millisecond)
	attachment := f.get("Attachment v/w")

	f.restore()
	f.Equal(attachment, f.get("Attachment v/w"))
	_, err := f.History(f.ctx, "v")
	f.ErrorIs(err, store.ErrRestored)
	f.True(f.repair())
	f.Equal(attachment, f.get("Attachment v/w"))
	f.True(f.Cache.Ready(f.ctx))
	f.Zero(events.Load())
	_, err = f.Rollback(f.ctx, "v", api.RollbackOptions{}, api.WaitNone)
	f.NoError(err)
	f.NotContains(f.nbctl("ls-list"), "v/new")
}

func TestRecoveryIsRejectedBeforeItWrites(t *testing.T) {
	f := newFixture(t)
	f.nbctl("lsp-add v/web guest -- pg-set-ports ovnvpc.v.l guest -- pg-add theirs v/d -- create Logical_Switch name=copy " + tierLabels)
	f.restore()
	before := f.dumpAll()
	report, err := f.Drift(f.ctx, "v", false, api.WaitNone)
	f.NoError(err)
	f.Len(report.Findings, 1)
	_, err = f.Drift(f.ctx, "v", true, api.WaitNone)
	f.ErrorContains(err, "drift --repair without --vpc")
	for _, problem := range []string{`"copy".*clear the external_ids`, `"ovnvpc.v.l".*guest: remove`, `"theirs".*v/d: remove`} {
		f.Regexp(problem, f.tryRepair())
	}
	f.Equal(before, f.dumpAll())
	f.nbctl("clear Logical_Switch copy external_ids -- clear Port_Group ovnvpc.v.l ports -- clear Port_Group theirs ports")
	f.True(f.repair())
}

func TestRecoveryHandlesDriftInTheBackup(t *testing.T) {
	f := newFixture(t)
	good := f.dumpOVN()
	f.nbctl("ls-del v/db -- destroy Copp " + recordRow("Attachment v/w"))
	f.restore()
	f.False(f.repair())
	f.Regexp("^unreadable Attachment v/w: .*\n$", f.findings())
	f.Equal(good, f.dumpOVN())
}

func TestRepairMovesSingleRecord(t *testing.T) {
	for _, id := range []string{"VPC v", "Tier v/web", "Attachment v/w"} {
		t.Run(id, func(t *testing.T) {
			f := newFixture(t)
			object, row := f.get(id), f.nbctl("get Copp "+recordRow(id)+" _uuid")
			_, err := f.sandbox.NBCtl(f.ctx, "destroy", "Copp", row, "--", "create", "Copp",
				"name="+f.nbctl("get Copp "+row+" name"), "external_ids="+f.nbctl("get Copp "+row+" external_ids"))
			f.NoError(err)
			f.Equal(object, f.get(id))
			f.Contains(f.findings(), "drift --repair")
			f.ErrorIs(f.cascade(id), store.ErrRestored)
			f.NoError(f.apply(document("Attachment other/new", "tier: web")))
			f.True(f.repair())
			f.NoError(f.cascade(id))
		})
	}
}
