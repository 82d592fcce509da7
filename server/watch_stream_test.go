package server

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

// watchServer is a testServer with a ready hub and a listener.
type watchServer struct {
	*testServer
	httpServer *httptest.Server
}

func newUnstartedWatchServer(t *testing.T, tokenLines ...string) *watchServer {
	s := &watchServer{testServer: newTestServer(t, tokenLines...)}
	s.hub.Reset(nil)
	s.httpServer = httptest.NewUnstartedServer(s)
	t.Cleanup(func() {
		s.hub.Close()
		s.httpServer.Close()
	})
	return s
}

func newWatchServer(t *testing.T, tokenLines ...string) *watchServer {
	s := newUnstartedWatchServer(t, tokenLines...)
	s.httpServer.Start()
	return s
}

// put creates or updates an attachment in the hub.
func (s *watchServer) put(vpc, name, chassis, label string) {
	s.hub.Change([]api.Event{{After: servertest.Attachment(vpc, name, "t", chassis, label)}})
}

func (s *watchServer) remove(vpc, name string) {
	s.hub.Change([]api.Event{{Before: servertest.Attachment(vpc, name, "t", "", "")}})
}

// event is a parsed server-sent event.
type event struct{ name, id, data string }

// String summarizes the event as "EVENT NAME LABEL" or "reset REASON".
func (e event) String() string {
	var d struct {
		Type, Reason string
		Object       struct{ Metadata model.Metadata }
	}
	if e.name != "end" && (json.Unmarshal([]byte(e.data), &d) != nil || d.Type != e.name) {
		return e.name + " with invalid data"
	}
	metadata := d.Object.Metadata
	return strings.Join(strings.Fields(strings.Join([]string{e.name, metadata.Name, metadata.Labels["l"], d.Reason}, " ")), " ")
}

// watchClient reads the events of a watch response.
type watchClient struct {
	t        *testing.T
	response *http.Response
	lines    *bufio.Reader
	cancel   context.CancelFunc
}

func (s *watchServer) openWatch(t *testing.T, token, query, lastID string) *watchClient {
	ctx, cancel := context.WithTimeout(t.Context(), 2*servertest.Timeout)
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.httpServer.URL+watchPath+"?"+query, nil)
	require.NoError(t, err)
	r.Header.Set("Authorization", "Bearer "+token)
	if lastID != "" {
		r.Header.Set("Last-Event-ID", lastID)
	}
	response, err := s.httpServer.Client().Do(r)
	require.NoError(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	w := newWatchClient(t, response)
	w.cancel = cancel
	return w
}

func newWatchClient(t *testing.T, response *http.Response) *watchClient {
	return &watchClient{t: t, response: response, lines: bufio.NewReader(response.Body)}
}

// nextEvent blocks until an event arrives. At the end of the stream it returns an event named
// "end".
func (w *watchClient) nextEvent() event {
	var e event
	for {
		line, err := w.lines.ReadString('\n')
		if err != nil {
			return event{name: "end"}
		}
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch field {
		case "event":
			e.name = value
		case "id":
			e.id = value
		case "data":
			e.data = value
		case "":
			if e != (event{}) {
				return e
			}
		}
	}
}

func (w *watchClient) requireEvents(events ...string) event {
	w.t.Helper()
	var e event
	for _, want := range events {
		e = w.nextEvent()
		require.Equal(w.t, want, e.String())
	}
	return e
}

func TestWatchSendsStateThenChangesAndResumes(t *testing.T) {
	shop, shopLine := newToken(t, "shop", auth.Viewer, "shop")
	s := newWatchServer(t, shopLine)
	s.put("shop", "b", "h1", "1")
	s.put("shop", "a", "h2", "1")
	s.put("other", "c", "h1", "1")

	w := s.openWatch(t, shop, "", "")
	require.Equal(t, http.StatusOK, w.response.StatusCode)
	require.Equal(t, "text/event-stream", w.response.Header.Get("Content-Type"))
	first := w.nextEvent()
	require.Equal(t, "added a 1", first.String())
	require.Equal(t, "reset", first.id)
	require.JSONEq(t, `{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"vpc": "shop", "name": "a", "labels": {"l": "1"}},
		"status": {"interfaceID": "shop/a", "addresses": null, "mac": "", "state": "unknown"}}`, withoutSpec(t, first.data))
	synced := w.requireEvents("added b 1", "synced")
	require.Regexp(t, "^[0-9a-f]{24}-3$", synced.id)

	h1 := s.openWatch(t, s.token, "chassis=h1&kind=attachments&labels=l=1", "")
	h1.requireEvents("added c 1", "added b 1", "synced")
	none := s.openWatch(t, s.token, "vpc=shop&tier=nosuch", "")
	none.requireEvents("synced")

	s.put("other", "c", "h1", "2")
	s.put("shop", "a", "h1", "1")
	s.put("shop", "b", "h1", "1")
	s.remove("shop", "b")
	w.requireEvents("modified a 1")
	last := w.nextEvent()
	for last.name == "modified" { // b's update may or may not be merged with its deletion
		last = w.nextEvent()
	}
	require.Equal(t, "deleted b 1", last.String())
	h1.requireEvents("deleted c 1", "added a 1")

	// A client that reconnects misses no changes.
	w.cancel()
	s.put("shop", "a", "h1", "3")
	s.put("shop", "d", "h1", "1")
	w = s.openWatch(t, shop, "", last.id)
	w.requireEvents("modified a 3", "added d 1")
	s.remove("shop", "d")
	w.requireEvents("deleted d 1")
	w = s.openWatch(t, shop, "lastEventId="+last.id, "")
	w.requireEvents("modified a 3")

	// A standard client sends the last ID that it has seen. If it loses the connection after it has discarded its
	// state, that ID must not let it resume, not even on the server that it came from.
	w = s.openWatch(t, shop, "", "0-1")
	for _, e := range []event{w.requireEvents("reset event ID was not issued by this server, or the credential has changed"), w.requireEvents("added a 3")} {
		require.NotEmpty(t, e.id)
		s.openWatch(t, shop, "", e.id).requireEvents("reset the initial state was not complete", "added a 3", "synced")
	}
}

// withoutSpec returns the object of an event, without its spec and version.
func withoutSpec(t *testing.T, eventData string) string {
	var e struct{ Object map[string]any }
	require.NoError(t, json.Unmarshal([]byte(eventData), &e))
	d := e.Object
	require.NotEmpty(t, d["spec"])
	delete(d, "spec")
	require.NotEmpty(t, d["metadata"].(map[string]any)["version"])
	delete(d["metadata"].(map[string]any), "version")
	data, err := json.Marshal(d)
	require.NoError(t, err)
	return string(data)
}

func TestWatchReportsErrorsBeforeStreaming(t *testing.T) {
	shop, shopLine := newToken(t, "shop", auth.Viewer, "shop")
	s := newWatchServer(t, shopLine)
	for query, status := range map[string]int{
		"vpc=other": http.StatusForbidden, "vpc=nosuch": http.StatusForbidden, "kind=nonsense": http.StatusBadRequest,
		"labels=x+y": http.StatusBadRequest, "initial=false": http.StatusBadRequest, "vpc=%zz": http.StatusBadRequest,
		"chasis=hv1": http.StatusBadRequest, "chassis=hv1&chassis=hv2": http.StatusBadRequest, "vpc=SHOP": http.StatusBadRequest,
	} {
		w := s.openWatch(t, shop, query, "")
		require.Equal(t, status, w.response.StatusCode, query)
		require.Equal(t, "application/problem+json", w.response.Header.Get("Content-Type"))
	}
	require.Equal(t, http.StatusUnauthorized, s.openWatch(t, "nonsense", "", "").response.StatusCode)

	head, err := http.NewRequestWithContext(t.Context(), http.MethodHead, s.httpServer.URL+watchPath, nil)
	require.NoError(t, err)
	head.Header.Set("Authorization", "Bearer "+shop)
	response, err := s.httpServer.Client().Do(head)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode)

	s.hub.Lost(io.ErrUnexpectedEOF)
	require.Equal(t, http.StatusServiceUnavailable, s.openWatch(t, shop, "", "").response.StatusCode)
	s.hub.Reset(nil)
	require.Equal(t, http.StatusOK, s.openWatch(t, shop, "", "").response.StatusCode)
}

func TestWatchSurvivesDatabaseReconnect(t *testing.T) {
	s := newWatchServer(t)
	s.put("shop", "a", "h1", "1")
	s.put("shop", "b", "h1", "1")
	w := s.openWatch(t, s.token, "", "")
	w.requireEvents("added a 1", "added b 1", "synced")
	s.hub.Lost(io.ErrUnexpectedEOF)
	s.hub.Reset([]api.Object{*servertest.Attachment("shop", "a", "t", "h1", "1"), *servertest.Attachment("shop", "c", "t", "h1", "1")})
	w.requireEvents("added c 1", "deleted b 1")
}

func TestIdleWatchSendsHeartbeats(t *testing.T) {
	s := newWatchServer(t)
	s.hub.Limits.HeartbeatInterval = time.Millisecond
	w := s.openWatch(t, s.token, "", "")
	w.requireEvents("synced")
	for range 3 {
		line, err := w.lines.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, ":\n", line)
		_, err = w.lines.ReadString('\n')
		require.NoError(t, err)
	}
}

func TestWatchClosesOnRevocationAndShutdown(t *testing.T) {
	s := newWatchServer(t)
	w := s.openWatch(t, s.token, "", "")
	w.requireEvents("synced")
	go s.authenticator.Run(t.Context())

	other, line := newToken(t, "other", auth.Viewer, "*")
	servertest.WriteTokenFile(t, s.tokenFile, line, s.tokenLine)
	require.Eventually(t, func() bool {
		_, principal := s.authenticateRequest(watchPath, "Bearer "+other)
		return principal.Name == "other"
	}, servertest.Timeout, 10*time.Millisecond)
	s.put("shop", "a", "h1", "1")
	w.requireEvents("added a 1") // adding another token does not affect this watch
	servertest.WriteTokenFile(t, s.tokenFile, line)
	w.requireEvents("end")
	require.Equal(t, http.StatusUnauthorized, s.openWatch(t, s.token, "", "").response.StatusCode)

	servertest.WriteTokenFile(t, s.tokenFile, s.tokenLine)
	require.Eventually(t, func() bool {
		_, principal := s.authenticateRequest(watchPath, "Bearer "+s.token)
		return principal.Name == "all"
	}, servertest.Timeout, 10*time.Millisecond)
	w = s.openWatch(t, s.token, "", "")
	w.requireEvents("added a 1", "synced")
	s.hub.Close()
	s.hub.Close()
	w.requireEvents("end")
	require.EqualError(t, s.hub.Ready(), "server is shutting down")
	require.Equal(t, http.StatusServiceUnavailable, s.openWatch(t, s.token, "", "").response.StatusCode)
}

// A client that stops reading, during the initial state or later, must not delay other clients.
func TestSlowReadersAreDisconnected(t *testing.T) {
	s := newWatchServer(t)
	s.hub.Limits.WriteTimeout = 2 * time.Second // the quick reader must meet it on a busy machine too
	label := strings.Repeat("x", 60<<10)
	for i := range 300 {
		s.put("shop", fmt.Sprintf("a%03d", i), "h1", label)
	}
	dial := func() net.Conn {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", s.httpServer.Listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		require.NoError(t, conn.(*net.TCPConn).SetReadBuffer(4096))
		_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n\r\n", watchPath, s.token)
		require.NoError(t, err)
		return conn
	}
	allClosed := func() bool { return s.hub.Subscribers() == 0 }
	dial() // doesn't read the state
	require.Eventually(t, func() bool { return strings.Contains(s.logs.String(), watch.ErrSlowClient.Error()) && allClosed() }, servertest.Timeout,
		time.Millisecond)

	for i := range 300 {
		s.put("shop", fmt.Sprintf("a%03d", i), "h1", "small")
	}
	conn := dial() // doesn't read changes
	buffered := bufio.NewReader(conn)
	for line := ""; line != "event: synced\n"; {
		var err error
		line, err = buffered.ReadString('\n')
		require.NoError(t, err)
	}
	quick := s.openWatch(t, s.token, "", "")
	for range 300 {
		require.Equal(t, "added", quick.nextEvent().name)
	}
	quick.requireEvents("synced")
	for i := 0; strings.Count(s.logs.String(), watch.ErrSlowClient.Error()) < 2; i++ {
		s.put("shop", fmt.Sprintf("a%03d", i%300), "h1", label+fmt.Sprint(i))
		require.True(t, strings.HasPrefix(quick.nextEvent().String(), "modified"))
		require.Less(t, i, 100_000)
	}
	quick.cancel()
	require.Eventually(t, allClosed, servertest.Timeout, time.Millisecond)
}

func TestClosedWatchesLeakNoGoroutines(t *testing.T) {
	s := newWatchServer(t)
	s.openWatch(t, s.token, "", "").requireEvents("synced")
	before := runtime.NumGoroutine()
	for range 300 {
		w := s.openWatch(t, s.token, "", "")
		w.requireEvents("synced")
		w.cancel()
	}
	require.Eventually(t, func() bool {
		s.httpServer.Client().CloseIdleConnections()
		return s.hub.Subscribers() == 1 && runtime.NumGoroutine() <= before+5
	}, servertest.Timeout, 10*time.Millisecond)
}
