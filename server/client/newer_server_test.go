package client

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// formatDocument returns a resource named shop/new, with the version "v2".
func formatDocument(kind model.Kind, spec string) string {
	return fmt.Sprintf(`{"apiVersion":"ovn-vpc/v1","kind":%q,"metadata":{"name":"new","vpc":"shop","version":"v2"},"spec":%s}`, kind, spec)
}

func formatEventOf(document string, kind EventType, id string) string {
	return fmt.Sprintf("event: %s\nid: %s\ndata: {\"type\": %[1]q, \"object\": %[3]s}\n\n", kind, id, document)
}

// watchOne returns the object that a watch makes of a document.
func watchOne(t *testing.T, document string) (object api.Object) {
	c, _ := newScriptedClient(t, formatEventOf(document, Added, "1"))
	for event, err := range c.Watch(testContext(t), WatchOptions{}) {
		require.NoError(t, err)
		object = event.Object
		break
	}
	return object
}

func TestUnknownValuesAreKept(t *testing.T) {
	for kind, spec := range map[model.Kind]string{
		model.KindACL:             `{"rules":[{"number":1,"action":"later","direction":"later","protocol":"later","log":"later"}]}`,
		model.KindLoadBalancer:    `{"scheme":"later","sessionAffinity":"later","listeners":[{"protocol":"later","port":80}]}`,
		model.KindGateway:         `{"type":"later"}`,
		model.KindExternalNetwork: `{"mode":"later"}`,
	} {
		t.Run(string(kind), func(t *testing.T) {
			document := formatDocument(kind, spec)
			c, _ := newRecordingClient(t, Options{}, http.StatusOK, `{"items":[`+document+`]}`)
			listed, err := c.Get(testContext(t), api.Filter{})
			require.NoError(t, err)
			require.Equal(t, []api.Object{watchOne(t, document)}, listed)

			// A Put must not reset the values.
			written, err := json.Marshal(listed[0].Resource.Spec)
			require.NoError(t, err)
			require.Equal(t, strings.Count(spec, "later"), strings.Count(string(written), "later"))
		})
	}
}

func TestItemsHaveTheVersionOfTheServer(t *testing.T) {
	document := formatDocument(model.KindTier, `{"laterField":true}`)
	c, _ := newRecordingClient(t, Options{}, http.StatusOK, `{"items":[`+document+`]}`)

	listed, err := c.Tiers().List(testContext(t), api.Filter{})
	require.NoError(t, err)
	require.Equal(t, "v2", listed[0].Version)

	watched, ok := c.Tiers().FromObject(watchOne(t, document))
	require.True(t, ok)
	require.Equal(t, "v2", watched.Version)
}

func TestListSendsOnlyStableParameters(t *testing.T) {
	c, last := newRecordingClient(t, Options{}, http.StatusOK, `{"items":[]}`)
	_, err := c.Tiers().List(testContext(t), api.Filter{})
	require.NoError(t, err)
	require.Equal(t, "builtins=true&kind=tier", last.URL.RawQuery)
}

func TestUnreadableResourceIsSkippedAndReported(t *testing.T) {
	unreadable := formatDocument(model.KindACL, `{"rules":[{"number":1,"ports":["ssh"]}]}`)
	readable := formatDocument(model.KindACL, `{}`)
	var reported diag.Diagnostics
	report := func(d diag.Diagnostic) { reported = append(reported, d) }

	c, _ := newRecordingClient(t, Options{OnCorrupt: report}, http.StatusOK, `{"items":[`+unreadable+`,`+readable+`]}`)
	objects, err := c.ACLs().List(testContext(t), api.Filter{})
	require.NoError(t, err)
	require.Len(t, objects, 1)
	require.Len(t, reported, 1)
	require.Equal(t, "ACL shop/new", reported[0].Resource)
	require.Contains(t, reported[0].Problem, `invalid port "ssh"`)

	// The CLI and the provider would take a skipped resource for deleted.
	_, err = c.Get(testContext(t), api.Filter{})
	require.ErrorContains(t, err, `invalid port "ssh"`)
	_, err = c.Export(testContext(t), "shop")
	require.ErrorContains(t, err, `invalid port "ssh"`)

	c, _ = newScriptedClient(t, formatEvent(Synced, "1")+formatEventOf(unreadable, Modified, "2")+formatEventOf(unreadable, Deleted, "3"))
	c.options.OnCorrupt = report
	require.Equal(t, []string{"synced 1", "deleted 3 new"}, collectEvents(t, c, WatchOptions{}, 2))
	require.Len(t, reported, 3)
}

func TestOnlyAResponseWithAResourceProvesSuccess(t *testing.T) {
	patch := func(response string) error {
		c, _ := newRecordingClient(t, Options{}, http.StatusOK, response)
		_, err := c.ACLs().Patch(testContext(t), "shop", "new", map[string]any{}, WriteOptions{})
		return err
	}

	require.ErrorContains(t, patch(formatDocument(model.KindACL, `{"rules":[{"ports":["ssh"]}]}`)), "has succeeded")

	err := patch("<html>Please log in</html>")
	require.Error(t, err)
	require.NotContains(t, err.Error(), "has succeeded")
}

func TestListRejectsAMalformedItem(t *testing.T) {
	c, _ := newRecordingClient(t, Options{}, http.StatusOK, `{"items":[42]}`)
	_, err := c.ACLs().List(testContext(t), api.Filter{})
	require.ErrorContains(t, err, "decoding the response")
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

	_, err = c.Export(testContext(t), "shop")
	require.ErrorContains(t, err, "cannot export Future shop/f")

	state, err := c.HistoryState(testContext(t), "shop", 1)
	require.NoError(t, err)
	require.Equal(t, resourcesOf(objects), state)
	require.Equal(t, "Future shop/f, Future shop/f", strings.Join(skipped, ", "))
}

func TestWatchSkipsUnknownKinds(t *testing.T) {
	unknown := func(id string) string { return formatEventOf(unknownKindBody, Added, id) }
	c, lastEventIDs := newScriptedClient(t,
		unknown("1"),
		unknown("1")+formatEvent(Added, "2")+formatEvent(Synced, "3")+unknown("4"),
		formatEvent(Modified, "5"))
	require.Equal(t, []string{"added  nic-2", "synced 3", "modified 5 nic-5"}, collectEvents(t, c, WatchOptions{}, 3))
	require.Equal(t, []string{"-", "-", "4"}, lastEventIDs())
}
