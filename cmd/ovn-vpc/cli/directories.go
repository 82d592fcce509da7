package cli

import (
	"cmp"
	"path/filepath"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// This file finds the sockets and files of OVN and Open vSwitch, with the variables that their own programs follow.

// findOVNRunDir returns the directory with the sockets of OVN's daemons.
func (a *app) findOVNRunDir() string { return cmp.Or(a.getenv("OVN_RUNDIR"), "/var/run/ovn") }

func (a *app) findDefaultNB() string {
	return "unix:" + filepath.Join(a.findOVNRunDir(), "ovnnb_db.sock")
}

func (a *app) findDefaultSB() string {
	return "unix:" + filepath.Join(a.findOVNRunDir(), "ovnsb_db.sock")
}

func (a *app) findDefaultOVS() string {
	dir := cmp.Or(a.getenv("OVS_RUNDIR"), nbdb.DefaultOVSRunDir)
	return "unix:" + filepath.Join(dir, "db.sock")
}

func (a *app) findControllerDirs() vswitchdb.ControllerDirs {
	return vswitchdb.ControllerDirs{Run: a.findOVNRunDir(), Config: cmp.Or(a.getenv("OVN_SYSCONFDIR"), "/etc")}
}
