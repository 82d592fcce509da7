package server

import (
	"net/http"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// indexBody is the response body of GET /v1.
type indexBody struct {
	APIVersion  string                `json:"apiVersion" doc:"The apiVersion of resources."`
	Docs        string                `json:"docs" doc:"Path of the API documentation."`
	OpenAPI     string                `json:"openapi" doc:"Path of the OpenAPI document."`
	Collections map[model.Kind]string `json:"collections" doc:"Path of the collection of each kind."`
}

func addIndexRoute(routes *router) {
	index := indexBody{APIVersion: model.APIVersion, Docs: "/docs", OpenAPI: "/openapi.json", Collections: map[model.Kind]string{}}
	for _, kind := range model.Kinds() {
		index.Collections[kind] = collectionOf(kind).listPattern()
	}

	routes.add(route{
		method: http.MethodGet, path: "/v1", id: "getIndex", tag: "server",
		summary:     "List the collections and the location of the documentation",
		description: "A starting point for exploring the API.",
		responses:   responsesWith(schemaOf[indexBody](routes.doc), http.StatusOK),
		problems:    problemStatuses(),
		handle:      func(*requestContext) (*response, error) { return &response{status: http.StatusOK, body: index}, nil },
	})
}
