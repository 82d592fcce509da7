package nbdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/rpc2"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// This file has the two layers below a session (session.go), which openSession puts together:
//
//	rpc2.Client --> sessionCodec --> timeoutConn --> socket

// containsNUL reports whether a string in encoded JSON contains U+0000, which makes
// ovsdb-server close the connection.
func containsNUL(data []byte) bool {
	nul := []byte(`\u0000`)
	if !bytes.Contains(data, nul) {
		return false
	}

	// In `\\u0000`, an escaped backslash is followed by harmless text.
	withoutBackslashes := bytes.ReplaceAll(data, []byte(`\\`), nil)
	return bytes.Contains(withoutBackslashes, nul)
}

// timeoutConn is a connection whose reads fail after a period of inactivity.
type timeoutConn struct {
	net.Conn
	timeout atomic.Int64 // a time.Duration; 0 disables it
}

func (c *timeoutConn) setTimeout(timeout time.Duration) {
	c.timeout.Store(int64(timeout))
	c.extendDeadline()
}

func (c *timeoutConn) extendDeadline() {
	if timeout := time.Duration(c.timeout.Load()); timeout > 0 {
		_ = c.SetReadDeadline(time.Now().Add(timeout)) // Read reports a closed connection.
	}
}

func (c *timeoutConn) Read(p []byte) (int, error) {
	c.extendDeadline()
	return c.Conn.Read(p)
}

// Write sends one message without its final newline, so that an error proves
// that the message is incomplete. Progress within a large message counts as
// activity, because no keepalive can be sent meanwhile.
func (c *timeoutConn) Write(p []byte) (int, error) {
	const chunkSize = 1 << 20
	written := 0
	for chunk := range slices.Chunk(bytes.TrimSpace(p), chunkSize) {
		n, err := c.Conn.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
		if n == chunkSize {
			c.extendDeadline()
		}
	}
	return len(p), nil
}

// sessionCodec wraps rpc2's JSON codec. It ends the session at the first error,
// and serializes requests with responses, which share one encoder.
type sessionCodec struct {
	rpc2.Codec
	end     func(error)
	writeMu sync.Mutex
}

func (c *sessionCodec) ReadHeader(request *rpc2.Request, response *rpc2.Response) (err error) {
	defer func() {
		if recover() != nil { // The JSON codec dereferences a missing ID.
			err = errors.New("the server sent a response without an ID")
		}
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			c.end(errNoResponse)
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			c.end(errClosedByServer)
		case err != nil:
			c.end(err)
		}
	}()
	return c.Codec.ReadHeader(request, response)
}

// ReadResponseBody keeps a panic of a decoder inside the session. It runs in rpc2's own goroutine.
func (c *sessionCodec) ReadResponseBody(reply any) error {
	err := panics.Catch(func() error { return c.Codec.ReadResponseBody(reply) })
	if errors.As(err, new(*panics.Error)) {
		c.end(err) // rpc2 passes on only the text.
	}
	return err
}

// WriteRequest reports a failed write as rpc2.ErrShutdown, which rpc2 also uses
// for requests that it never sent.
func (c *sessionCodec) WriteRequest(request *rpc2.Request, params any) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.Codec.WriteRequest(request, params); err != nil {
		c.end(fmt.Errorf("%w: %w", errClosedByServer, err))
		return rpc2.ErrShutdown
	}
	return nil
}

func (c *sessionCodec) WriteResponse(response *rpc2.Response, result any) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	return c.Codec.WriteResponse(response, result)
}
