package plug

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// task reconciles one logical port. Its snapshot of the port stays valid while it runs, because the
// queue runs only one task per port at a time.
//
// session.syncPorts creates the tasks; start reading at reconcile. A task stores its progress in the interface's
// external_ids, so that the agent can continue after a crash:
//
//	addToBridge --> plugging --plugInterface--> plugged --unplugInterface--> unplugging --> row deleted
type task struct {
	*session
	kernel kernel
	port   string
	want   *desiredPlug       // nil if the port should be unplugged
	have   []managedInterface // existing interfaces; all but the first are duplicates
	vs     *vswitchdb.VSwitch
}

// inputVersion identifies the desired and actual state. A failed port is retried immediately when
// it changes.
func (t *task) inputVersion() string {
	v := ""
	if t.want != nil {
		v = t.want.digest + fmt.Sprint(t.want.plugConfig)
	}
	for _, iface := range t.have {
		v += " " + iface.UUID + iface.state()
	}
	return v
}

// isUpToDate reports whether the Open vSwitch database shows the port in its desired state. It does
// not check the kernel.
func (t *task) isUpToDate() bool {
	if t.want == nil || t.want.err != nil || len(t.have) != 1 {
		return false
	}

	iface := t.have[0]
	isPlugged := iface.state() == statePlugged && iface.matchesSpec(t.want) && iface.bridge == t.bridge
	hasError := iface.ExternalIDs[keyError] != ""
	return isPlugged && !hasError && !isHookUnfinished(iface.ExternalIDs[keyPostCreate])
}

func isHookUnfinished(text string) bool {
	state := parseExecution(text).State
	return state == hookPending || state == hookRunning
}

// run reconciles the port, and logs and records any error or panic. It is the job passed to the queue.
func (t *task) run(ctx context.Context, releaseSlot func()) (changed bool, err error) {
	log := t.opts.Log.With("port", t.port)
	err = t.opts.Panics.Run(log, panics.Plugs, func() (err error) {
		changed, err = t.reconcile(ctx, releaseSlot)
		return err
	})
	if err == nil || ctx.Err() != nil {
		return changed, err
	}

	t.metrics.failures.Inc()
	log.WarnContext(ctx, "failed to reconcile port, retrying", "error", err)
	if recordErr := t.opts.Panics.Run(log, panics.Plugs, func() error { return t.recordError(ctx, err) }); recordErr != nil {
		log.WarnContext(ctx, "failed to record the error in Open vSwitch", "error", recordErr)
	}
	return changed, err
}

// reconcile takes the next step toward the desired state and reports whether it changed anything.
// Recreating an interface takes two calls: one to unplug it and one to plug it again.
func (t *task) reconcile(ctx context.Context, releaseSlot func()) (changed bool, err error) {
	if removed, err := t.enforceHostPolicy(ctx, releaseSlot); removed || err != nil {
		return removed, err
	}

	switch {
	case t.want == nil:
		if err := t.confirmRemoval(ctx); err != nil {
			return false, err
		}
		return true, t.unplugAll(ctx, t.have, releaseSlot)
	case t.want.err != nil:
		return false, t.want.err
	case len(t.have) == 0:
		iface, err := t.addToBridge(ctx)
		if err != nil {
			return false, err
		}
		t.have = []managedInterface{iface}
		return true, t.plugInterface(ctx, iface, nil, releaseSlot)
	case len(t.have) > 1:
		return true, t.unplugAll(ctx, t.have[1:], releaseSlot)
	}

	// The port is desired, and has exactly one interface. Remove that interface if it cannot be kept.
	iface := t.have[0]
	if iface.state() == stateUnplugging || iface.needsRecreate(t.want) || iface.bridge != t.bridge {
		return true, t.unplugAll(ctx, t.have, releaseSlot)
	}

	// Repair what is missing in the kernel.
	resolvConfErr := t.kernel.syncResolvConf(t.want.plugConfig) // must not keep the interface from being repaired
	exists, err := t.kernel.plugExists(t.want.plugConfig, iface.Name)
	if err != nil {
		return false, err
	}
	if !exists || iface.state() != statePlugged {
		return true, t.plugInterface(ctx, iface, &iface.config, releaseSlot)
	}
	if err := t.kernel.ensureLinkUp(t.want.plugConfig, iface.Name); err != nil {
		return false, err
	}

	if !iface.matchesSpec(t.want) {
		return true, t.updateInterface(ctx, iface, releaseSlot)
	}
	if resolvConfErr != nil {
		return false, resolvConfErr
	}

	// The interface is as desired. An old error or the hook may be left.
	if iface.ExternalIDs[keyError] != "" {
		if err := t.setExternalIDs(ctx, iface, map[string]string{keyError: ""}); err != nil {
			return false, err
		}
		changed = true
	}
	hookChanged, err := t.runPostCreateHook(ctx, iface, releaseSlot)
	return changed || hookChanged, err
}

// confirmRemoval queries the southbound database directly and returns an error if the port should
// still be plugged here. Rows also disappear from the monitor when the chassis registers again, and
// guests must keep their interfaces in that case.
func (t *task) confirmRemoval(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.opts.Timeout)
	defer cancel()

	request, chassis, err := t.sb.ReadRequest(ctx, t.port)
	if err != nil {
		return err
	}
	if request == nil {
		return nil
	}
	if w := parseDesiredPlug(*request, t.opts.Owner, t.chassis); w == nil {
		return nil
	}

	for _, name := range t.chassisNames {
		if slices.Contains(chassis, name) {
			return errors.New("port requests this chassis but has not appeared in the southbound monitor yet")
		}
	}
	return nil
}

// formatNow returns the current time in the format used in external_ids.
func (t *task) formatNow() string { return t.opts.Now().UTC().Format(time.RFC3339) }

// setExternalIDs updates the given external_ids of an interface. An empty value deletes the key.
func (t *task) setExternalIDs(ctx context.Context, iface managedInterface, ids map[string]string) error {
	ctx, cancel := context.WithTimeout(ctx, t.opts.Timeout)
	defer cancel()
	if err := t.ovs.SetInterface(ctx, iface.UUID, iface.ownershipLabels(), ids); err != nil {
		return fmt.Errorf("updating external_ids of interface %s: %w", iface.Name, err)
	}
	return nil
}

// desiredExternalIDs returns the external_ids that describe the desired plug.
func (t *task) desiredExternalIDs() (map[string]string, error) {
	text, err := json.Marshal(t.want.plugConfig)
	if err != nil {
		return nil, fmt.Errorf("encoding plug configuration of %s: %w", t.want.Attachment, err)
	}
	return map[string]string{
		vswitchdb.KeyIfaceID:     t.port,
		vswitchdb.KeyAttachedMAC: string(t.want.MAC),
		translate.KeyOwner:       t.opts.Owner,
		keyAttachment:            t.want.Attachment,
		keyPlugConfig:            string(text),
		keyDigest:                t.want.digest,
	}, nil
}

// addToBridge inserts the interface into the Open vSwitch database. This comes before any change in
// the kernel, so that the agent can find a partially created interface after a crash.
func (t *task) addToBridge(ctx context.Context) (managedInterface, error) {
	name, err := t.chooseInterfaceName()
	if err != nil {
		return managedInterface{}, err
	}

	ids, err := t.desiredExternalIDs()
	if err != nil {
		return managedInterface{}, err
	}
	ids[keyState] = statePlugging
	ids[keySince] = t.formatNow()
	delete(ids, vswitchdb.KeyIfaceID) // see plugInterface

	i := vswitchdb.NewInterface{Name: name, ExternalIDs: ids}
	if t.want.Plug.Type == model.PlugInternal {
		i.Type = "internal"
		i.MAC = string(t.want.MAC)
		i.MTU = t.want.Net.MTU
	}

	// The agent may just have unplugged an interface with this name. If ovs-vswitchd saw the old row go and the new
	// row come together, it would keep its socket on the deleted device. So ensureDevice waits until it has seen this type.
	if t.kernel.userspace {
		i.Type = typeClosed
	}

	ctx, cancel := context.WithTimeout(ctx, t.opts.Timeout)
	defer cancel()
	if err := t.ovs.AddInterface(ctx, t.bridge, i); err != nil {
		return managedInterface{}, fmt.Errorf("adding interface %s to bridge %s: %w", name, t.bridge, err)
	}

	// Read the interface back, because the next steps need its UUID.
	vs, err := t.ovs.ReadVSwitch(ctx)
	if err != nil {
		return managedInterface{}, err
	}
	for _, have := range t.interfacesByPort(vs)[t.port] {
		if have.Name == name {
			return have, nil
		}
	}
	return managedInterface{}, fmt.Errorf("interface %s not found on bridge %s after adding it", name, t.bridge)
}

// chooseInterfaceName returns a name that is free in both Open vSwitch and the kernel.
func (t *task) chooseInterfaceName() (string, error) {
	used := map[string]bool{}
	for bridge, b := range t.vs.Bridges {
		used[bridge] = true
		for _, i := range b.Interfaces {
			used[i.Name] = true
			if i.ExternalIDs[vswitchdb.KeyIfaceID] == t.port {
				return "", fmt.Errorf("unmanaged interface %s already has iface-id %s; remove it or unset spec.plug", i.Name, t.port)
			}
		}
	}

	const attempts = 100
	for attempt := range attempts {
		name := interfaceName(t.opts.Owner, t.want.plugConfig, attempt)
		taken, err := t.kernel.isNameTaken(name, t.want.plugConfig)
		if err != nil {
			return "", err
		}
		if !taken && !used[name] {
			return name, nil
		}
		if name == t.want.Plug.Name { // the spec sets the name, so there is no other to try
			return "", fmt.Errorf("interface %s: %w", name, errUnmanaged)
		}
	}
	return "", fmt.Errorf("no free interface name found after %d attempts", attempts)
}

// plugInterface creates the interface in the kernel and runs its post-create hook. old is the
// previous, possibly partly applied configuration, or nil for a new interface.
func (t *task) plugInterface(ctx context.Context, iface managedInterface, old *plugConfig, releaseSlot func()) error {
	if iface.state() != statePlugging || iface.ExternalIDs[keyPostCreate] != "" {
		// The kernel interface was lost, for example in a reboot. Reset the stored state first, so
		// that the agent resumes plugging it after a crash.
		ids, err := t.desiredExternalIDs()
		if err != nil {
			return err
		}
		ids[keyState] = statePlugging
		ids[keySince] = t.formatNow()
		ids[keyPostCreate] = ""
		if err := t.setExternalIDs(ctx, iface, ids); err != nil {
			return err
		}
	}

	if err := t.ensureDevice(ctx, iface, old, releaseSlot); err != nil {
		return err
	}
	if err := t.waitUntilOpened(ctx, iface); err != nil {
		return err
	}

	// The iface-id makes OVN report the port as up, so a new row gets it last.
	ids, err := t.desiredExternalIDs()
	if err != nil {
		return err
	}
	ids[keyState] = statePlugged
	ids[keySince] = t.formatNow()
	ids[keyError] = ""
	if len(t.want.Plug.PostCreateExec) > 0 {
		ids[keyPostCreate] = Execution{State: hookPending}.String()
	}
	if err := t.setExternalIDs(ctx, iface, ids); err != nil {
		return err
	}

	t.metrics.plugs.Inc()
	t.metrics.plugDuration.Observe(t.opts.Now().Sub(t.queue.queuedAt(t.port)).Seconds())
	t.opts.Log.InfoContext(ctx, "plugged", "attachment", t.want.Attachment, "interface", iface.Name, "type", t.want.Plug.Type)

	if t.isOffline() {
		return nil // The hook stays pending: it could start a guest that has moved to another chassis.
	}
	iface.ExternalIDs = ids
	_, err = t.runPostCreateHook(ctx, iface, releaseSlot)
	return err
}

// waitUntilOpened waits for ovs-vswitchd to open the interface, and then sets it up again. On
// opening, ovs-vswitchd writes back flags that it may have read while the interface was still down.
// A timeout is not an error, because every full sync checks the flag too.
func (t *task) waitUntilOpened(ctx context.Context, iface managedInterface) error {
	waitCtx, cancel := context.WithTimeout(ctx, vswitchdTimeout)
	defer cancel()
	err := pollUntil(waitCtx, func() (bool, error) {
		ofport, err := t.ovs.ReadOFPort(waitCtx, iface.UUID)
		return ofport > 0, err // it is negative while the device is missing, as after a reboot
	})
	if err != nil && waitCtx.Err() == nil {
		return fmt.Errorf("waiting for ovs-vswitchd to open %s: %w", iface.Name, err)
	}
	return t.kernel.ensureLinkUp(t.want.plugConfig, iface.Name)
}

// updateInterface applies a changed spec to an existing interface in place.
func (t *task) updateInterface(ctx context.Context, iface managedInterface, releaseSlot func()) error {
	if err := t.configureInterface(ctx, iface.Name, &iface.config); err != nil {
		return err
	}

	ids, err := t.desiredExternalIDs()
	if err != nil {
		return err
	}
	ids[keyError] = ""
	if err := t.setExternalIDs(ctx, iface, ids); err != nil {
		return err
	}

	t.opts.Log.InfoContext(ctx, "updated", "attachment", t.want.Attachment, "interface", iface.Name)
	_, err = t.runPostCreateHook(ctx, iface, releaseSlot)
	return err
}

// runPostCreateHook runs the post-create hook if it is pending, and reports whether the hook's
// state changed. A hook runs at most once: if the agent stopped while it was running, it is marked
// as interrupted.
func (t *task) runPostCreateHook(ctx context.Context, iface managedInterface, releaseSlot func()) (changed bool, err error) {
	result := parseExecution(iface.ExternalIDs[keyPostCreate])
	switch result.State {
	case hookPending:
		if len(t.want.Plug.PostCreateExec) == 0 { // the spec no longer has the hook
			return true, t.setExternalIDs(ctx, iface, map[string]string{keyPostCreate: ""})
		}
	case hookRunning:
		result.State = hookInterrupted
		result.Error = "the agent was stopped"
		return true, t.setExternalIDs(ctx, iface, map[string]string{keyPostCreate: result.String()})
	default:
		return false, nil
	}

	running := Execution{State: hookRunning, Started: t.formatNow()}
	if err := t.setExternalIDs(ctx, iface, map[string]string{keyPostCreate: running.String()}); err != nil {
		return true, err
	}
	result = t.runHook(ctx, "post-create", t.want.Plug.PostCreateExec, t.want.plugConfig, iface.Name, releaseSlot)
	return true, t.setExternalIDs(context.WithoutCancel(ctx), iface, map[string]string{keyPostCreate: result.String()})
}

// runHook runs a hook and logs the result. It releases the worker slot first, so that a slow hook
// does not delay other ports.
func (t *task) runHook(ctx context.Context, name string, argv []string, cfg plugConfig, ifname string, releaseSlot func()) Execution {
	releaseSlot()
	startedAt := t.opts.Now()
	result := t.hooks.run(ctx, argv, cfg, ifname)
	t.metrics.hookDuration.WithLabelValues(name, result.State).Observe(t.opts.Now().Sub(startedAt).Seconds())

	log := t.opts.Log.InfoContext
	if result.State != HookDone {
		log = t.opts.Log.WarnContext
	}
	log(ctx, name+" hook", "attachment", cfg.Attachment, "interface", ifname, "program", argv[0], "result", result.String())
	return result
}

func (t *task) unplugAll(ctx context.Context, interfaces []managedInterface, releaseSlot func()) error {
	var errs []error
	for _, iface := range interfaces {
		errs = append(errs, t.unplugInterface(ctx, iface, releaseSlot))
	}
	return errors.Join(errs...)
}

// unplugInterface removes an interface from the kernel and runs its post-delete hook.
// The Open vSwitch row is deleted last, so that the agent can resume after a crash.
//
// A row must keep its iface-id until it is deleted. If a busy ovn-controller sees the removal of that key together with
// the deletion, it does not release the port, and later crashes on its pointer to the row.
func (t *task) unplugInterface(ctx context.Context, iface managedInterface, releaseSlot func()) error {
	// The first attempt stores a state for the hook, even if the plug has none. A later attempt skips this step.
	stored := parseExecution(iface.ExternalIDs[keyPostDelete])
	if stored.State == "" {
		stored.State = hookPending
		ids := map[string]string{keyState: stateUnplugging, keySince: t.formatNow(), keyPostDelete: stored.String()}
		if err := t.setExternalIDs(ctx, iface, ids); err != nil {
			return err
		}
	}

	if err := t.kernel.removePlug(iface.config, iface.Name); err != nil {
		return err
	}
	result, err := t.runPostDeleteHook(ctx, iface, stored, releaseSlot)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.opts.Timeout)
	defer cancel()
	bridgeIDs := t.removalExternalIDs(iface, result)
	if err := t.ovs.RemoveInterface(ctx, iface.Interface, iface.ownershipLabels(), t.bridge, bridgeIDs); err != nil {
		return fmt.Errorf("removing interface %s: %w", iface.Name, err)
	}

	t.metrics.unplugs.Inc()
	t.opts.Log.InfoContext(ctx, "unplugged", "attachment", iface.config.Attachment, "interface", iface.Name)
	return nil
}

// runPostDeleteHook runs the post-delete hook if its stored state is pending, and reports it as
// interrupted otherwise. It returns nil if the plug has no such hook.
func (t *task) runPostDeleteHook(ctx context.Context, iface managedInterface, stored Execution, releaseSlot func()) (*Execution, error) {
	argv := iface.config.Plug.PostDeleteExec
	if len(argv) == 0 {
		return nil, nil
	}
	if stored.State != hookPending {
		stored.State = hookInterrupted
		stored.Error = "the agent was stopped"
		return &stored, nil
	}

	running := Execution{State: hookRunning, Started: t.formatNow()}
	if err := t.setExternalIDs(ctx, iface, map[string]string{keyPostDelete: running.String()}); err != nil {
		return nil, err
	}
	result := t.runHook(ctx, "post-delete", argv, iface.config, iface.Name, releaseSlot)
	return &result, nil
}
