package nbdb

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-kubernetes/libovsdb/cache"
	"github.com/ovn-kubernetes/libovsdb/client"
	"github.com/ovn-kubernetes/libovsdb/model"
	"github.com/ovn-kubernetes/libovsdb/ovsdb"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// The tests in this file reproduce the failures of libovsdb's client that justify
// the session type. If one fails after an upgrade, revisit docs/design/libovsdb.md.

const (
	// childEnv passes tempRoot to a child process.
	childEnv         = "NBDB_TEST_CHILD"
	stockEventBuffer = 65536
)

// runInChild runs body in a new process, because the stock client panics and
// leaks goroutines. It requires the output to match a pattern.
func runInChild(t *testing.T, pattern string, body func()) {
	if os.Getenv(childEnv) != "" {
		body()
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=12m")
	cmd.Env = append(os.Environ(), childEnv+"="+tempRoot, "GOMAXPROCS=16")
	out, _ := cmd.CombinedOutput()
	require.Regexp(t, pattern, string(out))
}

func connectStockClient(t *testing.T, options ...client.Option) client.Client {
	tables, err := model.NewClientDBModel(Northbound, map[string]model.Model{CoppTable: &Copp{}})
	require.NoError(t, err)
	c, err := client.NewOVSDBClient(tables, options...)
	require.NoError(t, err)
	require.NoError(t, c.Connect(testContext(t)))
	return c
}

func TestStockClientPanicsOnCloseDuringConnect(t *testing.T) {
	testflag.LongOnly(t) // It depends on winning a race.
	runInChild(t, `(?s)panic: (runtime error|sync|close).*libovsdb`, func() {
		remote := startStub(t, closeAfterHandshake)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // a busy machine makes few attempts
		defer cancel()
		tables, err := model.NewClientDBModel(Northbound, nil)
		require.NoError(t, err)
		var wg sync.WaitGroup
		for range 16 {
			wg.Go(func() {
				for ctx.Err() == nil {
					if c, err := client.NewOVSDBClient(tables, client.WithEndpoint(remote)); err == nil {
						_ = c.Connect(ctx)
					}
				}
			})
		}
		wg.Wait()
	})
}

func TestStockClientHangsOnDeposedLeader(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	runInChild(t, "reproduced", func() {
		servers := startCluster(t)
		leader := waitForLeader(t, servers)
		stock := connectStockClient(t, client.WithEndpoint(leader.remote()), client.WithLeaderOnly(true))
		session := dial(t, Options{Remotes: twice(leader.remote())}).lastSession()
		ctx, cancel := context.WithCancel(testContext(t))
		defer cancel()
		context.AfterFunc(session.ctx, func() { time.AfterFunc(2*time.Second, cancel) })
		signalOthers(servers, leader, syscall.SIGSTOP)
		_, err := stock.Transact(ctx, ovsdb.Operation{Op: ovsdb.OperationInsert, Table: CoppTable, Row: ovsdb.Row{"name": "a"}})
		require.ErrorIs(t, err, context.Canceled)
		fmt.Println("reproduced")
	})
}

func TestStockClientDropsEvents(t *testing.T) {
	testflag.LongOnly(t)
	runInChild(t, "reproduced", func() {
		s := startServer(t, installedSchema())
		c, stock := s.dial(), connectStockClient(t, client.WithEndpoint(s.remote()))
		commit(t, c, insertAll(manyRecords(stockEventBuffer+10)))
		var added atomic.Int64
		loaded, deleted := make(chan struct{}), make(chan struct{})
		stock.Cache().AddEventHandler(&cache.EventHandlerFuncs{
			AddFunc:    func(string, model.Model) { <-loaded; added.Add(1) },
			DeleteFunc: func(string, model.Model) { close(deleted) },
		})
		_, err := stock.MonitorAll(testContext(t))
		require.NoError(t, err)
		close(loaded)
		require.Eventually(t, func() bool { return added.Load() > 1 }, time.Minute, time.Millisecond)
		commit(t, c, Diff(manyRecords(1), Fragment{}, nil))
		<-deleted // All earlier events have been handled.
		require.Less(t, int(added.Load()), stockEventBuffer+10)
		fmt.Println("reproduced")
	})
}
