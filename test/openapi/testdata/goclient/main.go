// Command goclient sets the description of every resource with a client from oapi-codegen.
// Each patch has the objects of the resource's spec, but no new values in them.
//
// Usage: goclient URL DESCRIPTION
package main

//go:generate go tool oapi-codegen -generate types,client -package main -o client.go ../openapi.json

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
)

type resource struct {
	Kind     string
	Metadata struct{ VPC, Name string }
	Spec     map[string]any
}

func main() {
	client, err := NewClient(os.Args[1])
	check(err)
	response, err := client.ListResources(context.Background(), nil)
	check(err)
	var list struct{ Items []resource }
	check(json.NewDecoder(response.Body).Decode(&list))
	for _, r := range list.Items {
		patch(client, r, os.Args[2])
	}
}

// patch calls a method such as PatchTier(ctx, vpc, name, params, body).
func patch(client *Client, r resource, description string) {
	method := reflect.ValueOf(client).MethodByName("Patch" + r.Kind)
	args := []reflect.Value{reflect.ValueOf(context.Background())}
	if r.Metadata.VPC != "" {
		args = append(args, reflect.ValueOf(r.Metadata.VPC))
	}
	args = append(args, reflect.ValueOf(r.Metadata.Name))
	args = append(args, reflect.Zero(method.Type().In(len(args))))

	body := reflect.New(method.Type().In(len(args)))
	fields, err := json.Marshal(map[string]any{"metadata": map[string]any{"description": description}, "spec": keepObjects(r.Spec)})
	check(err)
	check(json.Unmarshal(fields, body.Interface()))

	results := method.Call(append(args, body.Elem()))
	err, _ = results[1].Interface().(error)
	check(err)
	if response := results[0].Interface().(*http.Response); response.StatusCode != http.StatusOK {
		problem, _ := io.ReadAll(response.Body)
		log.Fatalf("%s: %s", r.Kind, problem)
	}
}

// keepObjects returns the objects of a spec, each with only its first field.
func keepObjects(spec map[string]any) map[string]any {
	kept := map[string]any{}
	for name, value := range spec {
		if object, isObject := value.(map[string]any); isObject && len(object) > 0 {
			first := slices.Sorted(maps.Keys(object))[0]
			kept[name] = map[string]any{first: object[first]}
		}
	}
	return kept
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
