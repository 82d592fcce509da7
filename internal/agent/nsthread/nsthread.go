// Package nsthread runs functions on OS threads that may switch namespaces. It also removes the names
// of network namespaces, which can need such a thread.
package nsthread

import (
	"fmt"
	"runtime"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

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

// runWithPrivateMounts runs f in a temporary copy of the mount namespace, so that its mounts and unmounts
// affect nobody else. A panic in f is returned as a *panics.Error.
func runWithPrivateMounts(f func() error) error {
	result := make(chan error, 1)
	go func() {
		// The thread stays locked, so the runtime ends it, and the namespace with it.
		runtime.LockOSThread()

		// The runtime cannot end the main thread. While this goroutine occupies it, the next one gets another.
		if unix.Gettid() == unix.Getpid() {
			defer runtime.UnlockOSThread()
			result <- runWithPrivateMounts(f)
			return
		}

		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			result <- fmt.Errorf("creating a mount namespace: %w", err)
			return
		}
		if err := unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
			result <- fmt.Errorf("making the mounts private: %w", err)
			return
		}
		result <- panics.Catch(f)
	}()
	return <-result
}
