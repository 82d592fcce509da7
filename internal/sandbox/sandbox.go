// Package sandbox runs a private OVN control plane: the northbound database, the southbound
// database and ovn-northd, connected by Unix sockets in one directory.
//
// A sandbox has no hypervisors, does not require root, and does not affect the host's own OVN or
// Open vSwitch. Package lab adds hypervisors and guests.
//
// This file has the life cycle of a [Sandbox], and database.go creates its databases. A [Daemon] is one of
// its processes, and [Binaries] finds the programs.
package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Options configures a sandbox. The options are stored in the sandbox directory and cannot be
// changed afterward.
type Options struct {
	// Dir holds the databases, sockets, logs and PID files. It is created if it does not exist.
	Dir string `json:"-"`
	// NoNorthd omits the southbound database and ovn-northd.
	NoNorthd bool `json:"noNorthd,omitempty"`
	// Root selects an alternative OVN installation. See Binaries.Root.
	Root string `json:"root,omitempty"`
	// VXLAN registers a chassis with VXLAN encapsulation, so that OVN applies its VXLAN limits:
	// 4095 datapaths with 2047 ports each.
	VXLAN bool `json:"vxlan,omitempty"`
	// NBServers is the number of northbound database servers. The default is 1. More than one form
	// a Raft cluster (ovsdb(7), "Clustered Database Service Model").
	NBServers int `json:"nbServers,omitempty"`
	// NorthdPreload is the Daemon.Preload of ovn-northd.
	NorthdPreload string `json:"northdPreload,omitempty"`
}

// Network places the daemons of a sandbox in network namespaces. All fields are optional. Unlike
// Options, it is not stored, so Open does not restore it.
type Network struct {
	// RunInNamespace calls start in the network namespace of the named daemon.
	RunInNamespace func(daemon string, start func() error) error
	// SBListener is an additional listener for the southbound database, such as "ptcp:6642".
	SBListener string
	// RaftAddress returns the Raft address of northbound server i, counted from 0. By default, the
	// servers connect to each other through Unix sockets.
	RaftAddress func(i int) string
}

// Sandbox is a private OVN control plane. Its daemons outlive the process that started them.
type Sandbox struct {
	dir     string
	options Options
	bin     *Binaries
	network Network
}

const (
	// optionsFile stores the options and marks a directory as a sandbox.
	optionsFile = "sandbox.json"
	// maxSocketPath is the maximum length of a Unix socket path in bytes. sun_path holds 108 bytes,
	// including the terminating NUL (unix(7)).
	maxSocketPath = 107
	// longestSocket is the longest socket file name in a sandbox.
	longestSocket = "northd.ctl"
	// startTimeout limits the time a sandbox may take to start.
	startTimeout = time.Minute
)

// Up creates the sandbox in o.Dir if necessary and calls Start. It fails if the directory contains
// unrelated files, or a sandbox that was created with different options.
func Up(ctx context.Context, o Options) (*Sandbox, error) {
	return UpInNetwork(ctx, o, Network{})
}

// UpInNetwork is like Up, but runs the daemons in the given network.
func UpInNetwork(ctx context.Context, o Options, network Network) (*Sandbox, error) {
	s, err := newSandbox(o)
	if err != nil {
		return nil, fmt.Errorf("start sandbox: %w", err)
	}
	s.network = network

	if err := s.initDir(); err != nil {
		return nil, fmt.Errorf("start sandbox in %s: %w", s.dir, err)
	}
	if err := s.Start(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// Open returns the existing sandbox in dir without starting it.
func Open(dir string) (*Sandbox, error) {
	data, err := os.ReadFile(filepath.Join(dir, optionsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`sandbox not found in %s; create it with "ovn-vpc sandbox up"`, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open sandbox in %s: %w", dir, err)
	}

	o := Options{}
	if err := json.Unmarshal(data, &o); err != nil {
		return nil, fmt.Errorf("open sandbox in %s: read %s: %w", dir, optionsFile, err)
	}
	o.Dir = dir

	s, err := newSandbox(o)
	if err != nil {
		return nil, fmt.Errorf("open sandbox in %s: %w", dir, err)
	}
	return s, nil
}

func newSandbox(o Options) (*Sandbox, error) {
	if o.Dir == "" {
		return nil, errors.New("directory is required")
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("resolve directory %s: %w", o.Dir, err)
	}
	if n := len(filepath.Join(dir, longestSocket)); n > maxSocketPath {
		return nil, fmt.Errorf("directory %s: socket paths would be %d bytes long, but the limit is %d; shorten the path by at least %d",
			dir, n, maxSocketPath, n-maxSocketPath)
	}
	// Commas and semicolons are separators in lists of OVSDB remotes.
	if strings.ContainsAny(dir, ",;") {
		return nil, fmt.Errorf("directory %s: path must not contain a comma or semicolon", dir)
	}

	if o.NBServers < 1 {
		o.NBServers = 1
	}

	programs := []string{"ovsdb-server", "ovsdb-tool", "ovsdb-client", "ovn-nbctl"}
	if !o.NoNorthd {
		programs = append(programs, "ovn-northd", "ovn-sbctl")
	}
	bin, err := FindBinaries(o.Root, programs...)
	if err != nil {
		return nil, err
	}

	o.Dir = dir
	return &Sandbox{dir: dir, options: o, bin: bin}, nil
}

// initDir writes the options to a new or empty directory. If the directory already holds a sandbox,
// initDir checks that the options match.
func (s *Sandbox) initDir() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	unlock, err := s.lock()
	if err != nil {
		return err
	}
	defer unlock()

	switch old, err := os.ReadFile(s.filePath(optionsFile)); {
	case err == nil:
		o := Options{}
		if err := json.Unmarshal(old, &o); err != nil {
			return fmt.Errorf("read %s: %w", optionsFile, err)
		}
		o.Dir = s.dir // the file does not have it
		if o != s.options {
			return fmt.Errorf(`the existing sandbox was created %s; run "ovn-vpc sandbox down --purge" or use a different --dir`,
				describeMismatch(o, s.options))
		}
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read %s: %w", optionsFile, err)
	}

	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return fmt.Errorf("read directory: %w", err)
	}
	if len(entries) > 0 {
		return fmt.Errorf("directory is not empty (contains %q); use a new or empty directory", entries[0].Name())
	}

	data, err := json.Marshal(s.options)
	if err != nil {
		return fmt.Errorf("write %s: %w", optionsFile, err)
	}
	if err := os.WriteFile(s.filePath(optionsFile), append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("write %s: %w", optionsFile, err)
	}
	return nil
}

// describeMismatch describes how the stored options differ from the requested options.
func describeMismatch(stored, requested Options) string {
	switch {
	case stored.VXLAN && !requested.VXLAN:
		return "with --vxlan"
	case requested.VXLAN && !stored.VXLAN:
		return "without --vxlan"
	}
	return "with different options"
}

// lock prevents other processes from starting or stopping the sandbox until unlock is called.
func (s *Sandbox) lock() (unlock func(), err error) {
	dir, err := os.Open(s.dir)
	if err != nil {
		return nil, fmt.Errorf("lock directory %s: %w", s.dir, err)
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return nil, fmt.Errorf("lock directory %s: %w", s.dir, errors.Join(err, dir.Close()))
	}
	return func() { _ = dir.Close() }, nil // read-only, so Close cannot lose data
}

// listDaemons returns the sandbox's daemons in start order.
func (s *Sandbox) listDaemons() []Daemon {
	var daemons []Daemon
	names := s.NBServers()
	for i, name := range names {
		d := s.newDatabaseServer(name, s.bin.Root+schemaNB)
		if len(names) > 1 {
			d.Prepare = s.prepareClusterMember(i)
		}
		daemons = append(daemons, d)
	}
	if s.options.NoNorthd {
		return daemons
	}

	sb := s.newDatabaseServer("sb", s.bin.Root+schemaSB)
	if s.network.SBListener != "" {
		sb.Args = append([]string{"--remote=" + s.network.SBListener}, sb.Args...)
	}
	return append(daemons, sb, Daemon{
		Name: "northd", Program: "ovn-northd", Dir: s.dir, Binaries: s.bin, Preload: s.options.NorthdPreload,
		Args: []string{"--ovnnb-db=" + s.NB(), "--ovnsb-db=" + s.SB()},
		// If ovn-northd starts before a leader is elected, its reconnect backoff delays startup.
		Prepare: s.waitForLeader,
	})
}

// Start starts the daemons that are not running and waits until ovn-northd has processed the
// northbound database. On failure, it stops the daemons that it started.
func (s *Sandbox) Start(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	unlock, err := s.lock()
	if err != nil {
		return fmt.Errorf("start sandbox in %s: %w", s.dir, err)
	}
	defer unlock()

	var started []Daemon
	defer func() {
		if err != nil {
			err = fmt.Errorf("start sandbox in %s: %w", s.dir, err)
			for _, d := range slices.Backward(started) {
				err = errors.Join(err, d.Stop(context.WithoutCancel(ctx)))
			}
		}
	}()

	for _, d := range s.listDaemons() {
		running, err := d.Running()
		if err != nil {
			return err
		}
		if running {
			continue
		}
		if err := s.startDaemon(ctx, d); err != nil {
			return err
		}
		started = append(started, d)
	}

	return s.initDatabases(ctx)
}

func (s *Sandbox) startDaemon(ctx context.Context, d Daemon) error {
	if s.network.RunInNamespace == nil {
		return d.Start(ctx)
	}
	return s.network.RunInNamespace(d.Name, func() error { return d.Start(ctx) })
}

// Down stops all daemons and removes their sockets, but keeps the databases. It is idempotent.
func (s *Sandbox) Down(ctx context.Context) error {
	names := make([]string, 0, 3)
	for _, d := range s.listDaemons() {
		names = append(names, d.Name)
	}
	return s.Stop(ctx, names...)
}

// Stop stops the named daemons: "sb", "northd", or a name from NBServers. Start restarts them.
func (s *Sandbox) Stop(ctx context.Context, names ...string) error {
	if !fileExists(s.dir) {
		return nil
	}

	unlock, err := s.lock()
	if err != nil {
		return fmt.Errorf("stop sandbox in %s: %w", s.dir, err)
	}
	defer unlock()

	known := s.listDaemons()
	for _, name := range names {
		if !slices.ContainsFunc(known, func(d Daemon) bool { return d.Name == name }) {
			return fmt.Errorf("stop sandbox in %s: daemon %q not found", s.dir, name)
		}
	}

	var errs []error
	for _, d := range slices.Backward(known) {
		if slices.Contains(names, d.Name) {
			errs = append(errs, d.Stop(ctx))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("stop sandbox in %s: %w", s.dir, err)
	}
	return nil
}

// Signal sends a signal to the named daemon (see Stop). After SIGKILL, it waits for the daemon to
// exit.
func (s *Sandbox) Signal(ctx context.Context, name string, signal syscall.Signal) error {
	for _, d := range s.listDaemons() {
		if d.Name != name {
			continue
		}

		process, err := d.findProcess()
		if err == nil && process == nil {
			err = os.ErrProcessDone
		}
		if err == nil {
			err = process.Signal(signal)
		}
		if err == nil && signal == syscall.SIGKILL {
			_, err = waitForExit(ctx, process, exitTimeout)
		}

		if process != nil {
			err = errors.Join(err, process.Release())
		}
		if err != nil {
			return fmt.Errorf("sandbox in %s: send signal %q to %s: %w", s.dir, signal, name, err)
		}
		return nil
	}
	return fmt.Errorf("sandbox in %s: daemon %q not found", s.dir, name)
}

// Purge stops the sandbox and deletes its files. It also deletes the directory, unless that
// contains other files.
func (s *Sandbox) Purge(ctx context.Context) error {
	if err := s.Down(ctx); err != nil {
		return err
	}

	for _, d := range s.listDaemons() {
		for _, file := range d.allFiles() {
			if err := removeIfExists(file); err != nil {
				return fmt.Errorf("purge sandbox in %s: %w", s.dir, err)
			}
		}
	}

	if err := removeIfExists(s.filePath(optionsFile)); err != nil {
		return fmt.Errorf("purge sandbox in %s: %w", s.dir, err)
	}
	if err := removeIfExists(s.dir); err != nil && !errors.Is(err, syscall.ENOTEMPTY) {
		return fmt.Errorf("purge sandbox in %s: %w", s.dir, err)
	}
	return nil
}

// PurgeAll purges every sandbox in the directory tree at root.
func PurgeAll(ctx context.Context, root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // already purged, or removed by another process
		}
		if err != nil || entry.Name() != optionsFile {
			return err
		}
		s, err := Open(filepath.Dir(path))
		if err != nil {
			return err
		}
		return s.Purge(ctx)
	})
}

// Running reports whether all daemons are running.
func (s *Sandbox) Running() (bool, error) {
	for _, d := range s.listDaemons() {
		if running, err := d.Running(); err != nil || !running {
			return false, err
		}
	}
	return true, nil
}

// Dir returns the absolute path of the sandbox directory.
func (s *Sandbox) Dir() string { return s.dir }

// Binaries returns the OVN installation that the sandbox uses.
func (s *Sandbox) Binaries() *Binaries { return s.bin }

// NB returns the remote of the northbound database in the format of "ovn-nbctl --db". For a
// cluster, it is a comma-separated list.
func (s *Sandbox) NB() string {
	var remotes []string
	for _, name := range s.NBServers() {
		remotes = append(remotes, "unix:"+s.filePath(name+".sock"))
	}
	return strings.Join(remotes, ",")
}

// SB returns the remote of the southbound database, or "" if Options.NoNorthd is set.
func (s *Sandbox) SB() string {
	if s.options.NoNorthd {
		return ""
	}
	return "unix:" + s.filePath("sb.sock")
}

// Env returns the NAME=VALUE environment entries that point ovn-vpc and the OVN tools at the
// sandbox.
func (s *Sandbox) Env() []string {
	env := []string{"OVN_NB_DB=" + s.NB()}
	if sb := s.SB(); sb != "" {
		env = append(env, "OVN_SB_DB="+sb)
	}
	return env
}

// ctlTimeout keeps ovn-nbctl and ovn-sbctl from waiting forever if their caller is killed.
const ctlTimeout = "--timeout=300"

// NBCtl runs ovn-nbctl on the northbound database; see Binaries.Run.
func (s *Sandbox) NBCtl(ctx context.Context, args ...string) (string, error) {
	return s.bin.Run(ctx, "ovn-nbctl", append([]string{"--db=" + s.NB(), ctlTimeout}, args...)...)
}

// SBCtl runs ovn-sbctl on the southbound database; see Binaries.Run.
func (s *Sandbox) SBCtl(ctx context.Context, args ...string) (string, error) {
	return s.bin.Run(ctx, "ovn-sbctl", append([]string{"--db=" + s.SB(), ctlTimeout}, args...)...)
}

func (s *Sandbox) filePath(name string) string { return filepath.Join(s.dir, name) }
