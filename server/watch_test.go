package server_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// startWatch returns the resource events of a new watch as "EVENT NAME".
func (f *fixture) startWatch(query string) <-chan string {
	f.t.Helper()
	request, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, f.url+"/v1/watch?"+query, nil)
	require.NoError(f.t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(f.t, err)
	require.Equal(f.t, http.StatusOK, response.StatusCode)
	f.t.Cleanup(func() { _ = response.Body.Close() })
	events := make(chan string, 100)
	go func() {
		defer close(events)
		event := ""
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if word, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
				event = word
			}
			_, name, ok := strings.Cut(lines.Text(), `"metadata":{"name":"`)
			if name, _, _ = strings.Cut(name, `"`); ok {
				events <- event + " " + name
			}
		}
	}()
	return events
}

func TestWatchSeesFilteredChangesFromAnotherServer(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", attachmentsPath+"/old", `{"spec": {"tier": "web", "chassis": "hv1"}}`).requireStatus(201)
	other := serveInsecure(t, f.sandbox)
	other.waitReady()
	hv1, all := other.startWatch("chassis=hv1"), other.startWatch("vpc=shop&kind=attachments")
	require.Equal(t, "added old", <-hv1)
	require.Equal(t, "added old", <-all)
	f.request("PUT", attachmentsPath+"/one", `{"spec": {"tier": "web", "chassis": "hv1"}}`).requireStatus(201)
	require.Equal(t, "added one", <-hv1)
	require.Equal(t, "added one", <-all)
	f.request("PUT", attachmentsPath+"/two", `{"spec": {"tier": "web", "chassis": "hv2"}}`).requireStatus(201)
	require.Equal(t, "added two", <-all)
	f.request("PATCH", attachmentsPath+"/one", `{"spec": {"chassis": "hv2"}}`).requireStatus(200)
	require.Equal(t, "deleted one", <-hv1, "the attachment moved to another chassis")
	require.Equal(t, "modified one", <-all)
	f.request("PATCH", attachmentsPath+"/two", `{"spec": {"migratingTo": "hv1"}}`).requireStatus(200)
	require.Equal(t, "added two", <-hv1)
	require.Equal(t, "modified two", <-all)
	f.request("DELETE", "/v1/vpcs/shop?cascade=true", "").requireStatus(200)
	require.ElementsMatch(t, []string{"deleted old", "deleted two"}, []string{<-hv1, <-hv1})
}
