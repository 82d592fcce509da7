// Package console serves the web console and the API documentation, which are static files.
//
// The TypeScript sources are in src. "make build" compiles them into static/assets, which this
// package embeds. A binary that was built without that step serves a page that says so.
package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"time"
)

//go:embed static
var static embed.FS

// contentSecurityPolicy allows only the server's own scripts, styles and API. It forbids form
// submissions, so that a token can never end up in a URL.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Handlers returns a handler for each URL path: "/", "/docs" and the files below "/assets/".
// The files contain no data, so they need no authentication.
func Handlers() (map[string]http.Handler, error) { return newHandlers(static) }

func newHandlers(files fs.FS) (map[string]http.Handler, error) {
	assets, err := fs.Glob(files, "static/assets/*")
	if err != nil {
		return nil, err
	}

	names := map[string]string{"/": "static/index.html", "/docs": "static/docs.html"}
	if len(assets) == 0 {
		names["/"] = "static/missing.html"
		names["/docs"] = "static/missing.html"
	}
	for _, name := range assets {
		names["/assets/"+path.Base(name)] = name
	}

	handlers := map[string]http.Handler{}
	for url, name := range names {
		data, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		handlers[url] = serveFile(name, data)
	}
	return handlers, nil
}

func serveFile(name string, data []byte) http.HandlerFunc {
	etag := fmt.Sprintf(`"%.12x"`, sha256.Sum256(data))
	return func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", contentSecurityPolicy)
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cache-Control", "no-cache") // revalidate, so that an upgrade takes effect at once
		header.Set("ETag", etag)
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
	}
}
