package sbdb

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// reconnectDelay is the time between a Watcher's attempts to monitor the southbound database.
const reconnectDelay = 3 * time.Second

// Watcher keeps a monitor of the southbound database running. It is not safe for concurrent use.
type Watcher struct {
	options nbdb.Options
	monitor func(context.Context, Southbound) error
	failed  func(context.Context, error)

	remotes string             // of the running monitor
	cancel  context.CancelFunc // nil before the first call of Start
	running sync.WaitGroup
}

// NewWatcher returns a Watcher that calls monitor repeatedly, but never concurrently, and passes its
// errors to failed. monitor must block until its context ends or it fails.
func NewWatcher(options nbdb.Options, monitor func(context.Context, Southbound) error, failed func(context.Context, error)) *Watcher {
	return &Watcher{options: options, monitor: monitor, failed: failed}
}

// Start runs the monitor in the background until Stop. It connects to the database addresses in the options or, if
// there are none, to controllerRemotes, which the host's ovn-controller uses. It does nothing if it already monitors them.
func (w *Watcher) Start(controllerRemotes string) {
	options := w.options
	options.Remotes = cmp.Or(options.Remotes, controllerRemotes)
	if w.cancel != nil && options.Remotes == w.remotes {
		return
	}

	w.Stop()
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.remotes = options.Remotes

	w.running.Go(func() {
		for ctx.Err() == nil {
			if err := w.connectAndMonitor(ctx, options); ctx.Err() == nil {
				w.failed(ctx, err)
			}
			sleep.For(ctx, reconnectDelay)
		}
	})
}

// Stop ends the monitor and waits for its connection to close.
func (w *Watcher) Stop() {
	if w.cancel != nil {
		w.cancel()
		w.running.Wait()
	}
}

func (w *Watcher) connectAndMonitor(ctx context.Context, options nbdb.Options) error {
	client, err := nbdb.New(options)
	if err != nil {
		return err
	}
	defer client.Close()
	return w.monitor(ctx, Southbound{Client: client})
}
