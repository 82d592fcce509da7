package sandbox

import (
	"context"
	"errors"
	"strconv"
	"strings"
)

const (
	schemaNB = "/usr/share/ovn/ovn-nb.ovsschema"
	schemaSB = "/usr/share/ovn/ovn-sb.ovsschema"
)

// NBServers returns the daemon names of the northbound database servers: "nb" for a standalone
// database, or "nb1", "nb2" and so on for a cluster.
func (s *Sandbox) NBServers() []string {
	if s.options.NBServers == 1 {
		return []string{"nb"}
	}
	names := make([]string, s.options.NBServers)
	for i := range names {
		names[i] = "nb" + strconv.Itoa(i+1)
	}
	return names
}

// newDatabaseServer returns an ovsdb-server that serves one standalone database.
func (s *Sandbox) newDatabaseServer(name, schema string) Daemon {
	db := s.filePath(name + ".db")
	return Daemon{
		Name: name, Program: "ovsdb-server", Dir: s.dir, Binaries: s.bin,
		Args: []string{"--remote=punix:" + s.filePath(name+".sock"), db},
		Prepare: func(ctx context.Context) error {
			if fileExists(db) {
				// OVN may have been upgraded since the database was created.
				needsConversion, err := s.bin.Run(ctx, "ovsdb-tool", "needs-conversion", db, schema)
				if err != nil || strings.TrimSpace(needsConversion) != "yes" {
					return err
				}
				_, err = s.bin.Run(ctx, "ovsdb-tool", "convert", db, schema)
				return err
			}

			_, err := s.bin.Run(ctx, "ovsdb-tool", "create", db, schema)
			return err
		},
	}
}

// prepareClusterMember returns a function that creates the database file of northbound server i.
// Server 0 creates the cluster and the others join it.
func (s *Sandbox) prepareClusterMember(i int) func(context.Context) error {
	db := s.filePath(s.NBServers()[i] + ".db")
	local := s.raftAddress(i)
	args := []string{"join-cluster", db, "OVN_Northbound", local, s.raftAddress(0)}
	if i == 0 {
		args = []string{"create-cluster", db, s.bin.Root + schemaNB, local}
	}

	return func(ctx context.Context) error {
		if fileExists(db) {
			return nil
		}
		_, err := s.bin.Run(ctx, "ovsdb-tool", args...)
		return err
	}
}

// raftAddress returns the address on which northbound server i listens for its peers.
func (s *Sandbox) raftAddress(i int) string {
	if s.network.RaftAddress != nil {
		return s.network.RaftAddress(i)
	}
	return "unix:" + s.filePath(s.NBServers()[i]+".raft")
}

// initDatabases creates the NB_Global row, registers the VXLAN chassis if requested, and waits for
// ovn-northd.
func (s *Sandbox) initDatabases(ctx context.Context) error {
	if err := s.waitForLeader(ctx); err != nil {
		return err
	}
	if err := s.initNorthbound(ctx); err != nil {
		return err
	}
	if s.options.NoNorthd {
		return nil
	}

	if s.options.VXLAN {
		// The address is reserved for documentation (RFC 5737), so no real host has it.
		if _, err := s.SBCtl(ctx, "--may-exist", "chassis-add", "sandbox", "vxlan", "192.0.2.1"); err != nil {
			return err
		}
		// ovn-northd lowers this limit when it has seen the VXLAN chassis.
		if _, err := s.NBCtl(ctx, "wait-until", "NB_Global", ".", "options:max_tunid=4095"); err != nil {
			return err
		}
	}

	_, err := s.NBCtl(ctx, "--wait=sb", "sync")
	return err
}

// initNorthbound creates the NB_Global row. It retries on a cluster, because ovn-nbctl gives up if
// the leader changes while it connects.
func (s *Sandbox) initNorthbound(ctx context.Context) error {
	for {
		_, err := s.NBCtl(ctx, "init")
		if err == nil || len(s.NBServers()) == 1 || !strings.Contains(err.Error(), "database connection failed") {
			return err
		}
		if waitErr := s.waitForLeader(ctx); waitErr != nil {
			return errors.Join(err, waitErr)
		}
	}
}

// waitForLeader waits until every northbound server is connected to a leader. A standalone server
// counts as its own leader.
func (s *Sandbox) waitForLeader(ctx context.Context) error {
	for _, name := range s.NBServers() {
		if _, err := s.bin.Run(ctx, "ovsdb-client", "wait", "unix:"+s.filePath(name+".sock"), "OVN_Northbound", "connected"); err != nil {
			return err
		}
	}
	return nil
}
