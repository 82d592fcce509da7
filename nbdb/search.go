package nbdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
)

const (
	// nextRemoteDelay is the time that a remote has to answer before the next remote is tried too.
	nextRemoteDelay = 500 * time.Millisecond
	// remoteTimeout limits a connection attempt to one of several remotes.
	remoteTimeout = 5 * time.Second
	// electionRetryDelay separates the connection attempts to one remote.
	electionRetryDelay = 100 * time.Millisecond
)

// attempt is the result of connecting to a remote.
type attempt struct {
	remote  int // the index in Client.remotes
	session *session
	err     error
}

// findServer returns a session with the first usable remote. It keeps trying until ctx ends, unless every
// remote has failed for a reason that an election cannot explain.
//
// The attempts overlap, as in RFC 8305, so that a member whose host is down does not delay the others.
func (c *Client) findServer(ctx context.Context) (*session, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	attempts := make(chan attempt)
	failures := slices.Repeat([]error{errNoResponse}, len(c.remotes)) // the latest of each remote
	for started := 0; ; {
		// Each iteration starts one more remote: after nextRemoteDelay, or as soon as an attempt has failed.
		var startNext <-chan time.Time
		if started < len(c.remotes) {
			go c.pollRemote(ctx, started, attempts)
			started++
			startNext = time.After(nextRemoteDelay)
		}

		select {
		case <-startNext:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w (%w)", c.joinFailures(failures), context.Cause(ctx))
		case a := <-attempts:
			if a.err == nil {
				c.setElectingUntil(time.Now())
				return a.session, nil
			}

			failures[a.remote] = a.err
			// A follower answers, so the cluster has a leader or is electing one. Once an election has failed,
			// a member reports errNoCluster instead.
			if errors.Is(a.err, errNotLeader) {
				c.setElectingUntil(time.Now().Add(remoteTimeout))
			}
			if !slices.ContainsFunc(failures, isTemporary) {
				return nil, c.joinFailures(failures)
			}
		}
	}
}

// pollRemote connects to a remote and sends the result, until it succeeds or ctx ends.
func (c *Client) pollRemote(ctx context.Context, remote int, attempts chan<- attempt) {
	for {
		s, err := c.tryRemote(ctx, c.remotes[remote])
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
			<-ctx.Done() // Package net can notice the deadline before ctx does.
		}
		if err != nil && ctx.Err() != nil { // An interrupted attempt explains less than the previous one.
			return
		}

		select {
		case attempts <- attempt{remote: remote, session: s, err: err}:
		case <-ctx.Done():
			if err == nil {
				s.end(errClosedByClient)
			}
		}
		if err == nil || !sleep.For(ctx, electionRetryDelay) {
			return
		}
	}
}

func (c *Client) tryRemote(ctx context.Context, remote string) (*session, error) {
	if len(c.remotes) > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, remoteTimeout)
		defer cancel()
	}
	return openSession(ctx, remote, c.options, c.tls)
}

// isTemporary reports whether a remote may become usable by an election, or by finishing other work.
func isTemporary(err error) bool {
	return errors.Is(err, errNotLeader) || errors.Is(err, errNoCluster) || errors.Is(err, errNoResponse)
}

// joinFailures returns the failure of each remote in one line.
func (c *Client) joinFailures(failures []error) error {
	if len(failures) == 1 {
		return errors.New(failures[0].Error())
	}
	var causes []string
	for i, err := range failures {
		causes = append(causes, fmt.Sprintf("%s: %s", c.remotes[i], err))
	}
	return errors.New(strings.Join(causes, "; "))
}
