package plug

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// searchState is the progress of a session's search for orphans.
type searchState int

const (
	searchPending searchState = iota
	searchFailed              // each full sync searches again
	searchDone
)

// removeOrphans deletes kernel interfaces, network namespaces and resolv.conf files that have the
// agent's alias but are neither desired nor present in Open vSwitch. Deleting a port from Open
// vSwitch manually leaves such orphans behind.
func (s *session) removeOrphans(ctx context.Context, want map[string]*desiredPlug, have map[string][]managedInterface) error {
	var errs []error
	isOrphan := func(alias string) bool {
		port, managed := strings.CutPrefix(alias, ownershipAliasPrefix(s.kernel.owner, s.chassis))
		if !managed || want[port] != nil || len(have[port]) > 0 || s.queue.busyPorts()[port] {
			return false
		}

		// The monitor may have missed the port, so ask the database before deleting anything.
		err := (&task{session: s, port: port}).confirmRemoval(ctx)
		errs = append(errs, err)
		return err == nil
	}

	// If an interface comes or goes during the dump, LinkList returns an incomplete list and ErrDumpInterrupted.
	// The orphans in that list can go now, and the error makes the caller search again.
	links, err := netlink.LinkList()
	if err != nil {
		errs = append(errs, fmt.Errorf("listing interfaces: %w", err))
	}
	for _, link := range links {
		if a := link.Attrs(); isOrphan(a.Alias) {
			s.opts.Log.InfoContext(ctx, "removing orphan", "interface", a.Name)
			errs = append(errs, netlink.LinkDel(link))
		}
	}

	entries, err := os.ReadDir(s.kernel.netnsDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, fmt.Errorf("listing network namespaces: %w", err))
	}
	for _, entry := range entries {
		path := filepath.Join(s.kernel.netnsDir, entry.Name())
		if alias := readNetnsAlias(path); isOrphan(alias) {
			s.opts.Log.InfoContext(ctx, "removing orphan", "namespace", path)
			errs = append(errs, removeNetns(path, alias))
		}
	}

	entries, err = os.ReadDir(s.kernel.netnsEtcDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, fmt.Errorf("listing the files of network namespaces: %w", err))
	}
	for _, entry := range entries {
		path := s.kernel.resolvConfPath(entry.Name())
		if _, alias, err := readResolvConf(path); err == nil && isOrphan(alias) {
			s.opts.Log.InfoContext(ctx, "removing orphan", "file", path)
			errs = append(errs, removeResolvConf(path, alias))
		}
	}

	return errors.Join(errs...)
}

// readNetnsAlias returns the alias of the network namespace at path, or "" if it cannot be read.
func readNetnsAlias(path string) string {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil || st.Type != unix.NSFS_MAGIC {
		return ""
	}

	ns, err := netns.GetFromPath(path)
	if err != nil {
		return ""
	}
	defer ns.Close()

	alias, err := loopbackAlias(ns)
	if err != nil {
		return "" // not a network namespace
	}
	return alias
}
