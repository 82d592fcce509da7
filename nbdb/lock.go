package nbdb

import (
	"context"
	"errors"
	"fmt"
)

// IsLocked reports whether another client holds a lock (RFC 7047, 4.1.8).
//
// Servers do not replicate locks, so IsLocked fails if the server is a relay, or a member of a
// cluster that is not its leader.
func (c *Client) IsLocked(ctx context.Context, name string) (bool, error) {
	shared, err := c.connectIfAvailable(ctx)
	if err != nil {
		return false, err
	}

	options := c.options
	options.leaderOnly = true
	// The test may acquire the lock. With a separate session, closing it releases the lock even after an error.
	s, err := openSession(ctx, shared.remote, options, c.tls)
	if err != nil {
		return false, c.wrapConnectError(err)
	}
	defer s.end(errClosedByClient)

	locked, err := s.isLocked(ctx, name)
	if err != nil {
		return false, fmt.Errorf("testing the lock %s of %s at %s: %w", name, c.options.Database, shared.remote, err)
	}
	return locked, nil
}

// isLocked requests the lock, which is the only way to test it. The release follows without waiting
// for the response, so that a slow or broken connection does not keep the lock from other clients.
func (s *session) isLocked(ctx context.Context, name string) (bool, error) {
	if s.isRelay.Load() {
		return false, errors.New("the server is a relay")
	}

	var reply struct {
		Acquired bool `json:"locked"`
	}
	lock := s.rpc.Go("lock", []any{name}, &reply, nil)
	if _, err := s.call(ctx, "unlock", []any{name}, nil); err != nil {
		return false, err
	}
	<-lock.Done // The server responds in order.
	return !reply.Acquired, lock.Error
}
