package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// The names of the log files. A service that is started again appends to the same file.
const (
	agentLog  = "agent.log"
	serverLog = "server.log"
)

// Service is an ovn-vpc agent or server that runs in the lab. Lab.Down kills it.
type Service struct {
	// LogPath is the file to which the service appends its output.
	LogPath string

	cmd    *exec.Cmd
	exited chan struct{}
	err    error // the result of cmd.Wait; valid once exited is closed
}

// StartAgent runs "ovn-vpc agent" on the hypervisor. program is the path of ovn-vpc.
func (h *Hypervisor) StartAgent(program string, flags ...string) (*Service, error) {
	args := append([]string{"agent", "--ovs", h.db, "--netns-dir", filepath.Join(h.dir, "netns"), "--state-dir", h.StateDir()}, flags...)
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"OVN_VPC_RUNDIR=" + h.dir, "OVN_RUNDIR=" + h.dir}
	return h.ns.startService(cmd, filepath.Join(h.dir, agentLog))
}

// StateDir returns the directory in which the agent of StartAgent keeps its recorded connections.
func (h *Hypervisor) StateDir() string { return filepath.Join(h.dir, "state") }

// StartServer runs "ovn-vpc serve" next to the databases, where the host cannot reach its API.
// program is the path of ovn-vpc.
func (l *Lab) StartServer(program string, flags ...string) (*Service, error) {
	args := append([]string{"serve", "--nb", l.NB(), "--sb", l.SB(), "--listen", "127.0.0.1:0"}, flags...)
	return l.central.startService(exec.Command(program, args...), filepath.Join(l.dir, serverLog))
}

// ListServiceLogs returns the log files of all servers and agents that the lab has started.
func (l *Lab) ListServiceLogs() []string {
	servers, _ := filepath.Glob(filepath.Join(l.dir, serverLog)) // the patterns are valid
	agents, _ := filepath.Glob(filepath.Join(l.dir, "*", agentLog))
	return append(servers, agents...)
}

func (n *namespace) startService(cmd *exec.Cmd, logPath string) (*Service, error) {
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	defer log.Close()
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = append(cmd.Env, "OVN_VPC_CONFIG="+os.DevNull) // The user's settings must not point the service at another OVN.
	if err := n.runInside(cmd.Start); err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd, err)
	}
	s := &Service{LogPath: logPath, cmd: cmd, exited: make(chan struct{})}
	go func() {
		s.err = cmd.Wait()
		close(s.exited)
	}()
	return s, nil
}

// PID returns the ID of the service's process.
func (s *Service) PID() int { return s.cmd.Process.Pid }

// Signal sends a signal to the service, and does not wait.
func (s *Service) Signal(signal syscall.Signal) error { return s.cmd.Process.Signal(signal) }

// Stop sends SIGTERM and waits. It returns an error unless the service exits with status 0.
func (s *Service) Stop() error {
	if err := s.signalAndWait(syscall.SIGTERM); err != nil {
		return err
	}
	if s.err != nil {
		return fmt.Errorf("%s: %w (see %s)", s.cmd, s.err, s.LogPath)
	}
	return nil
}

// Kill simulates a crash. It does nothing if the service has exited.
func (s *Service) Kill() error { return s.signalAndWait(syscall.SIGKILL) }

func (s *Service) signalAndWait(signal syscall.Signal) error {
	if err := s.cmd.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop %s: %w", s.cmd, err)
	}
	select {
	case <-s.exited:
		return nil
	case <-time.After(operationTimeout):
		return fmt.Errorf("%s did not exit within %v", s.cmd, operationTimeout)
	}
}
