package drift_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// withCache returns a fixture that reads through a cache, as a server does.
func (f *fixture) withCache() *fixture {
	other := *f
	other.Engine = f.With(f.Options)
	other.Cache = &store.Cache{}
	ctx, cancel := context.WithCancel(f.ctx)
	done := make(chan struct{})
	s := store.Store{DB: f.NB, Owner: f.Owner, Cache: other.Cache}
	go func() {
		defer close(done)
		_ = s.Watch(ctx, func(_, _ *store.Snapshot, _ []model.ID) {}) // it always ends with an error
	}()
	f.t.Cleanup(func() {
		cancel()
		<-done
	})
	f.Eventually(func() bool { return other.Cache.Ready(ctx) }, testflag.Scale(time.Minute), 10*time.Millisecond)
	return &other
}

// runDirectAndCached runs a test on the fixture of newExternalFixture, without and with a cache.
// In the test, direct has no cache in either case.
func runDirectAndCached(t *testing.T, test func(f, direct *fixture)) {
	t.Parallel()
	t.Run("direct", func(t *testing.T) {
		f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
		test(f, f)
	})
	t.Run("cached", func(t *testing.T) {
		f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
		test(f.withCache(), f)
	})
}

// checkInEachWay returns the findings of a VPC from drift --vpc and from a server's pass, and those that an analysis sees.
func (f *fixture) checkInEachWay(vpc string) (command, pass, analysis string) {
	report, err := f.Drift(f.ctx, vpc, false, api.WaitNone)
	f.NoError(err)
	batches, err := f.ListDriftBatches(f.ctx)
	f.NoError(err)
	results, err := f.CheckDriftBatch(f.ctx, batches[0])
	f.NoError(err)
	return formatFindings(report.Findings), formatFindings(results[vpc].Found), f.trafficDrift(vpc, vpc, model.SharedScope)
}

// trafficDrift returns the findings in one scope of an analysis that covers some scopes.
func (f *fixture) trafficDrift(scope string, scopes ...string) string {
	found, err := f.TrafficDrift(f.ctx, scopes)
	f.NoError(err)
	return formatFindings(found[scope])
}

// addACL returns a command that adds an ACL row with some labels to a switch.
func addACL(sw, labels string) string {
	return "--id=@acl create ACL direction=to-lport priority=7 match=ip action=allow " + labels + " -- add Logical_Switch " + sw + " acls @acl"
}

const networkLabels = `external_ids={"ovn-vpc:owner"=default,"ovn-vpc:vpc"="","ovn-vpc:resource"="ExternalNetwork\u0020net"}`

func TestCheckOfOneVPCFindsItsSurplusRows(t *testing.T) {
	const orphan = "orphan Tier v/web: the row belongs to no spec"
	runDirectAndCached(t, func(f, _ *fixture) {
		good := f.dumpOVN()
		for _, c := range []struct {
			damage         string
			affectsTraffic bool
			undo           string // if another VPC or tool refers to the row, which blocks the repair
		}{
			{damage: addACL("v/web", tierLabels), affectsTraffic: true},
			{damage: addACL("v/web", tierLabels) + " -- clear Logical_Switch v/web external_ids", affectsTraffic: true},
			{damage: addACL("external.net", tierLabels), affectsTraffic: true},
			{damage: "create Logical_Router name=surplus " + tierLabels, affectsTraffic: true},
			{damage: "create DHCP_Options " + tierLabels},
			{damage: "ls-add theirs -- " + addACL("theirs", tierLabels), undo: "ls-del theirs"},
			{damage: addACL("other/web", tierLabels), undo: "acl-del other/web to-lport 7 ip"},
		} {
			f.nbctl(c.damage)
			command, pass, analysis := f.checkInEachWay("v")
			f.Contains(command, orphan, c.damage)
			f.Equal(command, pass, c.damage)
			f.Equal(c.affectsTraffic, strings.Contains(analysis, orphan), c.damage)

			_, err := f.Drift(f.ctx, "v", true, api.WaitNone)
			if c.undo != "" {
				f.ErrorContains(err, "refers to it", c.damage)
				f.nbctl(c.undo)
			} else {
				f.NoError(err, c.damage)
			}
			f.Equal(good, f.dumpOVN(), c.damage)
		}
	})
}

// A VPC that is written during its check is read by its label.
func TestCheckOfBusyVPCFindsRowsWithoutItsLabel(t *testing.T) {
	runDirectAndCached(t, func(f, writer *fixture) {
		f.nbctl("create DHCP_Options " + strings.Replace(tierLabels, `"ovn-vpc:vpc"=v,`, "", 1))
		batches, err := f.ListDriftBatches(f.ctx)
		f.NoError(err)
		var writes int
		busy := f.beforeEachRead(func() {
			writes++
			f.NoError(writer.apply(document(fmt.Sprint("Attachment v/new", writes), "tier: db")))
		})
		results, err := busy.CheckDriftBatch(f.ctx, batches[0])
		f.NoError(err)
		f.Contains(formatFindings(results["v"].Found), "orphan Tier v/web: the row belongs to no spec")
	})
}

func TestCheckOfOneVPCFindsItsSurplusClaims(t *testing.T) {
	runDirectAndCached(t, func(f, _ *fixture) {
		for _, repair := range []func(){
			func() { f.reconcileScopes() },
			func() {
				_, err := f.Drift(f.ctx, "v", true, api.WaitNone)
				f.NoError(err)
			},
		} {
			f.NoError(f.apply(document("Attachment v/gone", "tier: web")))
			claims := strings.Fields(f.nbctl(`--bare --columns=_uuid find Copp external_ids:holder="Attachment\u0020v/gone"`))
			f.nbctl("lsp-del v/gone -- destroy Copp " + recordRow("Attachment v/gone"))
			command, pass, _ := f.checkInEachWay("v")
			f.Contains(command, "unreadable Attachment v/gone", "only its claims remain")
			f.Equal(command, pass)

			for _, claim := range claims {
				f.nbctl("set Copp " + claim + ` external_ids:holder="Attachment\u0020v/d"`)
			}
			command, pass, _ = f.checkInEachWay("v")
			f.Equal(strings.Repeat("orphan Attachment v/d: the claim belongs to no spec\n", len(claims)), command)
			f.Equal(command, pass)
			repair()
			f.Empty(f.findings())
		}
	})
}

func TestCheckOfOneVPCEqualsThatOfAll(t *testing.T) {
	testflag.FullOnly(t)
	runDirectAndCached(t, func(f, _ *fixture) {
		for _, damage := range []string{
			"clear ACL " + ruleRow + " external_ids",
			"clear Logical_Router v external_ids",
			"remove Logical_Switch v/web ports " + portRow + " -- add Logical_Switch v/db ports " + portRow,
			"lsp-del <gateway/v/g/switch-port>",
			"lsp-add v/db guest -- set Logical_Switch_Port guest addresses=10.0.2.1",
			"create Address_Set name=ovnvpc.v.l_ip4",
			"set Copp " + recordRow("FloatingIP v/f") + ` external_ids:ovn-vpc\:class=other`,
			"clear Copp " + recordRow("Attachment v/d") + " external_ids",
			"destroy Copp " + recordRow("Tier v/db"),
			"destroy Copp " + recordRow("VPC v"),
		} {
			before := f.findings()
			f.nbctl(damage)
			all := f.findings()
			f.NotEqual(before, all, damage)
			command, pass, _ := f.checkInEachWay("v")
			f.ElementsMatch(strings.Split(all, "\n"), strings.Split(command, "\n"), damage)
			f.Equal(command, pass, damage)
		}
	})
}

func TestCheckOfOneVPCFindsARestoredDatabase(t *testing.T) {
	runDirectAndCached(t, func(f, _ *fixture) {
		f.restore()
		report, err := f.Drift(f.ctx, "v", false, api.WaitNone)
		f.NoError(err)
		f.Contains(formatFindings(report.Findings), "restored")
		f.Contains(f.trafficDrift("v", "v"), "restored")
	})
}

func TestAnalysisFindsForeignRowsOnItsPath(t *testing.T) {
	runDirectAndCached(t, func(f, _ *fixture) {
		for _, c := range []struct{ damage, scope, problem, undo string }{
			{addACL("external.net", ""), model.SharedScope, "refers to the unmanaged ACL", "acl-del external.net to-lport 7 ip"},
			{addACL("external.net", networkLabels), model.SharedScope, "belongs to no spec", "acl-del external.net to-lport 7 ip"},
			{addACL("external.net", tierLabels), "v", "belongs to no spec", "acl-del external.net to-lport 7 ip"},
			{"pg-add theirs v/w -- acl-add theirs to-lport 7 ip allow", "v", `unmanaged Port_Group "theirs"`, "pg-del theirs"},
			{"pg-set-ports ovnvpc.other.default_deny v/w", "v", "a port group of another VPC", "clear Port_Group ovnvpc.other.default_deny ports"},
		} {
			f.Empty(f.trafficDrift(c.scope, "v", model.SharedScope))
			f.nbctl(c.damage)
			f.Contains(f.trafficDrift(c.scope, "v", model.SharedScope), c.problem, c.damage)
			f.Contains(f.trafficDrift(c.scope, "v", "other", model.SharedScope), c.problem, c.damage)
			f.nbctl(c.undo)
		}
	})
}

func TestChecksReadNoRowOfANeighbor(t *testing.T) {
	runDirectAndCached(t, func(f, _ *fixture) {
		reads := readRecorder{f.NB, map[string]bool{}}
		f.NB = reads
		f.Empty(f.trafficDrift("v", "v", model.SharedScope))
		_, err := f.Drift(f.ctx, "v", false, api.WaitNone)
		f.NoError(err)
		f.Contains(reads.vpcs, "v")
		f.NotContains(reads.vpcs, "other")
	})
}

func TestAnalysisFindsAnUnmanagedACLAmongManyGateways(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	var text strings.Builder
	for i := range 12 {
		vpc := fmt.Sprint("neighbor-", i)
		text.WriteString(document("VPC "+vpc, "cidrs: [10.0.0.0/16]") + document("Gateway "+vpc+"/g", "network: net"))
	}
	f.NoError(f.apply(text.String()))
	f.Greater(len(strings.Fields(f.nbctl("get Logical_Switch external.net acls"))), 64, "the check must scan the table")
	f.nbctl("ls-add theirs -- " + addACL("theirs", ""))
	f.Empty(f.trafficDrift(model.SharedScope, "v", model.SharedScope))
	f.nbctl(addACL("external.net", ""))
	f.Contains(f.trafficDrift(model.SharedScope, "v", model.SharedScope), "refers to the unmanaged ACL")
}
