package server

import (
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// progressStream lets a handler send interim responses through a reverse proxy.
//
// HTTP has interim responses of its own, but nginx takes status 102 for the final response, and its client then
// hangs. So the stream sends them in the body of an ordinary response, followed by the final response:
//
//	HTTP/1.1 200 OK
//	Content-Type: application/http
//
//	HTTP/1.1 102 Processing
//	Progress: planning: 48 of 500 VPCs
//
//	HTTP/1.1 409 Conflict
//	Content-Type: application/problem+json
//	Content-Length: 212
//
//	{...}
//
// Without an interim response, the final response is sent as usual. The stream is not safe for concurrent use.
type progressStream struct {
	http.ResponseWriter
	isStarted bool // the header of the enclosing response has been sent

	// isUploading holds back the interim responses while a handler reads the body. Over HTTP/1.1, net/http
	// and proxies such as Caddy and Traefik stop reading a request when its response starts. Any goroutine may set it.
	isUploading atomic.Bool
}

// offerProgressStream is middleware that adds a progressStream to a request that asks for progress. It is the
// outermost middleware, so that the log and the metrics get the status of the final response.
func offerProgressStream(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	if r.Header.Get(api.HeaderPrefer) != api.PreferProgress || r.Method == http.MethodHead {
		next(w, r)
		return
	}

	r, info := withRequestInfo(r)
	info.stream = &progressStream{ResponseWriter: w}
	next(info.stream, r)
}

// sendInterim sends an interim response. Like all writes of the stream, it fails only if the client has
// disconnected, which also cancels the request.
func (s *progressStream) sendInterim(header http.Header) {
	if s.isUploading.Load() {
		return
	}

	if !s.isStarted {
		s.isStarted = true
		s.Header().Set("Content-Type", api.MediaTypeHTTP)
		s.Header().Set("Cache-Control", "no-store")
		s.Header().Set("X-Accel-Buffering", "no") // an nginx proxy would otherwise delay the interim responses
		s.ResponseWriter.WriteHeader(http.StatusOK)
	}

	s.writeEnclosedHeader(http.StatusProcessing, header)
	_ = http.NewResponseController(s.ResponseWriter).Flush()
}

// WriteHeader starts the final response. Its header must have Content-Length, by which a client detects a truncation.
func (s *progressStream) WriteHeader(status int) {
	if !s.isStarted {
		s.ResponseWriter.WriteHeader(status)
		return
	}
	s.writeEnclosedHeader(status, s.Header())
}

func (s *progressStream) writeEnclosedHeader(status int, header http.Header) {
	_, _ = fmt.Fprintf(s, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	_ = header.Write(s)
	_, _ = fmt.Fprint(s, "\r\n")
}

// Unwrap gives http.ResponseController access to the connection.
func (s *progressStream) Unwrap() http.ResponseWriter { return s.ResponseWriter }
