package watch

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// newTestHub returns a ready hub with no resources.
func newTestHub(t require.TestingT) *Hub {
	h := NewHub(time.Now)
	require.ErrorContains(t, h.Ready(), "not been read yet")
	h.Reset(nil)
	require.NoError(t, h.Ready())
	return h
}

func globalViewer() auth.Principal {
	return auth.Principal{Name: "x", Role: auth.Viewer, VPCs: []string{auth.AllVPCs}}
}

// fakeClient maintains a view from the events it receives, and checks that they are consistent.
type fakeClient struct {
	t            require.TestingT
	hub          *Hub
	filter       Filter
	sub          *Subscription
	inFlight     []event // sent but not yet received
	view         map[model.ID]*api.Object
	lastID       string
	lastSequence uint64
	fullSyncs    int // number of times the client received the full state
}

// connect subscribes, resuming after the last received event if there is one.
func (c *fakeClient) connect() {
	sub, err := c.hub.Subscribe(c.filter, c.lastID)
	require.NoError(c.t, err)
	c.sub, c.inFlight = sub, sub.remainder
	if sub.resumed {
		require.Empty(c.t, sub.initial)
		return
	}
	c.fullSyncs++
	c.view = map[model.ID]*api.Object{}
	for _, o := range sub.initial {
		c.view[o.Resource.ID()] = o
	}
	c.lastID, c.lastSequence = sub.ids.format(cursorAfter(sub.queue.lastDrained)), sub.queue.lastDrained
}

// disconnect closes the subscription and drops the events in flight.
func (c *fakeClient) disconnect() {
	c.sub.Close()
	c.sub, c.inFlight = nil, nil
}

// send puts the queued events in flight. If the queue has overflowed, the client reconnects.
func (c *fakeClient) send() {
	batch, ok := c.sub.queue.drain()
	if !ok {
		c.disconnect()
		c.connect()
		return
	}
	c.inFlight = append(c.inFlight, batch...)
}

// receive reads at most n events.
func (c *fakeClient) receive(n int) {
	for ; n > 0 && len(c.inFlight) > 0; n-- {
		e := c.inFlight[0]
		c.inFlight = c.inFlight[1:]
		id := e.object.Resource.ID()
		known := c.view[id] != nil
		require.Equal(c.t, e.name != api.EventAdded, known, "%s of %s", e.name, id)
		require.True(c.t, c.filter.matches(*e.object))
		if e.name == api.EventDeleted {
			delete(c.view, id)
		} else {
			c.view[id] = e.object
		}
		require.Greater(c.t, e.sequence, c.lastSequence, "event IDs must be strictly increasing")
		c.lastID, c.lastSequence = c.sub.ids.format(e.cursor), e.sequence
	}
}

// requireConverged delivers all events and compares the client's view with the hub's state.
func (c *fakeClient) requireConverged() {
	for range 3 { // the client may have to reconnect after an overflow
		c.receive(len(c.inFlight))
		c.send()
	}
	c.receive(len(c.inFlight))
	want := map[model.ID]*api.Object{}
	for id, o := range c.hub.state {
		if c.filter.matches(*o) {
			want[id] = o
		}
	}
	require.Equal(c.t, want, c.view)
}

func TestClientViewsConvergeToHubState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newTestHub(t)
		h.Limits.MaxPending = rapid.SampledFrom([]int{2, 1000}).Draw(t, "pending")
		h.history = make([]change, rapid.SampledFrom([]int{1, 12, 1000}).Draw(t, "recent"))
		var clients []*fakeClient
		for _, c := range []Filter{
			{Principal: globalViewer()},
			{Principal: auth.Principal{Name: "a", Role: auth.Viewer, VPCs: []string{"a"}}},
			{Principal: globalViewer(), Resources: api.Filter{Chassis: "h1"}},
			{Principal: globalViewer(), Resources: api.Filter{VPC: "a", Tier: "t1"}},
			{Principal: globalViewer(), Resources: api.Filter{Selector: api.Selector{{Key: "l", Values: []string{"x"}}}}},
			{Principal: globalViewer(), Resources: api.Filter{Kind: model.KindTier}},
		} {
			clients = append(clients, &fakeClient{t: t, hub: h, filter: c})
			clients[len(clients)-1].connect()
		}
		t.Repeat(map[string]func(*rapid.T){
			"change": func(t *rapid.T) {
				var events []api.Event
				for range rapid.IntRange(1, 4).Draw(t, "changes") {
					o := drawAttachment(t)
					if rapid.Bool().Draw(t, "delete") {
						events = append(events, api.Event{Before: o})
					} else {
						events = append(events, api.Event{After: o})
					}
				}
				h.Change(events)
			},
			"reset": func(t *rapid.T) { simulateOutage(t, h) },
			"send":  func(t *rapid.T) { rapid.SampledFrom(clients).Draw(t, "client").send() },
			"receive": func(t *rapid.T) {
				rapid.SampledFrom(clients).Draw(t, "client").receive(rapid.IntRange(1, 3).Draw(t, "n"))
			},
			"grant": func(t *rapid.T) {
				c := clients[1]
				c.disconnect()
				vpcs := rapid.SampledFrom([][]string{{"a"}, {"b"}, {"a", "b"}}).Draw(t, "vpcs")
				if !slices.Equal(vpcs, c.filter.Principal.VPCs) {
					c.fullSyncs-- // the only reconnect that may not resume
				}
				c.filter.Principal.VPCs = vpcs
				c.connect()
			},
			"reconnect": func(t *rapid.T) {
				c := rapid.SampledFrom(clients).Draw(t, "client")
				c.disconnect()
				c.connect()
			},
		})
		for _, c := range clients {
			c.requireConverged()
			if h.Limits.MaxPending == 1000 && len(h.history) == 1000 {
				require.Equal(t, 1, c.fullSyncs, "every reconnect must resume")
			}
			c.disconnect()
		}
		require.Empty(t, h.queues)
	})
}

// simulateOutage disconnects the hub from the database and resets it to a slightly different state.
func simulateOutage(t *rapid.T, h *Hub) {
	h.Lost(errors.New("connection lost"))
	require.Error(t, h.Ready())
	state := maps.Clone(h.state)
	for range rapid.IntRange(0, 3).Draw(t, "missed") {
		o := drawAttachment(t)
		state[o.Resource.ID()] = o
	}
	if len(state) > 0 && rapid.Bool().Draw(t, "delete") {
		delete(state, slices.SortedFunc(maps.Keys(state), model.CompareIDs)[0])
	}
	before := h.sequence
	var all []api.Object
	for _, o := range state {
		all = append(all, *o)
	}
	h.Reset(all)
	require.LessOrEqual(t, h.sequence, before+4, "Reset must publish only differences")
}

func drawAttachment(t *rapid.T) *api.Object {
	pick := func(label string, from ...string) string { return rapid.SampledFrom(from).Draw(t, label) }
	o := servertest.Attachment(pick("vpc", "a", "b"), pick("name", "n1", "n2", "n3"), pick("tier", "t1", "t2"), pick("chassis", "", "h1", "h2"),
		pick("label", "x", "y"))
	o.Resource.Spec.(*model.AttachmentSpec).MigratingTo = pick("to", "", "h1")
	return o
}

// drainEvents returns the queued events as "EVENT NAME LABEL".
func drainEvents(t *testing.T, q *queue) []string {
	batch, ok := q.drain()
	require.True(t, ok)
	var out []string
	for _, n := range batch {
		out = append(out, n.name+" "+n.object.Resource.Metadata.Name+" "+n.object.Resource.Metadata.Labels["l"])
	}
	return out
}

func TestQueueKeepsOnlyNewestState(t *testing.T) {
	h := newTestHub(t)
	sub, err := h.Subscribe(Filter{Principal: globalViewer(), Resources: api.Filter{Chassis: "h1"}}, "")
	require.NoError(t, err)
	put := func(name, chassis, label string) {
		h.Change([]api.Event{{After: servertest.Attachment("a", name, "t", chassis, label)}})
	}
	remove := func(name string) { h.Change([]api.Event{{Before: servertest.Attachment("a", name, "t", "", "")}}) }

	for i := range 1000 {
		put("one", "h1", strconv.Itoa(i))
		put("two", "h1", "x")
		remove("two")
	}
	require.Equal(t, []string{"added one 999"}, drainEvents(t, sub.queue))
	require.Empty(t, drainEvents(t, sub.queue))

	put("one", "h1", "new")
	remove("one")
	require.Equal(t, []string{"deleted one new"}, drainEvents(t, sub.queue))

	put("one", "h1", "1")
	drainEvents(t, sub.queue)
	remove("one")
	put("one", "h1", "2")
	require.Equal(t, []string{"modified one 2"}, drainEvents(t, sub.queue))
	put("one", "h2", "3")
	require.Equal(t, []string{"deleted one 2"}, drainEvents(t, sub.queue), "the resource no longer matches the filter")
	put("one", "h2", "4")
	require.Empty(t, drainEvents(t, sub.queue))
	put("one", "h1", "5")
	require.Equal(t, []string{"added one 5"}, drainEvents(t, sub.queue))

	put("first", "h1", "")
	put("second", "h1", "")
	put("first", "h1", "again")
	require.Equal(t, []string{"added second ", "added first again"}, drainEvents(t, sub.queue), "events must be ordered by latest change")
}

func TestQueueOverflowIsPermanent(t *testing.T) {
	h := newTestHub(t)
	h.Limits.MaxPending, h.history = 2, make([]change, 1)
	sub, err := h.Subscribe(Filter{Principal: globalViewer()}, "")
	require.NoError(t, err)
	for range 3 {
		_, ok := sub.queue.drain()
		require.True(t, ok)
		h.Change([]api.Event{{After: servertest.Attachment("a", "x", "t", "", "")}, {After: servertest.Attachment("a", "y", "t", "", "")}})
	}
	h.Change([]api.Event{{After: servertest.Attachment("a", "z", "t", "", "")}})
	_, ok := sub.queue.drain()
	require.False(t, ok)
	h.Change([]api.Event{{After: servertest.Attachment("a", "z", "t", "", "")}})
	require.Nil(t, sub.queue.pending, "an overflowed queue must stay empty")
}

func TestSubscribeResumesOnlyFromRetainedEvents(t *testing.T) {
	h := newTestHub(t)
	h.history = make([]change, 3)
	for i := range 10 {
		h.Change([]api.Event{{After: servertest.Attachment("a", "n"+strconv.Itoa(i), "t", "", "")}})
	}
	ids := newEventIDs(h.key, globalViewer())
	signature, _, _ := strings.Cut(ids.format(cursorAfter(10)), "-")
	idOf := func(key []byte, name string, role auth.Role, vpcs ...string) string {
		return newEventIDs(key, auth.Principal{Name: name, Role: role, VPCs: vpcs}).format(cursorAfter(10))
	}
	for _, test := range []struct{ name, id, reset string }{
		{"latest", ids.format(cursorAfter(10)), ""},
		{"oldest", ids.format(cursorAfter(7)), ""},
		{"inside a batch", ids.format(cursor{8, 7, 9}), ""},
		{"other role", idOf(h.key, "x", auth.Editor, "*"), ""},
		{"too old", ids.format(cursorAfter(6)), "too old"},
		{"batch too old", ids.format(cursor{7, 6, 9}), "too old"},
		{"other server", idOf(newTestHub(t).key, "x", auth.Viewer, "*"), "not issued"},
		{"other name", idOf(h.key, "y", auth.Viewer, "*"), "not issued"},
		{"other VPCs", idOf(h.key, "x", auth.Viewer, "a"), "not issued"},
		{"earlier position", signature + "-9", "not issued"},
		{"later position", signature + "-18446744073709551615", "not issued"},
		{"batch from an earlier position", signature + "-10.8.10", "not issued"},
		{"no position", signature, "not issued"},
		{"no signature", "-10", "not issued"},
		{"text after the position", signature + "-10.x", "not issued"},
	} {
		sub, err := h.Subscribe(Filter{Principal: globalViewer()}, test.id)
		require.NoError(t, err)
		if test.reset == "" {
			require.Empty(t, sub.resetReason, test.name)
			require.Empty(t, sub.initial, test.name)
		} else {
			require.Contains(t, sub.resetReason, test.reset, test.name)
			require.Len(t, sub.initial, 10, test.name)
		}
		sub.Close()
	}
}
