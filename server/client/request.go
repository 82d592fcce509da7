package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// request describes an API request. Each attempt builds a new http.Request from it.
type request struct {
	method      string
	path        string
	query       url.Values
	header      http.Header
	body        []byte
	contentType string // of the body; the default is JSON
	wait        api.Wait

	readOnly    bool // the request changes nothing
	idempotent  bool // the request writes, but is safe to repeat
	overridable bool // the endpoint changes specs, and has parameters such as overrideExpectations, message and report
}

// response is an HTTP response whose body has been read completely.
type response struct {
	status int
	header http.Header
	body   []byte
}

const (
	mediaJSON = "application/json"

	// maxRetryDelay limits the Retry-After of status 503, and the backoff before jitter.
	maxRetryDelay = 5 * time.Second
	// maxThrottledRetries limits the retries of a request after status 429.
	maxThrottledRetries = 10
	// maxWait is the longest propagation timeout that the server accepts.
	maxWait = 60 * time.Second
	// minWait is the shortest propagation timeout that justifies another request.
	minWait = 500 * time.Millisecond
)

func encodeJSON(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding the request: %w", err)
	}
	return data, nil
}

// send sends a request, with retries as described in the package documentation. For an error status
// it returns both the response and the error.
func (c *Client) send(ctx context.Context, req request) (*response, error) {
	if !hasValidVPC(req.query) {
		return nil, &api.NotFoundError{ID: model.VPCID(req.query.Get("vpc"))}
	}
	if c.options.Timeout > 0 {
		bounded, cancel := context.WithTimeout(ctx, c.options.Timeout)
		defer cancel()
		ctx = bounded
	}

	mayCommit := !req.readOnly && !c.change.DryRun
	outcomeUnknown := false // a write was sent, but its response was lost or reports a timeout
	// Suppose that the first attempt loses its response, and the second cannot connect. The first may have
	// committed, so every later error must say that the outcome is unknown.
	wrap := func(err error) error {
		if outcomeUnknown && !errors.As(err, new(*UnknownOutcomeError)) {
			return &UnknownOutcomeError{err}
		}
		return err
	}

	delays := c.newBackOff()
	throttled := 0 // responses with status 429, which do not count against MaxAttempts
	for attempt := 1; ; attempt++ {
		httpReq, err := c.newHTTPRequest(ctx, req)
		if err != nil {
			return nil, wrap(err)
		}

		resp, err := c.sendOnce(httpReq)
		minDelay := time.Duration(0)
		switch {
		case err == nil && resp.status < 300:
			return resp, nil
		case err == nil && resp.status == http.StatusTooManyRequests: // the request had no effect
			err = errorFromResponse(resp)
			throttled++
			minDelay = parseRetryAfter(resp.header)
		case err == nil: // any other error status
			err = errorFromResponse(resp)
			if mayCommit && hidesOutcome(err) {
				outcomeUnknown = true
			}
			isRepeatable := req.idempotent || req.readOnly
			if resp.status != http.StatusServiceUnavailable || !isRepeatable {
				return resp, wrap(err)
			}
			minDelay = min(parseRetryAfter(resp.header), maxRetryDelay)
		case isPermanent(err):
			return nil, wrap(err)
		case !isDialError(err): // the server may have received the request
			outcomeUnknown = outcomeUnknown || mayCommit
		}

		isUnsafe := outcomeUnknown && !req.idempotent
		isExhausted := attempt-throttled >= c.options.MaxAttempts || throttled > maxThrottledRetries
		if isUnsafe || isExhausted || !waitToRetry(ctx, max(minDelay, delays.NextBackOff())) {
			return resp, wrap(err)
		}
		c.log.Info("retrying request", "method", req.method, "path", req.path, "error", err)
	}
}

// parseRetryAfter returns the delay that a response asks for, or 0 if it gives no number of seconds.
func parseRetryAfter(h http.Header) time.Duration {
	seconds, err := strconv.ParseInt(h.Get("Retry-After"), 10, 32)
	if err != nil || seconds < 0 {
		return 0
	}
	return time.Duration(seconds) * time.Second
}

// newBackOff returns an endless sequence of growing retry delays with jitter.
func (c *Client) newBackOff() backoff.BackOff {
	return backoff.NewExponentialBackOff(backoff.WithInitialInterval(c.retryDelay), backoff.WithMultiplier(2),
		backoff.WithMaxInterval(maxRetryDelay), backoff.WithMaxElapsedTime(0))
}

// waitToRetry waits and reports whether the context is still active. It returns false immediately
// if the context's deadline would pass first.
func waitToRetry(ctx context.Context, wait time.Duration) bool {
	if remaining, ok := progress.Remaining(ctx); ok && remaining < wait {
		return false
	}
	return sleep.For(ctx, wait)
}

// sendOnce makes a single attempt and reads the response body.
func (c *Client) sendOnce(httpReq *http.Request) (*response, error) {
	// Even if nobody observes the progress, it keeps a reverse proxy from giving up on a long request.
	httpReq.Header.Set(api.HeaderPrefer, api.PreferProgress)
	first, err := c.http.Do(httpReq)
	if err != nil {
		return nil, c.wrapTransportError(err)
	}
	defer first.Body.Close()

	resp, err := awaitFinalResponse(httpReq.Context(), first)
	if err != nil {
		return nil, c.wrapTransportError(err)
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err != nil {
		return nil, c.wrapTransportError(err)
	}
	if len(body) > maxResponseBytes {
		return nil, c.wrapTransportError(errTooLarge)
	}
	return &response{resp.StatusCode, resp.Header, body}, nil
}

// wrapTransportError adds the server's URL to a connection error.
func (c *Client) wrapTransportError(err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	return fmt.Errorf("request to %s failed: %w", c.base.Redacted(), err)
}

func (c *Client) newHTTPRequest(ctx context.Context, req request) (*http.Request, error) {
	query := url.Values{}
	maps.Copy(query, req.query)
	c.setChangeOptions(query, req)
	if req.wait.Enabled() {
		query.Set("wait", string(req.wait))
		query.Set("timeout", strconv.FormatInt(waitTimeout(ctx).Milliseconds(), 10)+"ms")
	}

	target := c.base.JoinPath(req.path)
	target.RawQuery = query.Encode()
	httpReq, err := http.NewRequestWithContext(ctx, req.method, target.String(), bytes.NewReader(req.body))
	if err != nil {
		return nil, fmt.Errorf("creating the request: %w", err)
	}

	maps.Copy(httpReq.Header, req.header)
	httpReq.Header.Set("User-Agent", c.options.UserAgent)
	if httpReq.Header.Get("Accept") == "" {
		httpReq.Header.Set("Accept", mediaJSON)
	}
	if req.body != nil {
		httpReq.Header.Set("Content-Type", cmp.Or(req.contentType, mediaJSON))
	}

	if c.options.Token != nil {
		token, err := c.options.Token()
		if err != nil {
			return nil, err
		}
		httpReq.Header.Set("Authorization", "Bearer "+token)
	}

	return httpReq, nil
}

// waitTimeout returns how long the server may wait for propagation. It leaves a margin so that the
// response arrives before the context's deadline.
func waitTimeout(ctx context.Context) time.Duration {
	remaining, ok := progress.Remaining(ctx)
	if !ok {
		return maxWait
	}
	return max(0, min(maxWait, remaining*3/4))
}

// decodeJSON decodes a response body. It ignores unknown fields, which newer servers may add.
func decodeJSON(resp *response, into any) error {
	if err := json.Unmarshal(resp.body, into); err != nil {
		return fmt.Errorf("decoding the response: %w", err)
	}
	return nil
}

// sendAndDecode sends a request and decodes the body of a successful response.
func (c *Client) sendAndDecode(ctx context.Context, req request, into any) error {
	resp, err := c.send(ctx, req)
	if err != nil {
		return err
	}
	return decodeJSON(resp, into)
}
