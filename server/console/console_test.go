package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func readPages(t *testing.T) fstest.MapFS {
	files := fstest.MapFS{}
	for _, name := range []string{"static/index.html", "static/docs.html", "static/missing.html"} {
		data, err := static.ReadFile(name)
		require.NoError(t, err)
		files[name] = &fstest.MapFile{Data: data}
	}
	return files
}

func get(t *testing.T, files fstest.MapFS, path, etag string) *httptest.ResponseRecorder {
	handlers, err := newHandlers(files)
	require.NoError(t, err)
	require.Contains(t, handlers, path)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("If-None-Match", etag)
	handlers[path].ServeHTTP(w, r)
	return w
}

func TestBuildWithoutAssetsExplainsHowToAddThem(t *testing.T) {
	for _, path := range []string{"/", "/docs"} {
		w := get(t, readPages(t), path, "")
		assert.Equal(t, http.StatusOK, w.Code)
		assert.Contains(t, w.Body.String(), "make build")
	}
}

func TestBrowsersReloadOnlyChangedAssets(t *testing.T) {
	files := readPages(t)
	files["static/assets/console.js"] = &fstest.MapFile{Data: []byte("old")}
	assert.Contains(t, get(t, files, "/", "").Body.String(), "assets/console.js")

	etag := get(t, files, "/assets/console.js", "").Header().Get("ETag")
	assert.Equal(t, http.StatusNotModified, get(t, files, "/assets/console.js", etag).Code)
	files["static/assets/console.js"].Data = []byte("new")
	assert.Equal(t, "new", get(t, files, "/assets/console.js", etag).Body.String())
}
