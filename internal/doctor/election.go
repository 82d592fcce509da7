package doctor

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
)

// checkElectionTimers compares the election timer of each cluster with the size of the deployment.
//
// Only the control socket of a member reveals the timer. Without it, the timer may still be the default.
func (d *doctor) checkElectionTimers(ctx context.Context, c *check.Result) {
	clusters := d.listClusters()
	if len(clusters) == 0 {
		c.Summary = "nothing to check: --nb and --sb name no cluster"
		return
	}

	size, isKnown := d.estimateSize()
	if !isKnown {
		c.Skip(noResources)
		return
	}
	if !size.NeedsLongerElectionTimer() {
		c.Summary = "the databases are small enough for any election timer"
		return
	}

	for _, db := range clusters {
		timer, isRead := db.readElectionTimer(ctx, d.options.RunDir)
		if !isRead {
			extendSummary(c, db.name+": unknown")
			c.AddWarning("to read the timer, run ovn-vpc doctor as root on a central node, without --server",
				"the databases are as large as %d typical VPCs, so the %s cluster needs a longer election timer than the default (%s is recommended); "+
					"the timer cannot be read from here", size, db.name, db.recommendedTimer)
			continue
		}

		extendSummary(c, fmt.Sprintf("%s: %s", db.name, timer))
		if timer < size.ScaleElectionTimer(db.recommendedTimer) {
			fix := fmt.Sprintf("on the leader, run ovn-appctl -t %s cluster/change-election-timer %s MS; "+
				"MS is in milliseconds and can at most double each time, so repeat the command until MS is %d",
				filepath.Join(cmp.Or(d.options.RunDir, "/var/run/ovn"), db.controlSocket), db.schema, db.recommendedTimer.Milliseconds())
			c.AddWarning(fix, "the %s election timer of %s is too short for databases as large as %d typical VPCs: "+
				"a client that connects can make the cluster lose its leader", db.name, timer, size)
		}
	}
}

// readElectionTimer asks a member of the cluster that runs on this host, if there is one.
func (db *database) readElectionTimer(ctx context.Context, runDir string) (timer time.Duration, isRead bool) {
	joined := db.listJoined()
	var sockets []string
	if runDir != "" {
		sockets = append(sockets, filepath.Join(runDir, db.controlSocket))
	}
	for _, m := range joined {
		if path, isLocal := strings.CutPrefix(m.Remote, "unix:"); isLocal {
			sockets = append(sockets, strings.TrimSuffix(path, ".sock")+".ctl") // as ovn-ctl names them
		}
	}

	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for _, socket := range sockets {
		reply, err := vswitchdb.CallDaemon(ctx, socket, "cluster/status", db.schema)
		if err != nil {
			continue // the usual case on other hosts, and for other users than root
		}
		if timer, isRead := parseElectionTimer(reply.Text, joined[0].ClusterID); isRead {
			return timer, true
		}
	}
	return 0, false
}

// parseElectionTimer reads the output of cluster/status (ovsdb-server(1)). It ignores that of another cluster.
func parseElectionTimer(status, clusterID string) (timer time.Duration, isRead bool) {
	match := regexp.MustCompile(`(?m)^Election timer: (\d+)`).FindStringSubmatch(status)
	if match == nil || !strings.Contains(status, "("+clusterID+")") {
		return 0, false
	}
	timer, err := time.ParseDuration(match[1] + "ms")
	return timer, err == nil
}
