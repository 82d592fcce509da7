package engine

import (
	"context"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
)

// The planner does not read the southbound database itself. An operation passes it these two functions,
// with which it checks the chassis that a spec names. If a function is nil, the planner skips that check.

// chassisReader returns a plan.Request.ReadChassis, which maps the name of each chassis to its hostname.
// It reads the chassis on first use, and its second result is false if that has failed.
func (e *Engine) chassisReader(ctx context.Context) func() (map[string]string, bool) {
	if e.SB == nil {
		return nil
	}
	return sync.OnceValues(func() (map[string]string, bool) {
		ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
		defer cancel()
		hostnames, err := e.SB.ReadHostnames(ctx)
		e.logSouthboundError(err)
		return hostnames, err == nil
	})
}

// mappingChecker returns a plan.Request.FindUnmapped, which lists the chassis that have no bridge mapping for a
// physical network. After an error it stops reading, so that an unreachable southbound database delays an
// operation only once.
func (e *Engine) mappingChecker(ctx context.Context) func(string, []string) []string {
	// HideHosts is set for a caller who may not list the chassis, such as a tenant. The result is only used for
	// warnings, which would tell that caller the names of hosts and how they are configured.
	if e.SB == nil || e.HideHosts {
		return nil
	}

	hasFailed := false
	return func(physicalNetwork string, chassis []string) (unmapped []string) {
		if hasFailed {
			return nil
		}

		ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
		defer cancel()
		configs, err := e.SB.ReadChassisConfigs(ctx, chassis)
		e.logSouthboundError(err)
		hasFailed = err != nil

		for _, name := range chassis {
			if config, isRegistered := configs[name]; isRegistered && !health.HasBridgeMapping(config, physicalNetwork) {
				unmapped = append(unmapped, name)
			}
		}
		return unmapped
	}
}
