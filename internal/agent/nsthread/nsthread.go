// Package nsthread runs functions on OS threads that may switch network namespaces.
package nsthread

import (
	"fmt"
	"runtime"

	"github.com/vishvananda/netns"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// Run runs f on a dedicated OS thread, so that f may switch network namespaces. If
// the original namespace cannot be restored, the thread stays locked and the runtime discards it.
// A panic in f is returned as a *panics.Error.
func Run(f func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		original, err := netns.Get()
		if err != nil {
			runtime.UnlockOSThread()
			result <- fmt.Errorf("reading the thread's network namespace: %w", err)
			return
		}
		defer original.Close()

		err = panics.Catch(f)
		if netns.Set(original) == nil {
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

// RunIn runs f in a network namespace. Goroutines that f starts run outside it.
func RunIn(ns netns.NsHandle, f func() error) error {
	return Run(func() error {
		if err := netns.Set(ns); err != nil {
			return fmt.Errorf("entering network namespace: %w", err)
		}
		return f()
	})
}
