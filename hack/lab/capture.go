package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Frame is a captured Ethernet frame.
type Frame struct {
	Data []byte
	// Outgoing is true for a sent frame and false for a received frame.
	Outgoing bool
}

// Capture records the frames on an interface. It is safe for concurrent use.
type Capture struct {
	file     *os.File // the packet(7) socket
	keep     func(Frame) bool
	done     chan struct{} // closed when readLoop returns
	stopOnce sync.Once

	mu      sync.Mutex
	changed *sync.Cond
	frames  []Frame
	stopped bool
	err     error
}

// captureBuffer is the size of the socket's receive buffer, in bytes.
const captureBuffer = 8 << 20

// Capture starts recording the frames on the guest's interface that satisfy keep. A nil keep
// records all frames. The capture runs until Stop is called or the guest is unplugged.
func (g *Guest) Capture(keep func(Frame) bool) (*Capture, error) {
	c, err := g.ns.startCapture(guestPort, keep)
	if err != nil {
		return nil, fmt.Errorf("capture in %s: %w", g.Spec.Name, err)
	}
	return c, nil
}

// Send transmits raw Ethernet frames from the guest's interface (packet(7)).
func (g *Guest) Send(frames ...[]byte) error {
	socket, err := g.ns.openPacketSocket(guestPort, 0)
	if err == nil {
		for i := 0; i < len(frames) && err == nil; i++ {
			_, err = socket.Write(frames[i])
		}
		err = errors.Join(err, socket.Close())
	}
	if err != nil {
		return fmt.Errorf("send a frame from %s: %w", g.Spec.Name, err)
	}
	return nil
}

// openPacketSocket opens a packet(7) socket that receives the given EtherType on an interface. With
// protocol 0, the socket can only send.
func (n *namespace) openPacketSocket(name string, protocol uint16) (*os.File, error) {
	var file *os.File
	err := n.runInside(func() error {
		device, err := net.InterfaceByName(name)
		if err != nil {
			return fmt.Errorf("find %s: %w", name, err)
		}
		// Use protocol 0 until the socket is bound, so that it gets no frames from other
		// interfaces.
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open a packet socket: %w", err)
		}
		file = os.NewFile(uintptr(fd), "packet:"+name)
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBuffer); err != nil {
			return errors.Join(fmt.Errorf("set packet socket buffer size: %w", err), file.Close())
		}
		bigEndianProtocol := protocol<<8 | protocol>>8
		if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: bigEndianProtocol, Ifindex: device.Index}); err != nil {
			return errors.Join(fmt.Errorf("bind a packet socket to %s: %w", name, err), file.Close())
		}
		return nil
	})
	return file, err
}

// startCapture starts recording frames on the named interface.
func (n *namespace) startCapture(name string, keep func(Frame) bool) (*Capture, error) {
	file, err := n.openPacketSocket(name, unix.ETH_P_ALL)
	if err != nil {
		return nil, err
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if keep == nil {
		keep = func(Frame) bool { return true }
	}
	c := &Capture{file: file, keep: keep, done: make(chan struct{})}
	c.changed = sync.NewCond(&c.mu)
	n.closeOnRelease(captureCloser{c})
	go c.readLoop(raw)
	return c, nil
}

// captureCloser adapts a Capture to io.Closer.
type captureCloser struct{ *Capture }

// Close stops the capture. Capture errors remain available from Stop.
func (c captureCloser) Close() error {
	_, _ = c.Stop()
	return nil
}

// readLoop reads frames until Stop sets the socket's deadline.
func (c *Capture) readLoop(raw syscall.RawConn) {
	defer close(c.done)
	defer c.markStopped()
	err := raw.Read(func(fd uintptr) bool {
		c.drainSocket(int(fd))
		return false // wait for more
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = raw.Control(func(fd uintptr) {
			c.drainSocket(int(fd))
			c.checkDrops(int(fd))
		})
	}
	if err != nil {
		c.recordError(fmt.Errorf("read frames: %w", err))
	}
}

// markStopped wakes the callers of Wait after the last frame.
func (c *Capture) markStopped() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	c.changed.Broadcast()
}

// drainSocket reads all queued frames without blocking.
func (c *Capture) drainSocket(fd int) {
	buffer := make([]byte, 1<<16)
	for {
		n, from, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN):
			return
		case err != nil:
			c.recordError(fmt.Errorf("read a frame: %w", err))
			return
		}
		link, ok := from.(*unix.SockaddrLinklayer)
		frame := Frame{Data: append([]byte(nil), buffer[:n]...), Outgoing: ok && link.Pkttype == unix.PACKET_OUTGOING}
		if c.keep(frame) {
			c.mu.Lock()
			c.frames = append(c.frames, frame)
			c.changed.Broadcast()
			c.mu.Unlock()
		}
	}
}

// checkDrops records an error if the socket buffer overflowed, because frame counts would be wrong.
func (c *Capture) checkDrops(fd int) {
	stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		c.recordError(fmt.Errorf("read the socket's statistics: %w", err))
	} else if stats.Drops > 0 {
		c.recordError(fmt.Errorf("%d of %d frames were dropped: the capture is too slow", stats.Drops, stats.Packets))
	}
}

func (c *Capture) recordError(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = errors.Join(c.err, err)
	c.changed.Broadcast()
}

// Frames returns the frames recorded so far.
func (c *Capture) Frames() []Frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]Frame(nil), c.frames...)
}

// Wait returns the first recorded frame that satisfies match, and blocks until there is one. It
// returns an error if ctx is done or the capture stops first.
func (c *Capture) Wait(ctx context.Context, match func(Frame) bool) (Frame, error) {
	stop := context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.changed.Broadcast()
	})
	defer stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	for seen := 0; ; {
		for ; seen < len(c.frames); seen++ {
			if match(c.frames[seen]) {
				return c.frames[seen], nil
			}
		}
		err := errors.Join(ctx.Err(), c.err)
		if err == nil && c.stopped {
			err = errors.New("capture stopped")
		}
		if err != nil {
			return Frame{}, fmt.Errorf("no matching frame among %d captured: %w", seen, err)
		}
		c.changed.Wait()
	}
}

// Stop stops the capture and returns all frames recorded before the call. It is idempotent.
func (c *Capture) Stop() ([]Frame, error) {
	c.stopOnce.Do(func() {
		// A deadline in the past interrupts readLoop.
		if err := c.file.SetReadDeadline(time.Unix(1, 0)); err != nil {
			c.recordError(fmt.Errorf("stop capture: %w", err))
		} else {
			<-c.done
		}
		if err := c.file.Close(); err != nil {
			c.recordError(fmt.Errorf("stop capture: %w", err))
		}
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.frames, c.err
}
