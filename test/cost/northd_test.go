package cost

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// recomputes counts the full recomputes of the two expensive nodes of ovn-northd's engine.
type recomputes struct{ northd, lflow int }

// countRecomputes measures a change that waits for the southbound database.
func countRecomputes(t *testing.T, f *Fixture, change func()) recomputes {
	control := Dial(t, filepath.Join(f.Sandbox.Dir(), "northd.ctl"))
	control.Send(control.Encode("inc-engine/clear-stats"))
	change()
	f.Raw.PrepareSync()() // ovn-northd also reacts to its own writes
	var stats string
	require.NoError(t, json.Unmarshal(control.Send(control.Encode("inc-engine/show-stats")), &stats))
	count := func(node string) int {
		found := regexp.MustCompile(`Node: ` + node + `\s+- recompute:\s+(\d+)`).FindStringSubmatch(stats)
		require.NotNil(t, found, stats)
		n, err := strconv.Atoi(found[1])
		require.NoError(t, err)
		return n
	}
	return recomputes{count("northd"), count("lflow")}
}

// change is a call to the server, and the raw operations with the same effect.
type change struct {
	name    string
	call    func() (any, error)
	minimum []any
}

// listChanges returns a sequence that can be repeated with another n.
func listChanges(t *testing.T, f *Fixture, s Server, n int) []change {
	ctx, wait := t.Context(), client.WriteOptions{Wait: api.WaitSB}
	acl, rawRule := model.ID{Kind: model.KindACL, VPC: VPC, Name: "acl-0"}, rawUUID(nbdb.ACLTable, n)
	rule := func(port uint16) model.Rule {
		return model.Rule{Number: 100, Action: model.Allow, Direction: model.Ingress, Protocol: model.ProtoTCP, Ports: []model.PortRange{{First: port, Last: port}}}
	}
	changes := []change{
		{"attach", func() (any, error) { return nil, s.Attach(n, api.WaitSB) }, BuildAttach(n)},
		{"detach", func() (any, error) { return s.DeleteOne(ctx, AttachmentID(n), wait) },
			[]any{mutateSwitch("ports", "delete", encodeUUID(rawUUID(nbdb.LogicalSwitchPortTable, n)))}},
		{"add a rule", func() (any, error) { return s.AddRule(ctx, acl, rule(80), api.WaitSB) },
			[]any{Insert(nbdb.ACLTable, rawRule, Object{"priority": 1000, "direction": "to-lport", "match": "tcp.dst == 80", "action": "allow-related"}),
				mutateSwitch("acls", "insert", encodeUUID(rawRule))}},
		{"change a rule", func() (any, error) { return s.PutRule(ctx, acl, rule(81), api.WaitSB) },
			[]any{Object{"op": "update", "table": nbdb.ACLTable, "where": []any{matchUUID(rawRule)}, "row": Object{"match": "tcp.dst == 81"}}}},
		{"delete a rule", func() (any, error) { return s.DeleteRule(ctx, acl, 100, api.WaitSB) },
			[]any{mutateSwitch("acls", "delete", encodeUUID(rawRule))}},
		{"replace the ACL", func() (any, error) {
			return s.Tiers().Patch(ctx, VPC, Tier, map[string]any{"spec": map[string]any{"acl": "acl-1"}}, client.WriteOptions{Wait: api.WaitSB})
		}, f.Raw.BuildReplaceACL("acl-0", "acl-1")},
		{"restore the ACL", func() (any, error) {
			return s.Tiers().Patch(ctx, VPC, Tier, map[string]any{"spec": map[string]any{"acl": "acl-0"}}, client.WriteOptions{Wait: api.WaitSB})
		}, f.Raw.BuildReplaceACL("acl-1", "acl-0")},
	}
	// A label needs no functional row. On 23.03, incrementing nb_cfg costs the same
	// single recompute as updating a record.
	patch := Object{"metadata": Object{"labels": Object{"round": fmt.Sprint(n)}}}
	for _, id := range []model.ID{model.VPCID(VPC), acl, {Kind: model.KindTier, VPC: VPC, Name: Tier}, {Kind: model.KindAttachment, VPC: VPC, Name: "vm-0"}} {
		changes = append(changes, change{"label " + id.String(), func() (any, error) { return s.Patch(ctx, id, patch, wait) }, nil})
	}
	return changes
}

func testRecomputes(t *testing.T, path string) {
	f := NewFixture(t, path, sandbox.Options{})
	created := countRecomputes(t, f, func() { f.Apply(Network{VPCs: 1, Tiers: 2, Attachments: 4, Rules: 3}.YAML()) })
	require.Positive(t, min(created.northd, created.lflow), "the counters do not work")
	server := f.Serve()

	// Depending on timing, ovn-northd sometimes recomputes once more, so the lowest
	// counts are compared. Extra rounds cannot hide a recompute that ovn-vpc causes.
	const minRounds, maxRounds = 5, 50
	actual, minimum := map[string]recomputes{}, map[string]recomputes{}
	measure := func(lowest map[string]recomputes, name string, change func()) {
		r := countRecomputes(t, f, change)
		if old, ok := lowest[name]; ok {
			r = recomputes{min(r.northd, old.northd), min(r.lflow, old.lflow)}
		}
		lowest[name] = r
	}
	for n := 0; n < minRounds || n < maxRounds && listExcess(t, actual, minimum) != nil; n++ {
		changes := listChanges(t, f, server, n)
		for _, c := range changes {
			measure(minimum, c.name, f.Raw.PrepareSync(c.minimum...))
		}
		for _, c := range changes {
			measure(actual, c.name, func() {
				_, err := c.call()
				require.NoError(t, err, c.name)
			})
		}
	}
	t.Log(actual)
	require.Empty(t, listExcess(t, actual, minimum))
}

func listExcess(t *testing.T, actual, minimum map[string]recomputes) (excess []string) {
	release := labtest.Version(t)
	for name, r := range actual {
		m := minimum[name]
		if strings.HasSuffix(name, " a rule") && release >= "25.03" && release < "26.03" {
			m.northd++ // ovn-vpc forces a recompute, but the flows must not be built more often
		}
		if r.northd > m.northd || r.lflow > m.lflow {
			excess = append(excess, fmt.Sprintf("%s: %+v, minimum %+v", name, r, m))
		}
	}
	return excess
}
