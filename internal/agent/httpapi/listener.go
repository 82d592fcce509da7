package httpapi

import (
	"net"
	"slices"
	"sync"
)

// fairListener limits the number of open connections. Above the limit, it closes the newest connection
// of the source address that has the most. So one client may use all connections while nobody else needs
// one, but a peer that floods the port only displaces itself.
type fairListener struct {
	net.Listener
	limit int

	mu       sync.Mutex
	count    int
	bySource map[string][]*fairConn // oldest first
}

type fairConn struct {
	net.Conn
	listener *fairListener
	source   string
}

func newFairListener(listener net.Listener, limit int) *fairListener {
	return &fairListener{Listener: listener, limit: limit, bySource: map[string][]*fairConn{}}
}

// Accept implements net.Listener.
func (l *fairListener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}

		source, _, _ := net.SplitHostPort(accepted.RemoteAddr().String()) // all clients of a Unix socket are one source
		conn := &fairConn{Conn: accepted, listener: l, source: source}
		excess := l.add(conn)
		if excess != nil {
			_ = excess.Close() // fails only if the server has just closed the connection
		}
		// If the new connection itself had to go, wait for the next one.
		if excess != conn {
			return conn, nil
		}
	}
}

// add records a connection. It returns the connection to close, or nil if the limit is not exceeded.
func (l *fairListener) add(conn *fairConn) *fairConn {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.bySource[conn.source] = append(l.bySource[conn.source], conn)
	l.count++
	if l.count <= l.limit {
		return nil
	}

	var most []*fairConn
	for _, conns := range l.bySource {
		if len(conns) > len(most) {
			most = conns
		}
	}
	return most[len(most)-1]
}

// remove forgets a connection, unless it has already done so.
func (l *fairListener) remove(conn *fairConn) {
	l.mu.Lock()
	defer l.mu.Unlock()

	conns := l.bySource[conn.source]
	i := slices.Index(conns, conn)
	if i < 0 {
		return
	}

	l.count--
	if len(conns) == 1 {
		delete(l.bySource, conn.source)
	} else {
		l.bySource[conn.source] = slices.Delete(conns, i, i+1)
	}
}

// Close implements net.Conn.
func (c *fairConn) Close() error {
	c.listener.remove(c)
	return c.Conn.Close()
}
