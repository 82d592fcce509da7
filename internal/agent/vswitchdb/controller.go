package vswitchdb

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ControllerDirs has the directories in which ovn-controller keeps its files.
type ControllerDirs struct {
	// Run has the control socket. It is $OVN_RUNDIR.
	Run string
	// Config has the file system-id-override. It is $OVN_SYSCONFDIR.
	Config string
}

// SocketPattern matches the control sockets, which are named ovn-controller.PID.ctl.
func (d ControllerDirs) SocketPattern() string { return filepath.Join(d.Run, "ovn-controller.*.ctl") }

// FindChassisOverride returns the chassis name that ovn-controller uses instead of external_ids:system-id, or "" if
// there is none. That name comes from the option -n, or else from the file system-id-override (ovn-controller(8)).
// isComplete is false if the option is unknown, because no ovn-controller is visible.
func (d ControllerDirs) FindChassisOverride() (name string, isComplete bool) {
	option, isVisible := d.FindChassisOption()
	return cmp.Or(option, d.ReadOverrideFile()), isVisible
}

// FindChassisOption returns the value of ovn-controller's option -n, or "" if it has none or is not visible.
func (d ControllerDirs) FindChassisOption() (name string, isVisible bool) {
	var options []string
	sockets, _ := filepath.Glob(d.SocketPattern()) // a directory with a malformed pattern has no match
	for _, socket := range sockets {
		if args, isVisible := ReadControllerArgs(socket); isVisible {
			options = append(options, args.FindOption("-n", "--chassis"))
		}
	}

	// A host can run further ovn-controllers, each with its own -n. The one without that option stands for the host.
	if len(options) > 0 && !slices.Contains(options, "") {
		return options[0], true
	}
	return "", len(options) > 0
}

// ReadOverrideFile returns the chassis name in the file system-id-override, or "" if there is none.
func (d ControllerDirs) ReadOverrideFile() string {
	content, _ := os.ReadFile(filepath.Join(d.Config, "system-id-override")) // ovn-controller ignores errors too
	name, _, _ := strings.Cut(string(content), "\n")
	return name
}

// ControllerArgs is the command line of an ovn-controller, without the program.
type ControllerArgs []string

// ReadControllerArgs returns the command line of the ovn-controller that has a control socket. isVisible is false if
// the process has ended or runs in a container. The PID in the socket's name may then belong to another program.
func ReadControllerArgs(socket string) (args ControllerArgs, isVisible bool) {
	pid := strings.Split(filepath.Base(socket), ".")[1]
	commandLine, err := os.ReadFile(filepath.Join("/proc", pid, "cmdline"))
	if err != nil {
		return nil, false
	}

	// The program is not the first word if a wrapper such as valgrind runs it.
	words := strings.Split(string(commandLine), "\x00")
	program := slices.IndexFunc(words, func(word string) bool { return filepath.Base(word) == "ovn-controller" })
	if program < 0 {
		return nil, false
	}
	return words[program+1:], true
}

// FindOption returns the last value of an option with any of the names, or "" if there is none. As in getopt_long(3),
// the forms are "-n VALUE", "-nVALUE", "--chassis VALUE" and "--chassis=VALUE".
func (args ControllerArgs) FindOption(names ...string) string {
	var value string
	for i, arg := range args {
		for _, name := range names {
			prefix := name
			if strings.HasPrefix(name, "--") {
				prefix += "="
			}

			switch {
			case arg == name && i+1 < len(args):
				value = args[i+1]
			case strings.HasPrefix(arg, prefix):
				value = strings.TrimPrefix(arg, prefix)
			}
		}
	}
	return value
}
