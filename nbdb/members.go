package nbdb

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
)

// Cluster is the part of Database that describes the servers behind the remotes. Client documents the methods.
type Cluster interface {
	ReadMembers(ctx context.Context) []Member
	LeaderChanges() int
	AwaitsElection() bool
}

// ServiceModel is the way in which a server stores a database (ovsdb(7), "Service Models").
type ServiceModel string

// The values of ServiceModel.
const (
	Standalone ServiceModel = "standalone" // also each server of an active-backup pair
	Clustered  ServiceModel = "clustered"
	Relay      ServiceModel = "relay"
)

// Member is what the server at one remote says about its database (ovsdb-server(5), table Database).
// OVSDB reveals neither the other members of a cluster, nor their number, nor the election timer.
type Member struct {
	Remote string
	// Err is the reason why the server has not described the database. The other fields are then not set.
	Err   error
	Model ServiceModel
	// Joined is false until a new member of a cluster, or a relay, has received the database.
	Joined bool
	// Connected is whether a member is in contact with the majority of its cluster, or a relay with its source.
	Connected bool
	Leader    bool
	// ClusterID and ServerID are UUIDs. Only a member that has joined a cluster is sure to have them.
	ClusterID, ServerID string
	// CertificateExpiry is the end of the server's certificate. It is zero for a remote without TLS.
	CertificateExpiry time.Time
}

// ReadMembers asks all remotes in parallel, and returns their answers in the order of the remotes. It uses
// connections of its own, so it also works without a leader. ctx must have a deadline, because a server may hang.
func (c *Client) ReadMembers(ctx context.Context) []Member {
	members := make([]Member, len(c.remotes))
	var group sync.WaitGroup
	for i, remote := range c.remotes {
		group.Go(func() {
			member, err := c.readMember(ctx, remote)
			if isTimeout(err) {
				err = errNoResponse
			}
			member.Remote = remote
			member.Err = err
			members[i] = member
		})
	}
	group.Wait()
	return members
}

func (c *Client) readMember(ctx context.Context, remote string) (Member, error) {
	// A session with the database itself would end if the server had lost its cluster.
	options := c.options
	options.Database = serverDatabase
	options.clusterID = "" // _Server belongs to no cluster
	s, err := openSession(ctx, remote, options, c.tls)
	if err != nil {
		return Member{}, err
	}
	defer s.end(errClosedByClient)

	query := ovsdb.Operation{
		Op:      ovsdb.OperationSelect,
		Table:   "Database",
		Where:   []ovsdb.Condition{ovsdb.NewCondition("name", ovsdb.ConditionEqual, c.options.Database)},
		Columns: []string{"model", "connected", "leader", "schema", "cid", "sid"},
	}
	var results []result
	if _, err := s.call(ctx, "transact", ovsdb.NewTransactArgs(serverDatabase, query), &results); err != nil {
		return Member{}, err
	}
	if len(results) == 0 || len(results[0].Rows) == 0 {
		return Member{}, fmt.Errorf("the server has no database %s", c.options.Database)
	}

	member, err := decodeMember(results[0].Rows[0])
	if err != nil {
		return Member{}, err
	}
	if conn, isTLS := s.conn.Conn.(*tls.Conn); isTLS {
		member.CertificateExpiry = conn.ConnectionState().PeerCertificates[0].NotAfter
	}
	return member, nil
}

func decodeMember(data json.RawMessage) (Member, error) {
	var row ovsdb.Row
	if err := json.Unmarshal(data, &row); err != nil {
		return Member{}, err
	}
	model, ok := row["model"].(string)
	if !ok {
		return Member{}, errors.New("the server has not named its service model")
	}

	// An optional column without a value is an empty set, which has none of these types.
	_, hasSchema := row["schema"].(string)
	clusterID, _ := row["cid"].(ovsdb.UUID)
	serverID, _ := row["sid"].(ovsdb.UUID)
	return Member{
		Model:     ServiceModel(model),
		Joined:    hasSchema,
		Connected: row["connected"] == true,
		Leader:    row["leader"] == true,
		ClusterID: clusterID.GoUUID,
		ServerID:  serverID.GoUUID,
	}, nil
}

// LeaderChanges returns how often the client has found the leader at another remote than before.
// It stays 0 with one remote, and with relays. A client without a monitor looks only when it is used.
func (c *Client) LeaderChanges() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaderChanges
}

// countLeaderChange compares a new session with the one that it replaces. The caller must hold c.mu.
func (c *Client) countLeaderChange(next *session) {
	isLeader := func(s *session) bool { return s != nil && s.options.leaderOnly && !s.isRelay.Load() }
	if isLeader(c.session) && isLeader(next) && c.session.remote != next.remote {
		c.leaderChanges++
	}
}
