package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func formatEvent(kind EventType, id string) string {
	nic := strings.ReplaceAll(strings.Join(strings.Fields(nicBody), " "), "web-1", "nic-"+id)
	data := fmt.Sprintf(`{"type": %q, "object": %s}`, kind, nic)
	switch kind {
	case Reset:
		data = `{"type": "reset", "reason": "too long ago"}`
	case Synced:
		data = `{"type": "synced"}`
	}
	if id != "" {
		id = "id: " + id + "\n"
	}
	return fmt.Sprintf(": comment\nevent: %s\n%sdata: %s\n\n", kind, id, data)
}

// newScriptedClient returns a client whose server sends the n-th part on the n-th connection and
// then closes it. The part "503" sends that status. Further connections stay idle. lastEventIDs
// returns the Last-Event-ID header of each connection so far, or "-" if it had none.
func newScriptedClient(t *testing.T, parts ...string) (c *Client, lastEventIDs func() []string) {
	var mu sync.Mutex
	var ids []string
	c = newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		id := r.Header.Get("Last-Event-ID")
		if id == "" {
			id = "-"
		}
		ids = append(ids, id)
		n := len(ids)
		mu.Unlock()
		w.Header().Set("Content-Type", "text/event-stream")
		if n <= len(parts) {
			if parts[n-1] == "503" {
				writeResponse(w, http.StatusServiceUnavailable, "{}")
				return
			}
			if _, err := io.WriteString(w, parts[n-1]); err != nil {
				t.Error(err)
			}
			return
		}
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		<-r.Context().Done()
	})
	return c, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return ids
	}
}

// collectEvents returns the first n events of a watch as "TYPE ID NAME".
func collectEvents(t *testing.T, c *Client, o WatchOptions, n int) []string {
	var out []string
	for e, err := range c.Watch(testContext(t), o) {
		require.NoError(t, err)
		line := string(e.Type) + " " + e.ID
		if e.Object.Resource != nil {
			line += " " + e.Object.Resource.Metadata.Name
		}
		if out = append(out, line); len(out) == n {
			break
		}
	}
	return out
}

func TestWatchResumesAfterDisconnect(t *testing.T) {
	c, lastEventIDs := newScriptedClient(t,
		formatEvent(Added, "1")+formatEvent(Synced, "2")+formatEvent(Modified, "3")+"event: added\ndata: {cut short",
		"503", "",
		"event: unknown\ndata: {}\n\n"+formatEvent(Deleted, "4"),
		formatEvent(Reset, "")+formatEvent(Added, "8")+formatEvent(Synced, "9"),
		formatEvent(Added, "10"))
	got := collectEvents(t, c, WatchOptions{Filter: api.Filter{Kind: model.KindAttachment}}, 8)
	require.Equal(t, []string{"added  nic-1", "synced 2", "modified 3 nic-3", "deleted 4 nic-4", "reset ", "added  nic-8", "synced 9", "added 10 nic-10"}, got)
	require.Equal(t, []string{"-", "3", "3", "3", "4", "9"}, lastEventIDs())
}

// A watch cannot resume in the middle of the initial state, so it must start over.
func TestWatchResetsAfterIncompleteInitialState(t *testing.T) {
	c, lastEventIDs := newScriptedClient(t, "", formatEvent(Added, "1"), "",
		formatEvent(Added, "1")+formatEvent(Added, "2")+formatEvent(Synced, ""), formatEvent(Added, "5"))
	got := collectEvents(t, c, WatchOptions{}, 6)
	require.Equal(t, []string{"added  nic-1", "reset ", "added  nic-1", "added  nic-2", "synced ", "reset "}, got)
	require.Equal(t, []string{"-", "-", "-", "-"}, lastEventIDs()[:4])
}

func TestWatchForgetsEventIDAfterReset(t *testing.T) {
	c, lastEventIDs := newScriptedClient(t, formatEvent(Synced, "2"), formatEvent(Reset, ""), formatEvent(Added, "")+formatEvent(Synced, "3"))
	got := collectEvents(t, c, WatchOptions{}, 4)
	require.Equal(t, []string{"synced 2", "reset ", "added  nic-", "synced 3"}, got)
	require.Equal(t, []string{"-", "2", "-"}, lastEventIDs())
}

func TestWatchStartsAfterLastEventID(t *testing.T) {
	c, lastEventIDs := newScriptedClient(t, formatEvent(Added, "8"), formatEvent(Added, "9"))
	require.Equal(t, []string{"added 8 nic-8", "added 9 nic-9"}, collectEvents(t, c, WatchOptions{LastEventID: "7"}, 2))
	require.Equal(t, []string{"7", "8"}, lastEventIDs())
}

func TestWatchReconnectsWhenIdle(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Last-Event-ID") == "1" {
			fmt.Fprint(w, formatEvent(Added, "2"))
			return
		}
		fmt.Fprint(w, formatEvent(Added, "1"))
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		<-release
	})
	c.idleTimeout = 50 * time.Millisecond
	require.Equal(t, []string{"added 1 nic-1", "added 2 nic-2"}, collectEvents(t, c, WatchOptions{LastEventID: "0"}, 2))
}

func TestIdleReaderRestartsTimer(t *testing.T) {
	timer := time.AfterFunc(time.Hour, func() {})
	require.True(t, timer.Stop())
	_, err := io.ReadAll(&idleReader{strings.NewReader(": heartbeat"), timer, time.Hour})
	require.NoError(t, err)
	require.True(t, timer.Stop(), "a read must restart the timer")
}

func TestWatchStopsOnFatalErrorOrCancellation(t *testing.T) {
	for _, body := range []string{"event: added\ndata: {\n\n", "event: added\ndata: {\"kind\":\"VPC\"}\n\n", "event: reset\ndata: x\n\n"} {
		c, lastEventIDs := newScriptedClient(t, body)
		for _, err := range c.Watch(testContext(t), WatchOptions{}) {
			require.ErrorIs(t, err, errInvalidEvent)
		}
		require.Len(t, lastEventIDs(), 1)
	}
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, _ *http.Request) { writeResponse(w, http.StatusForbidden, "{}") })
	for _, err := range c.Watch(testContext(t), WatchOptions{}) {
		var httpErr *Error
		require.ErrorAs(t, err, &httpErr)
	}
	stopped, cancel := context.WithCancel(testContext(t))
	c, _ = newScriptedClient(t, formatEvent(Synced, "1"))
	var last error
	for e, err := range c.Watch(stopped, WatchOptions{}) {
		if e.Type == Synced {
			cancel()
		}
		last = err
	}
	require.ErrorIs(t, last, context.Canceled)
	shortCtx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	c, _ = newScriptedClient(t, "503", "503", "503")
	c.retryDelay = time.Hour
	for _, err := range c.Watch(shortCtx, WatchOptions{}) {
		last = err
	}
	require.ErrorIs(t, last, context.DeadlineExceeded)
}

func TestSSEReaderHandlesAnyChunkingAndLineEnding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		word := rapid.StringMatching(`[a-z:{} é]{0,20}`)
		var text strings.Builder
		var want []sseEvent
		for range rapid.IntRange(0, 5).Draw(t, "events") {
			eol := rapid.SampledFrom([]string{"\n", "\r\n"}).Draw(t, "end")
			f := sseEvent{event: word.Draw(t, "event"), id: word.Draw(t, "id")}
			lines := rapid.SliceOfN(word, 1, 3).Draw(t, "data")
			f.data = strings.Join(lines, "\n")
			text.WriteString(": heartbeat" + eol + eol + "event: " + f.event + eol + "id: " + f.id + eol + "retry: 5" + eol)
			for _, line := range lines {
				text.WriteString("data: " + line + eol)
			}
			text.WriteString(eol)
			want = append(want, f)
		}
		var r io.Reader = strings.NewReader(text.String() + "event: cut\ndata: short")
		if rapid.Bool().Draw(t, "slowly") {
			r = iotest.OneByteReader(r)
		}
		events := newSSEReader(r)
		for _, f := range want {
			got, err := events.readEvent()
			require.NoError(t, err)
			require.Equal(t, f, got)
		}
		_, err := events.readEvent()
		require.True(t, errors.Is(err, io.EOF))
	})
}

func TestWatchSendsNoOptionsOfChanges(t *testing.T) {
	c := newStubClient(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		writeResponse(w, http.StatusOK, r.URL.RawQuery)
	})
	w := &watcher{client: c.With(api.ChangeOptions{DryRun: true})}

	stream, err := w.openStream(testContext(t))
	require.NoError(t, err)
	defer stream.Close()
	query, err := io.ReadAll(stream)
	require.NoError(t, err)
	require.Empty(t, string(query))
}
