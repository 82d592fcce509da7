package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"

	ovsclient "github.com/ovn-kubernetes/libovsdb/client"
	ovsmodel "github.com/ovn-kubernetes/libovsdb/model"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

var (
	withNorthd    = sandbox.Options{NorthdPreload: lab.Jemalloc} // as the playbook runs it
	withoutNorthd = sandbox.Options{NoNorthd: true}
)

func (s *suite) startOVN(b *testing.B, o sandbox.Options, n cost.Network) *cost.Fixture {
	f := cost.NewFixture(b, s.path, o)
	f.Apply(n.YAML())
	return f
}

// copyFunctionalRows returns operations that insert a database's rows without
// records, labels, empty columns and the excluded tables.
func copyFunctionalRows(from *cost.Conn, exclude ...string) (ops []any) {
	for _, table := range translate.Tables() {
		if slices.Contains(exclude, table) {
			continue
		}
		for _, row := range from.Select(table) {
			id := row["_uuid"].([]any)[1].(string)
			maps.DeleteFunc(row, func(column string, value any) bool {
				return slices.Contains([]string{"_uuid", "_version", "external_ids", "up"}, column) ||
					slices.Contains([]string{"", "[set []]", "[map []]"}, fmt.Sprint(value))
			})
			ops = append(ops, cost.Insert(table, id, row))
		}
	}
	return ops
}

func (s *suite) measurePropagation(b *testing.B) {
	n := cost.Network{VPCs: scale(50), Tiers: 4, Attachments: 100, Rules: 20}
	f, raw := s.startOVN(b, withNorthd, n), cost.NewFixture(b, s.path, withNorthd).Raw
	raw.PrepareSync(copyFunctionalRows(f.Raw)...)()
	server := f.Serve()
	measure := func(into *samples, db *cost.Conn, change func()) {
		into.measure(change)
		db.PrepareSync()() // Let ovn-northd finish before the next measurement.
	}
	var attach, rawAttach, replace, rawReplace samples
	for i := range scale(100) {
		measure(&attach, f.Raw, func() { require.NoError(b, server.Attach(i, api.WaitSB)) })
		measure(&rawAttach, raw, raw.PrepareSync(cost.BuildAttach(i)...))
		from, to := fmt.Sprint("acl-", i%2), fmt.Sprint("acl-", 1-i%2)
		measure(&replace, f.Raw, func() {
			_, err := server.Tiers().Patch(b.Context(), cost.VPC, cost.Tier, map[string]any{"spec": map[string]any{"acl": to}}, client.WriteOptions{Wait: api.WaitSB})
			require.NoError(b, err)
		})
		measure(&rawReplace, raw, raw.PrepareSync(raw.BuildReplaceACL(from, to)...))
	}
	suffix := fmt.Sprintf(" by REST until in the SB, %d ports", n.VPCs*n.Attachments)
	s.addMedians("attach"+suffix, attach, rawAttach)
	s.addMedians("ACL replacement"+suffix, replace, rawReplace)
}

func (s *suite) measureFloatingIP(b *testing.B) {
	n := cost.Network{VPCs: scale(50), Tiers: 4, Attachments: 100, Rules: 20}
	f, raw := s.startOVN(b, withNorthd, n), cost.NewFixture(b, s.path, withNorthd).Raw
	f.Apply(cost.FloatingIPs(50))
	raw.PrepareSync(copyFunctionalRows(f.Raw)...)()
	server := f.Serve()
	assignOps, releaseOps := cost.BuildAssign()
	var assign, rawAssign samples
	for range scale(100) {
		assign.measure(func() { server.Assign("vm-0", api.WaitSB) })
		server.Assign("", api.WaitSB)
		f.Raw.PrepareSync()() // Let ovn-northd finish before the next measurement.
		rawAssign.measure(raw.PrepareSync(assignOps...))
		raw.PrepareSync(releaseOps...)()
		raw.PrepareSync()()
	}
	s.addMedians(fmt.Sprintf("floating IP by REST until in the SB, %d ports", n.VPCs*n.Attachments), assign, rawAssign)
}

func (s *suite) measureFirstApply(b *testing.B) {
	n := cost.Network{VPCs: 1, Tiers: 20, Attachments: scale(10_000), Rules: scale(100)}
	specs := n.YAML()
	var apply, raw samples
	for range scale(3) {
		f := cost.NewFixture(b, s.path, withNorthd)
		apply.measure(func() { f.Apply(specs) })
		rows := copyFunctionalRows(f.Raw, nbdb.PortGroupTable) // Port groups only keep unused ACLs alive.
		require.NoError(b, f.Sandbox.Down(b.Context()))

		f = cost.NewFixture(b, s.path, withNorthd)
		raw.measure(f.Raw.PrepareSync(rows...))
		require.NoError(b, f.Sandbox.Down(b.Context()))
	}
	s.addTimes(fmt.Sprintf("first apply until in the SB, %d attachments, %d rules", n.Attachments, n.Tiers*n.Rules), apply, raw, 2.5)
}

func (s *suite) measureAttach(b *testing.B) {
	f := s.startOVN(b, withoutNorthd, cost.Network{VPCs: 1, Tiers: 20, Attachments: scale(10_000), Rules: 20})
	raw := cost.NewFixture(b, s.path, withoutNorthd).Raw
	raw.Send(raw.EncodeTransaction(copyFunctionalRows(f.Raw)...))
	server := f.Serve()

	var single, rawSingle samples
	for i := range scale(1000) {
		request := raw.EncodeTransaction(cost.BuildAttach(i)...)
		single.measure(func() { require.NoError(b, server.Attach(i, api.WaitNone)) })
		rawSingle.measure(func() { raw.Send(request) })
	}
	s.addMedians("attach by REST without ovn-northd, p50", single, rawSingle)

	const clients = 32
	first, count := len(single), clients*scale(100)
	var requests [][]byte
	for i := range count {
		requests = append(requests, raw.EncodeTransaction(cost.BuildAttach(first+i)...))
	}
	var all, rawAll samples
	rawAll.measure(func() {
		for _, request := range requests {
			raw.Send(request)
		}
	})
	errs := make([]error, count)
	all.measure(func() {
		var group sync.WaitGroup
		for client := range clients {
			group.Go(func() {
				for i := client; i < count; i += clients {
					errs[i] = server.Attach(first+i, api.WaitNone)
				}
			})
		}
		group.Wait()
	})
	require.NoError(b, errors.Join(errs...))
	rate, rawRate := float64(count)/all[0], float64(count)/rawAll[0]
	s.addComparison("attach by REST without ovn-northd, 32 clients",
		fmt.Sprintf("%.0f/s", rate), fmt.Sprintf("%.0f/s", rawRate), rate/rawRate)
}

func (s *suite) measureStart(b *testing.B) {
	n := cost.Network{VPCs: scale(100), Tiers: 4, Attachments: 1000, Rules: 20}
	attachments := n.VPCs * n.Attachments
	f := s.startWithModelSchema(b)
	f.Apply(n.YAML())

	var start, monitor samples
	var server cost.Server
	start.measure(func() { server = f.Serve() })
	metrics, err := server.Process.Metrics(b.Context())
	require.NoError(b, err)
	resident := metrics["process_resident_memory_bytes"]
	require.Positive(b, resident)

	c := newLibovsdbClient(b, f.Remote)
	defer c.Close()
	monitor.measure(func() {
		require.NoError(b, c.Connect(b.Context()))
		_, err := c.MonitorAll(b.Context())
		require.NoError(b, err)
	})
	require.Greater(b, c.Cache().Table(nbdb.LogicalSwitchPortTable).Len(), attachments)
	s.addTimes(fmt.Sprintf("server start, %d attachments", attachments), start, monitor, 1)
	s.addSize("server memory per attachment", resident/1e3/float64(attachments), 8, "kB")
}

// startWithModelSchema starts a northbound database with the schema of the generated models, whatever the version of OVN.
func (s *suite) startWithModelSchema(b *testing.B) *cost.Fixture {
	schema, err := os.ReadFile("../../nbdb/ovn-nb.ovsschema")
	require.NoError(b, err)

	f := cost.NewFixture(b, s.path, withoutNorthd)
	f.Raw.Send(f.Raw.Encode("convert", nbdb.Northbound, json.RawMessage(schema)))
	return cost.OpenFixture(b, s.path, f.Sandbox) // the conversion closes all connections
}

// newLibovsdbClient returns a client for the tables that a cost.Network fills.
// It needs a server with the schema of the generated models.
func newLibovsdbClient(b *testing.B, remote string) ovsclient.Client {
	models := map[string]ovsmodel.Model{}
	for _, row := range []nbdb.Row{&nbdb.LogicalRouter{}, &nbdb.LogicalRouterPort{}, &nbdb.LogicalRouterPolicy{}, &nbdb.LogicalSwitch{},
		&nbdb.LogicalSwitchPort{}, &nbdb.ACL{}, &nbdb.PortGroup{}, &nbdb.DHCPOptions{}, &nbdb.Copp{}} {
		models[row.Table()] = row
	}
	database, err := ovsmodel.NewClientDBModel(nbdb.Northbound, models)
	require.NoError(b, err)
	c, err := ovsclient.NewOVSDBClient(database, ovsclient.WithEndpoint(remote))
	require.NoError(b, err)
	return c
}
