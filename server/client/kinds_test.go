package client

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestEveryKindHasACollection(t *testing.T) {
	for _, kind := range model.Kinds() {
		method := reflect.ValueOf(&Client{}).MethodByName(string(kind) + "s")
		require.True(t, method.IsValid(), "add the method %ss to kinds.go", kind)
		collection := method.Call(nil)[0]
		require.Equal(t, string(kind), collection.FieldByName("kind").String())

		info, _ := kind.Info()
		var status any = NoStatus{}
		if info.NewStatus != nil {
			status = info.NewStatus()
		}
		item := reflect.Zero(collection.MethodByName("Get").Type().Out(0).Elem())
		require.IsType(t, info.NewSpec(), item.FieldByName("Spec").Interface())
		require.IsType(t, status, item.FieldByName("Status").Interface())
	}
}

const unknownKindBody = `{"apiVersion":"ovn-vpc/v1","kind":"Future","metadata":{"name":"f","vpc":"shop"},"spec":{"a":1},"status":{"b":2}}`

func TestListsSkipUnknownKinds(t *testing.T) {
	var skipped []string
	opts := Options{OnUnknownKind: func(id model.ID) { skipped = append(skipped, id.String()) }}
	c, _ := newRecordingClient(t, opts, http.StatusOK, `{"items":[`+unknownKindBody+`,`+nicBody+`],"managers":["first","second"]}`)

	objects, err := c.Get(testContext(t), api.Filter{})
	require.NoError(t, err)
	require.Len(t, objects, 1)
	require.Equal(t, nic, objects[0].Resource.ID())
	require.Equal(t, "second", objects[0].Resource.Manager)

	exported, err := c.Export(testContext(t), "shop")
	require.NoError(t, err)
	require.Equal(t, resourcesOf(objects), exported)

	state, err := c.HistoryState(testContext(t), "shop", 1)
	require.NoError(t, err)
	require.Equal(t, resourcesOf(objects), state)
	require.Equal(t, "Future shop/f, Future shop/f, Future shop/f", strings.Join(skipped, ", "))
}

func TestWatchSkipsUnknownKinds(t *testing.T) {
	unknown := func(id string) string {
		return "event: added\nid: " + id + "\ndata: " + `{"type": "added", "object": ` + unknownKindBody + "}\n\n"
	}
	c, lastEventIDs := newScriptedClient(t,
		unknown("1"),
		unknown("1")+formatEvent(Added, "2")+formatEvent(Synced, "3")+unknown("4"),
		formatEvent(Modified, "5"))
	require.Equal(t, []string{"added  nic-2", "synced 3", "modified 5 nic-5"}, collectEvents(t, c, WatchOptions{}, 3))
	require.Equal(t, []string{"-", "-", "4"}, lastEventIDs())
}
