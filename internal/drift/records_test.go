package drift_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// recordDamage has commands that make a record unreadable.
var recordDamage = map[string]string{
	"lost":      "destroy Copp %s",
	"corrupt":   "set Copp %s external_ids:spec=nonsense",
	"unlabeled": "clear Copp %s external_ids",
}

func TestUnreadableRecordIsReportedAndRecoverable(t *testing.T) {
	for _, id := range []string{"VPCOffering gold", "VPC v", "Tier v/web", "ACL v/l", "Attachment v/w", "Expectation v/e"} {
		for name, command := range recordDamage {
			t.Run(name+" "+id, func(t *testing.T) {
				f := newFixture(t)
				good := f.dumpOVN()
				damageAndFix := func(fix func() error) {
					f.nbctl(fmt.Sprintf(command, recordRow(id)))
					f.False(f.repair())
					f.Equal(good, f.dumpOVN())
					if name == "lost" {
						f.Regexp("unreadable "+id+": .*missing.*apply", f.findings())
					} else {
						f.Regexp("unreadable "+id+": .*--overwrite-corrupt", f.findings())
						f.ErrorContains(fix(), "--overwrite-corrupt")
						f.OverwriteCorrupt = true
					}
					f.NoError(fix())
					f.OverwriteCorrupt = false
					f.Empty(f.findings())
				}
				damageAndFix(func() error { return f.apply(document(id, resources[id])) })
				f.Equal(good, f.dumpOVN())
				damageAndFix(func() error { return f.cascade(id) })
				f.NotContains(fmt.Sprint(f.dumpOVN()), "resource:"+id+" ")
			})
		}
	}
}

func TestAttachmentWithUnreadableRecordKeepsItsAddress(t *testing.T) {
	for name, command := range recordDamage {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.nbctl(fmt.Sprintf(command, recordRow("Attachment v/w")) + " -- lsp-del v/d")
			f.False(f.repair())
			f.NotContains(f.findings(), "v/d")
			f.ErrorContains(f.apply(document("Attachment v/new", "tier: web, addresses: [10.0.1.2]")), "v/w")
			f.NoError(f.apply(document("Tier v/web", resources["Tier v/web"]+", reserved: [10.0.1.3-10.0.1.254]")))
			f.ErrorContains(f.apply(document("Attachment v/new", "tier: web")), "add a prefix")
			f.Regexp(`10.0.1.2$`, f.nbctl("lsp-get-addresses v/w"))
			f.ErrorContains(f.cascade("Tier v/web"), "v/w")
			f.OverwriteCorrupt = name != "lost"
			f.NoError(f.cascade("VPC v"))
			f.NotContains(fmt.Sprint(f.dumpAll()), "v/w")
		})
	}
}

func TestAdoptedAttachmentKeepsItsAddress(t *testing.T) {
	f := newFixture(t)
	f.NoError(f.apply(document("Attachment v/x", "tier: web, addresses: [10.0.1.77]")))
	good := f.dumpOVN()
	f.nbctl("destroy Copp " + recordRow("Attachment v/x"))
	f.NoError(f.apply(document("Attachment v/x", "tier: web")))
	f.Equal(good, f.dumpOVN())
}

func TestCorruptRecordBlocksOnlyTheStructureOfItsVPC(t *testing.T) {
	f := newFixture(t)
	long := strings.Repeat("x", 50_000)
	for _, spec := range []string{`{}`, `{"spec":{}}`, `{"spec":{"cidrs":["` + long + `"]}}`, `{"spec":{"` + long + `":1}}`,
		`{"metadata":{"name":"` + long + `","vpc":"v"},"spec":{}}`} {
		f.nbctl(fmt.Sprintf("set Copp %s external_ids:spec=%q", recordRow("Tier v/db"), spec))
		_, getErr := f.Get(f.ctx, api.Filter{Kind: model.KindTier, VPC: "v", Name: "db"})
		for _, err := range []error{getErr, f.apply(document("Tier v/new", "cidrs: [10.0.2.0/24]")), f.apply(document("Attachment v/new", "tier: db")), f.cascade("VPC v")} {
			f.ErrorAs(err, new(*api.CorruptError))
			f.Less(len(err.Error()), 2000)
		}
		f.Less(len(f.findings()), 2000)
	}
	f.NoError(f.apply(document("Attachment v/new", "tier: web") + document("Tier other/new", "cidrs: [10.0.2.0/24]")))
}

func TestRepairRestoresClaims(t *testing.T) {
	f := newFixture(t)
	readClaims := func() []string {
		return slices.DeleteFunc(f.dump(store.Table), func(line string) bool { return !strings.Contains(line, "/claim/") })
	}
	good := readClaims()
	claims := f.nbctl(`--bare --columns=_uuid find Copp external_ids:holder="Attachment\u0020v/w"`)
	first := strings.Fields(claims)[0]
	for _, c := range [][2]string{
		{"destroy Copp " + claims, "missing Attachment v/w: the claim is missing"},
		{"clear Copp " + first + " external_ids", "missing Attachment v/w: the claim is missing"},
		{"set Copp " + first + ` external_ids:holder="Attachment\u0020v/d"`, "orphan Attachment v/d: the claim belongs to no spec"},
	} {
		f.nbctl(c[0])
		f.Contains(f.findings(), c[1])
		f.ErrorContains(f.apply(document("Attachment v/new", "tier: web, addresses: [10.0.1.2]")), "v/w")
		f.True(f.repair(), c[0])
		f.Equal(good, readClaims())
	}

	f.NoError(f.apply(document("Attachment v/gone", "tier: web")))
	surplus := strings.Fields(f.nbctl(`--bare --columns=_uuid find Copp external_ids:holder="Attachment\u0020v/gone"`))[0]
	f.nbctl("lsp-del v/gone -- destroy Copp " + recordRow("Attachment v/gone") + " -- set Copp " + surplus + ` external_ids:holder="Attachment\u0020v/d"`)
	f.False(f.repair())
	f.Regexp("^unreadable Attachment v/gone: .*delete it.*\n$", f.findings())
	f.NoError(f.cascade("Attachment v/gone"))
	f.Equal(good, readClaims())
}

func TestLostRecordBlocksWhatDependsOnIt(t *testing.T) {
	for _, id := range []string{"Tier v/db", "Expectation v/e"} {
		t.Run(id, func(t *testing.T) {
			f := newFixture(t)
			f.nbctl("destroy Copp " + recordRow(id))
			f.ErrorContains(f.apply(document("ACL v/l", "rules: [{protocol: tcp}]")), id+": its record is missing")
			_, err := f.Analyzer().Verify(f.ctx, nil, "v")
			f.ErrorContains(err, id)

			_, err = f.Export(f.ctx, "")
			f.ErrorContains(err, id+": its record is missing")

			f.ConfirmWithin = time.Minute
			f.ErrorContains(f.apply(document(id, resources[id])), "cannot be rolled back")
		})
	}
}

func TestUnreadableOfferingDoesNotLiftQuotas(t *testing.T) {
	f := newFixture(t)
	f.nbctl(fmt.Sprintf(recordDamage["corrupt"], recordRow("VPCOffering gold")))
	f.ErrorContains(f.apply(document("Attachment v/new", "tier: web")), "cannot check the quotas")
}

func TestOrphanedSwitchKeepsItsACL(t *testing.T) {
	f := newFixture(t)
	good := f.dumpOVN()
	f.nbctl("destroy Copp " + recordRow("Tier v/db") + " -- destroy Copp " + recordRow("ACL v/l"))
	f.ErrorContains(f.cascade("ACL v/l"), `Logical_Switch "v/db"`)
	f.Equal(good, f.dumpOVN())
}

func TestDependentIsRepairedCompletely(t *testing.T) {
	f := newFixture(t)
	f.nbctl("clear Logical_Switch v/db acls")
	f.NoError(f.apply(document("ACL v/l", "rules: [{protocol: udp}]")))
	f.Empty(f.findings())
}

func TestRollbackDoesNotPassUnreadableRecord(t *testing.T) {
	f := newFixture(t)
	f.nbctl("destroy Copp " + recordRow("Expectation v/e"))
	_, err := f.Rollback(f.ctx, "v", api.RollbackOptions{To: 1}, api.WaitNone)
	f.ErrorContains(err, "its record is missing")
	f.NoError(f.cascade("Expectation v/e"))
	_, err = f.Rollback(f.ctx, "v", api.RollbackOptions{To: 1}, api.WaitNone)
	f.ErrorContains(err, "revision 2 cannot be undone")
}
