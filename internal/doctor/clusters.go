package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// minMembers is the size of the smallest cluster that survives the loss of a member.
const minMembers = 3

// database is the northbound or the southbound database, with the servers at its addresses.
type database struct {
	name   string // in messages
	flag   string // the option that lists its addresses
	schema string

	// controlSocket is the name that ovn-ctl gives the control socket of its server.
	controlSocket    string
	recommendedTimer time.Duration

	members []nbdb.Member
}

func newNorthbound() *database {
	return &database{name: "northbound", flag: "--nb", schema: nbdb.Northbound,
		controlSocket: "ovnnb_db.ctl", recommendedTimer: 10 * time.Second}
}

func newSouthbound() *database {
	return &database{name: "southbound", flag: "--sb", schema: nbdb.Southbound,
		controlSocket: "ovnsb_db.ctl", recommendedTimer: 16 * time.Second}
}

// askMembers fills d.databases in the background, so that the other checks need not wait for a member that hangs.
// Call wait before reading the members.
func (d *doctor) askMembers(ctx context.Context) (wait func()) {
	e := d.engine
	var group sync.WaitGroup
	ask := func(db *database, cluster nbdb.Cluster) {
		d.databases = append(d.databases, db)
		group.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			// After a panic there are no members, and the check is skipped.
			_ = e.Panics.Do(e.Log, panics.Probe, func() { db.members = cluster.ReadMembers(ctx) })
		})
	}

	ask(newNorthbound(), e.NB)
	if e.SB != nil {
		ask(newSouthbound(), e.SB)
	}
	return group.Wait
}

// isUnknown reports whether nothing shows if the database is a cluster: it has one address, which has not answered.
func (db *database) isUnknown() bool {
	return len(db.members) <= 1 && !slices.ContainsFunc(db.members, func(m nbdb.Member) bool { return m.Err == nil })
}

// listJoined returns the servers that have joined a cluster.
func (db *database) listJoined() []nbdb.Member {
	return slices.DeleteFunc(slices.Clone(db.members), func(m nbdb.Member) bool { return m.Model != nbdb.Clustered || !m.Joined })
}

// listClusters returns the databases that are known to be clusters.
func (d *doctor) listClusters() []*database {
	return slices.DeleteFunc(slices.Clone(d.databases), func(db *database) bool { return len(db.listJoined()) == 0 })
}

// checkClusters checks the server at each address of --nb and --sb, and whether those servers form a healthy cluster.
func (d *doctor) checkClusters(_ context.Context, c *check.Result) {
	for _, db := range d.databases {
		if db.isUnknown() { // The check of the databases has reported the error.
			extendSummary(c, db.name+": not available")
			continue
		}

		extendSummary(c, db.name+": "+db.summarize())
		for _, m := range db.members {
			db.checkMember(c, m)
			db.checkCertificate(c, m)
		}
		db.checkIdentities(c)
		db.checkLeader(c)
		db.checkRedundancy(c)
	}

	if c.Status == api.CheckOK && slices.ContainsFunc(d.databases, (*database).isUnknown) {
		c.Status = api.CheckSkipped
	}
}

func (db *database) summarize() string {
	if len(db.members) == 1 && db.members[0].Model == nbdb.Standalone {
		return "standalone"
	}

	connected := 0
	detail := ""
	for _, m := range db.members {
		if m.Connected {
			connected++
		}
		if m.Model == nbdb.Clustered && m.Leader && m.Connected { // A failed member still claims to be the leader.
			detail = ", leader " + m.Remote
		} else if m.Model == nbdb.Relay && detail == "" {
			detail = ", the servers behind relays are not checked"
		}
	}
	return fmt.Sprintf("%d of %d connected%s", connected, len(db.members), detail)
}

// checkMember reports what is wrong with one address, regardless of the others.
func (db *database) checkMember(c *check.Result, m nbdb.Member) {
	subject := fmt.Sprintf("%s (%s)", m.Remote, db.flag)
	switch {
	case m.Err != nil:
		c.AddFinding("check that the database runs on that node and that its disk has space, "+
			"and check the address, the certificate and the firewall; "+
			"a new member opens this port only after it has joined the cluster, so read the member's log too",
			"%s does not answer: %s", subject, m.Err)
	case m.Model == nbdb.Standalone && len(db.members) > 1:
		c.AddFinding("make that server join the cluster, or list only one address; clients write to the first server that answers",
			"%s is a standalone database, not a member of a cluster", subject)
	case m.Model == nbdb.Relay && !m.Connected:
		c.AddFinding("start the database that the relay copies, and check its address in the relay's options",
			"%s is a relay that is not connected to its source", subject)
	case m.Model == nbdb.Relay && db.schema == nbdb.Northbound:
		c.AddWarning("list the members of the cluster instead", "%s is a relay, whose rows can be out of date", subject)
	case !m.Joined:
		c.AddFinding("read the log of that member, and check that it reaches the Raft port of the others; "+
			"with TLS, give ovn-ctl the key files as in docs/reference/installation.md", "%s has not joined its cluster", subject)
	case !m.Connected:
		c.AddFinding("start the other members, and check TCP ports 6643 and 6644 between the nodes; "+
			"if the disk of that node is or was full, free some space and run systemctl restart ovn-central there",
			"%s is cut off from the majority of its cluster, or has failed", subject)
	}
}

// checkCertificate warns about a certificate that expires soon. After the expiry, checkMember reports the failed connection.
func (db *database) checkCertificate(c *check.Result, m nbdb.Member) {
	if !m.CertificateExpiry.IsZero() && time.Until(m.CertificateExpiry) < tlsfiles.ExpiryWarning {
		c.AddWarning("run the playbook, or issue a new certificate for that node",
			"the certificate of %s (%s) expires on %s", m.Remote, db.flag, m.CertificateExpiry.UTC().Format(time.DateOnly))
	}
}

// checkIdentities reports addresses that lead to different clusters, or to the same member.
func (db *database) checkIdentities(c *check.Result) {
	joined := db.listJoined()
	if clusters := groupRemotes(joined, func(m nbdb.Member) string { return m.ClusterID }); len(clusters) > 1 {
		c.AddFinding("correct the addresses, or keep the cluster that has your data, "+
			"and replace the other nodes as in docs/how-to/production.md",
			"the addresses of %s belong to %d different clusters: %v", db.flag, len(clusters), clusters)
	}

	for _, remotes := range groupRemotes(joined, func(m nbdb.Member) string { return m.ServerID }) {
		if len(remotes) > 1 {
			c.AddFinding("list each member once, with an address of its own",
				"%s (%s) are the same member", strings.Join(remotes, " and "), db.flag)
		}
	}
}

// groupRemotes returns the addresses of the members that have the same key, in the order of the members.
func groupRemotes(members []nbdb.Member, key func(nbdb.Member) string) (groups [][]string) {
	indexes := map[string]int{}
	for _, m := range members {
		i, exists := indexes[key(m)]
		if !exists {
			i = len(groups)
			indexes[key(m)] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], m.Remote)
	}
	return groups
}

// checkLeader reports a list without a server that the client would use. With one address, any member will do.
func (db *database) checkLeader(c *check.Result) {
	isUsable := func(m nbdb.Member) bool {
		isLeaderOrRelay := m.Leader || m.Model == nbdb.Relay
		return m.Connected && isLeaderOrRelay
	}
	if len(db.members) > 1 && len(db.listJoined()) > 0 && !slices.ContainsFunc(db.members, isUsable) {
		c.AddFinding("list all members, and make sure that more than half of them run; during an election, run the command again",
			"no address of %s is the leader of the cluster", db.flag)
	}
}

// checkRedundancy reports a list that is too short to prove that the cluster survives the loss of a member.
func (db *database) checkRedundancy(c *check.Result) {
	if len(db.members) >= minMembers || len(db.listJoined()) < len(db.members) {
		return
	}
	c.AddWarning(fmt.Sprintf("list all members in %s, at least %d, separated by commas", db.flag, minMembers),
		"%s names only %d of the members of a cluster, so any other members cannot be checked",
		db.flag, len(db.members))
}
