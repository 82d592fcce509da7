package agent

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
)

// chassisOverrideFile is the file in the state directory with the last value of ovn-controller's option -n.
const chassisOverrideFile = "chassis-override"

// ResolveChassisOverride returns the chassis name that ovn-controller uses instead of external_ids:system-id, or ""
// if there is none. The name is also valid together with an error, which concerns only the file in stateDir.
func ResolveChassisOverride(controller vswitchdb.ControllerDirs, stateDir string) (string, error) {
	option, err := recallChassisOption(controller, stateDir)
	return cmp.Or(option, controller.ReadOverrideFile()), err
}

// recallChassisOption returns the present or the last value of ovn-controller's option -n.
//
// Only a running ovn-controller shows its option -n, so the name is remembered in stateDir. Suppose that the agent
// starts first after a reboot. Under the name in system-id, it would take its guests for those of another chassis.
func recallChassisOption(controller vswitchdb.ControllerDirs, stateDir string) (string, error) {
	name, isVisible := controller.FindChassisOption()

	path := filepath.Join(stateDir, chassisOverrideFile)
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return name, fmt.Errorf("reading the previous chassis name: %w", err)
	}
	remembered := string(content)

	if !isVisible || name == remembered {
		return remembered, nil
	}

	if err := os.MkdirAll(stateDir, 0o700); err != nil {
		return name, fmt.Errorf("saving the chassis name: %w", err)
	}
	if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
		return name, fmt.Errorf("saving the chassis name: %w", err)
	}
	return name, nil
}
