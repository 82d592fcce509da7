// Command goclient sets the description of every resource with a client from oapi-codegen.
// Each patch has the objects of the resource's spec, but no values in them.
//
// Usage: goclient URL DESCRIPTION
package main

//go:generate go tool oapi-codegen -generate types,client -package main -o client.go ../openapi.json

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"reflect"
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

func keepObjects(object map[string]any) map[string]any {
	kept := map[string]any{}
	for name, value := range object {
		if nested, isObject := value.(map[string]any); isObject {
			kept[name] = keepObjects(nested)
		}
	}
	return kept
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
