package cost

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// ClusterOptions are the sizes for MeasureCluster.
type ClusterOptions struct {
	// VPCs is the number of VPCs from CloudSpecs.
	VPCs int
	// AttachInterval is the pause between two attaches of each of the four writers.
	AttachInterval time.Duration
}

// ClusterResult has the events of MeasureCluster, in order.
type ClusterResult struct {
	ServerStart, Kill, Handover ClusterEvent
}

// ClusterEvent has the effects of one event, from its start until the cluster and the servers have recovered.
type ClusterEvent struct {
	Name string
	// Elections is the number of new Raft terms.
	Elections int
	// LongestStall is the longest time in which no attach succeeded.
	LongestStall time.Duration
	// Requests is the number of attaches that ended during the event.
	Requests int
	// Failures has the errors of those that failed.
	Failures []error
	// LoadedBytes is the size of the replies that filled or resumed the caches of all servers.
	LoadedBytes int
}

// clusterRun is the state of MeasureCluster.
type clusterRun struct {
	fixture *Fixture
	cluster *cluster
	servers []Server
	stream  *attachStream
}

// MeasureCluster runs a cloud on a northbound cluster without ovn-northd. During a steady stream of attaches,
// it starts a second server, kills the leader, and makes the next leader hand over. The servers have the default flags.
//
// It fails the test if an acknowledged attach is lost, an attach is stored twice, or an address is used twice.
func MeasureCluster(t testing.TB, path string, o ClusterOptions) ClusterResult {
	f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
	f.Apply(CloudNetworkSpec)
	f.AddCloudVPCs(0, o.VPCs)

	r := &clusterRun{fixture: f, cluster: convertToCluster(f), stream: &attachStream{t: t, options: o}}
	r.startServer()
	stop := r.stream.start()
	defer stop()
	r.stream.waitForAllWriters()

	result := ClusterResult{
		ServerStart: r.measure("a second server starts", r.startServer),
		Kill:        r.measure("the leader is killed", r.killLeader),
		Handover:    r.measure("the leader hands over", r.handOver),
	}
	stop()
	r.stream.verify(f)
	for _, server := range r.servers {
		require.Empty(t, server.Process.UnexpectedErrors())
	}
	return result
}

// measure runs an event, which must return only after the servers have loaded their caches.
func (r *clusterRun) measure(name string, event func()) ClusterEvent {
	_, firstTerm := r.cluster.waitForLeader()
	before := r.cluster.readLoads()
	start := time.Now()

	event()
	r.stream.waitForAllWriters() // each request that the event has affected is then complete

	result := r.stream.summarize(start, time.Now())
	_, lastTerm := r.cluster.waitForLeader()
	result.Name = name
	result.Elections = lastTerm - firstTerm
	result.LoadedBytes = r.cluster.readLoads().bytes - before.bytes
	return result
}

// startServer starts a server, and waits for the two large reads that follow: the load of the
// cache, and the scan at the start of the first drift pass.
func (r *clusterRun) startServer() {
	server := r.fixture.serveWithDefaults()
	r.servers = append(r.servers, server)
	r.stream.addServer(server)
	waitFor(r.fixture.t, "the first drift check", func() bool {
		metrics := server.readMetrics()
		_, hasChecked := metrics["ovn_vpc_drift_findings"]
		return hasChecked || metrics["ovn_vpc_drift_check_errors_total"] > 0
	})
}

// killLeader kills the leader. After the election, it starts that member again.
func (r *clusterRun) killLeader() {
	killed := r.replaceLeader(r.cluster.kill)
	r.cluster.start(killed)
	r.cluster.waitForFollowers()
}

// handOver makes the leader do what it does before it compacts its file.
func (r *clusterRun) handOver() {
	r.replaceLeader(func(leader *member) { leader.run("cluster/failure-test", "transfer-leadership") })
}

// replaceLeader calls depose, and waits until all servers monitor a new leader. It returns the old leader.
func (r *clusterRun) replaceLeader(depose func(leader *member)) *member {
	t := r.fixture.t
	before := r.cluster.readLoads()
	leader, oldTerm := r.cluster.waitForLeader()
	depose(leader)
	waitFor(t, "a new term", func() bool {
		_, term := r.cluster.waitForLeader()
		return term > oldTerm
	})
	// The metric alone could still describe the old monitor.
	waitFor(t, "new monitors", func() bool { return r.cluster.readLoads().count >= before.count+len(r.servers) })
	for _, server := range r.servers {
		waitFor(t, "the cache", func() bool { return server.readMetrics()["ovn_vpc_nb_connected"] == 1 })
	}
	return leader
}

func (s Server) readMetrics() map[string]float64 {
	metrics, err := s.Process.Metrics(s.t.Context())
	require.NoError(s.t, err)
	return metrics
}
