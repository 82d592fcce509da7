package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const pollInterval = 100 * time.Millisecond

var waitTimeout = testflag.Scale(2 * time.Minute)

func listProblems(c api.DoctorCheck) (problems []string) {
	for _, f := range c.Findings {
		problems = append(problems, f.Problem)
	}
	return problems
}

func TestClusterFindings(t *testing.T) {
	member := func(cluster, server string) nbdb.Member {
		return nbdb.Member{Model: nbdb.Clustered, Joined: true, Connected: true, ClusterID: cluster, ServerID: server}
	}
	leader, second, third := member("x", "1"), member("x", "2"), member("x", "3")
	leader.Leader = true
	otherLeader := member("y", "4")
	otherLeader.Leader = true
	cutOff := third
	cutOff.Connected = false
	expiring := second
	expiring.CertificateExpiry = time.Now().AddDate(0, 0, 29)
	renewed := third
	renewed.CertificateExpiry = time.Now().AddDate(0, 0, 31)
	var (
		down       = nbdb.Member{Err: errors.New("connection refused")}
		joining    = nbdb.Member{Model: nbdb.Clustered, ServerID: "5"}
		standalone = nbdb.Member{Model: nbdb.Standalone, Joined: true, Connected: true, Leader: true}
		relay      = nbdb.Member{Model: nbdb.Relay, Joined: true, Connected: true}
		lostRelay  = nbdb.Member{Model: nbdb.Relay}
	)
	type members = []nbdb.Member
	tests := map[string]struct {
		db       func() *database
		members  members // at the addresses a, b and c
		status   api.CheckStatus
		problems []string // a part of each
	}{
		"standalone":       {newNorthbound, members{standalone}, api.CheckOK, nil},
		"cluster":          {newNorthbound, members{second, leader, third}, api.CheckOK, nil},
		"relay":            {newSouthbound, members{relay}, api.CheckOK, nil},
		"relays":           {newSouthbound, members{relay, relay}, api.CheckOK, nil},
		"relay and member": {newSouthbound, members{relay, second}, api.CheckOK, nil},
		"only one is down": {newNorthbound, members{down}, api.CheckSkipped, nil},
		"only the leader":  {newNorthbound, members{leader}, api.CheckWarning, []string{"--nb names only 1 of the members"}},
		"only a follower":  {newSouthbound, members{second}, api.CheckWarning, []string{"--sb names only 1 of the members"}},
		"two members":      {newNorthbound, members{leader, second}, api.CheckWarning, []string{"only 2 of the members"}},
		"northbound relay": {newNorthbound, members{relay}, api.CheckWarning, []string{"a (--nb) is a relay"}},
		"lost relay":       {newSouthbound, members{relay, lostRelay}, api.CheckFailed, []string{"b (--sb) is a relay that is not connected"}},
		"cut off":          {newNorthbound, members{leader, second, cutOff}, api.CheckFailed, []string{"c (--nb) is cut off"}},
		"certificate":      {newNorthbound, members{leader, expiring, renewed}, api.CheckWarning, []string{"certificate of b (--nb) expires on"}},
		"only one joining": {newNorthbound, members{joining}, api.CheckFailed, []string{"a (--nb) has not joined"}},
		"same member":      {newNorthbound, members{leader, second, leader}, api.CheckFailed, []string{"a and c (--nb) are the same member"}},
		"two clusters":     {newNorthbound, members{leader, otherLeader, third}, api.CheckFailed, []string{"2 different clusters: [[a c] [b]]"}},
		"leader not named": {newNorthbound, members{second, third, member("x", "4")}, api.CheckFailed, []string{"no address of --nb is the leader"}},
		"all down":         {newNorthbound, members{down, down}, api.CheckFailed, []string{"a (--nb) does not answer", "b (--nb) does not answer"}},
		"never joined": {newNorthbound, members{leader, down, joining}, api.CheckFailed,
			[]string{"b (--nb) does not answer: connection refused", "c (--nb) has not joined"}},
		"standalone servers": {newNorthbound, members{standalone, standalone}, api.CheckFailed,
			[]string{"a (--nb) is a standalone", "b (--nb) is a standalone"}},
		"no majority": {newNorthbound, members{cutOff, down, down}, api.CheckFailed,
			[]string{"a (--nb) is cut off", "b (--nb) does not answer", "c (--nb) does not answer", "no address of --nb is the leader"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			db := test.db()
			for i, m := range test.members {
				m.Remote = "abc"[i : i+1]
				db.members = append(db.members, m)
			}
			c := check.New("clusters")
			(&doctor{databases: []*database{db}}).checkClusters(t.Context(), c)
			assert.Equal(t, test.status, c.Status)
			problems := listProblems(c.DoctorCheck)
			require.Len(t, problems, len(test.problems))
			for i, want := range test.problems {
				assert.Contains(t, problems[i], want)
			}
		})
	}
}

func newEngine(t *testing.T, remotes string) *engine.Engine {
	client, err := nbdb.New(nbdb.Options{Remotes: remotes})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return engine.New(client, "default", "test")
}

// Each step waits for its result, because a busy machine can cause an election at any time.
func TestChecksOfRealCluster(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	s := labtest.NewTestSandbox(t, sandbox.Options{NBServers: 3, NoNorthd: true})
	ctx := t.Context()
	e := newEngine(t, s.NB())
	d := &doctor{engine: e}
	awaitClusters := func(d *doctor, status api.CheckStatus, pattern string) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			d.databases = nil
			d.askMembers(ctx)()
			c := check.New("clusters")
			d.checkClusters(ctx, c)
			assert.Equal(t, status, c.Status)
			assert.Regexp(t, pattern, fmt.Sprint(c.Summary, listProblems(c.DoctorCheck)))
		}, waitTimeout, pollInterval)
	}
	awaitTimers := func(vpcs int, status api.CheckStatus, summary string) {
		t.Helper()
		d.specs = &specs{}
		d.datapaths = 4 * vpcs
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			c := check.New("election-timers")
			d.checkElectionTimers(ctx, c)
			assert.Equal(t, status, c.Status)
			assert.Contains(t, c.Summary, summary)
		}, waitTimeout, pollInterval)
	}
	awaitClusters(d, api.CheckOK, `^northbound: 3 of 3 connected, leader unix:.*\[\]$`)
	first := strings.Split(s.NB(), ",")[0]
	awaitClusters(&doctor{engine: newEngine(t, s.NB()+","+first)}, api.CheckFailed, `\[\S+ and \S+ \(--nb\) are the same member\]$`)

	awaitTimers(100, api.CheckOK, "small enough for any election timer")
	awaitTimers(150, api.CheckWarning, "northbound: 1s")
	require.Eventually(t, func() bool {
		for _, name := range s.NBServers() {
			_, err := s.Binaries().Run(ctx, "ovs-appctl", "-t", filepath.Join(s.Dir(), name+".ctl"),
				"cluster/change-election-timer", nbdb.Northbound, "1500") // Only the leader accepts it.
			if err == nil {
				return true
			}
		}
		return false
	}, waitTimeout, pollInterval)
	awaitTimers(150, api.CheckOK, "northbound: 1.5s")

	// With network addresses, only a control socket in the run directory helps, and only one of the same cluster.
	members := d.databases[0].members
	for i := range members {
		members[i].Remote = "tcp:192.0.2.1:6641"
	}
	d.options.RunDir = labtest.TempDir(t)
	awaitTimers(150, api.CheckWarning, "northbound: unknown")
	require.NoError(t, os.Symlink(filepath.Join(s.Dir(), "nb1.ctl"), filepath.Join(d.options.RunDir, "ovnnb_db.ctl")))
	awaitTimers(150, api.CheckOK, "northbound: 1.5s")
	members[0].ClusterID = "another"
	awaitTimers(150, api.CheckWarning, "northbound: unknown")

	require.NoError(t, s.Signal(ctx, "nb2", syscall.SIGKILL))
	require.NoError(t, s.Signal(ctx, "nb3", syscall.SIGKILL))
	awaitClusters(d, api.CheckFailed, `nb1.sock \(--nb\) is cut off .*nb2.sock \(--nb\) does not answer.*no address of --nb is the leader`)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		ctx, cancel := context.WithTimeout(ctx, time.Second) // ends the wait for a leader
		defer cancel()
		checks := Run(ctx, e, Options{}).Checks
		assert.Equal(t, api.CheckFailed, checks[0].Status)
		assert.Contains(t, fmt.Sprint(listProblems(checks[1])), "is cut off")
	}, waitTimeout, pollInterval)
}

func TestMemberThatCannotJoinIsNamed(t *testing.T) {
	t.Parallel()
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	path := func(name string) string { return filepath.Join(s.Dir(), name) }
	_, err := s.Binaries().Run(t.Context(), "ovsdb-tool", "join-cluster", path("new.db"), nbdb.Northbound,
		"unix:"+path("new.raft"), "unix:"+path("missing.raft"))
	require.NoError(t, err)
	joining := &sandbox.Daemon{Name: "new", Program: "ovsdb-server", Dir: s.Dir(), Binaries: s.Binaries(),
		Args: []string{"--remote=punix:" + path("new.sock"), path("new.db")}}
	require.NoError(t, joining.Start(t.Context()))
	t.Cleanup(func() { assert.NoError(t, joining.Kill(context.Background())) })

	e := newEngine(t, s.NB()+",unix:"+path("new.sock"))
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		d := &doctor{engine: e}
		d.askMembers(t.Context())()
		c := check.New("clusters")
		d.checkClusters(t.Context(), c)
		assert.Equal(collect, []string{
			s.NB() + " (--nb) is a standalone database, not a member of a cluster",
			"unix:" + path("new.sock") + " (--nb) has not joined its cluster",
		}, listProblems(c.DoctorCheck))
	}, waitTimeout, pollInterval)
}
