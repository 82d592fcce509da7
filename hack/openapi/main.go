// Command openapi prints the server's OpenAPI document. The console's types are generated from it.
package main

import (
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/server"
)

func main() {
	s, err := server.New(server.Options{Engine: engine.New(engine.EmptyDatabase{}, "", ""), Insecure: true,
		Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Now: time.Now, Rand: rand.Uint64})
	if err != nil {
		log.Fatal(err)
	}
	response := httptest.NewRecorder()
	s.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/openapi.json", nil))
	if response.Code != http.StatusOK {
		log.Fatal(response.Body)
	}
	if _, err := response.Body.WriteTo(os.Stdout); err != nil {
		log.Fatal(err)
	}
}
