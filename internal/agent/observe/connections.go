package observe

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/conntrack"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/observe/connections"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file connects the recorder of package connections to the host. It gives the recorder access to Open
// vSwitch, runs its timers, and answers the API's requests for connections.

const (
	// recorderTick is how often the recorder may decide to read the table.
	recorderTick = time.Second
	// saverTick is how often the recorder may decide to write its file.
	saverTick = 10 * time.Second
	// maxRefreshWait is how long a request waits for a read of the table.
	maxRefreshWait = time.Second
	// lastReadTimeout limits the read at shutdown. systemd waits 10 seconds for the agent.
	lastReadTimeout = 3 * time.Second
)

func (s *Service) newRecorder() (*connections.Recorder, error) {
	return connections.NewRecorder(connections.Options{
		Owner:    s.opts.Owner,
		StateDir: s.opts.StateDir,
		OpenTable: func(datapathType string) (conntrack.Table, error) {
			return conntrack.Open(datapathType, s.scanVSwitchd)
		},
		ReadBridge: s.readBridge,
		HasFlows:   s.hasFlows,
		Registerer: s.opts.Registerer,
		Now:        s.opts.Now,
	})
}

// ReadConnections returns the recorded connections of a VPC. It fails while the agent cannot record them.
func (s *Service) ReadConnections(ctx context.Context, vpc string) (api.AgentConnections, error) {
	// The read outlives a client that gives up, because a canceled read would leave a gap for all VPCs.
	refresh := s.refreshes.DoChan(vpc, func() (any, error) {
		return nil, s.runWithRecovery(func() error {
			s.recorder.Refresh(context.WithoutCancel(ctx), vpc)
			return nil
		})
	})

	select {
	case <-ctx.Done():
		return api.AgentConnections{}, ctx.Err()
	case <-time.After(maxRefreshWait): // a large table takes longer, so the previous read has to do
	case result := <-refresh:
		if result.Err != nil {
			return api.AgentConnections{}, result.Err
		}
	}
	return s.recorder.Describe(vpc)
}

// recordConnections runs the recorder until ctx is canceled, and then saves its records.
func (s *Service) recordConnections(ctx context.Context) {
	// A read that is in progress at shutdown may finish, so that a restart leaves no gap.
	readCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(lastReadTimeout, cancel) })

	var saver sync.WaitGroup
	saver.Go(func() {
		s.repeat(ctx, saverTick, "cannot save the recorded connections", func(context.Context) error { return s.recorder.SaveIfDue() })
	})
	s.repeat(ctx, recorderTick, "cannot record connections", func(context.Context) error { return s.recorder.Poll(readCtx) })
	saver.Wait()

	if err := s.runWithRecovery(func() error { return s.recorder.Close(readCtx) }); err != nil {
		s.opts.Log.WarnContext(ctx, "cannot save the recorded connections", "error", err)
	}
}

func (s *Service) readBridge(ctx context.Context) (*vswitchdb.Bridge, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	name := s.currentHost().Bridge
	bridge, err := s.ovs.ReadBridge(ctx, name)
	if err == nil && bridge == nil {
		return nil, fmt.Errorf("bridge %s does not exist", name)
	}
	return bridge, err
}

func (s *Service) scanVSwitchd(ctx context.Context, visit func(line string), command string, args ...string) error {
	socket, err := s.findSocket()
	if err != nil {
		return err
	}
	return vswitchdb.ScanDaemon(ctx, filepath.Join(filepath.Dir(socket), "*vswitchd*.ctl"), visit, command, args...)
}

// hasFlows reports whether the bridge has a flow of a Port_Binding in the datapath with a tunnel key.
func (s *Service) hasFlows(ctx context.Context, bindingUUID string, datapathKey int) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	socket, err := s.findSocket()
	if err != nil {
		return false, err
	}

	cookie := cookieOf(bindingUUID)
	err = openflow.DumpFlows(ctx, socket, uint64(datapathKey), func(flow openflow.Flow) { found = found || flow.Cookie == cookie })
	return found, err
}
